import type { Writable } from 'node:stream';
import { type ServiceProgress, stateNumber, type TaskProgress } from '../../../base/engine-client/progress.ts';
import { printable } from '../../../base/text/printable.ts';
import { ellipsis } from '../../output/index.ts';
import { verbatim } from '../../output/terminal.ts';

/** Above this number of tasks, only the overall progress is shown (docker/cli service/progress). */
const maxTaskLines = 20;
const barWidth = 50;
/** The state at which the bar is full. */
const fullBarState = { service: 'running', job: 'complete' } as const;
/** Length of the longest displayed state. */
const stateWidth = 9;
/** Length at which errors are cut. */
const maxErrorLength = 80;

/**
 * Lines of progress, each with a name. On a terminal the lines are redrawn in place. Elsewhere a line is printed when
 * it changes, and the tasks' bars only once.
 */
export class ProgressBoard {
  readonly #out: Writable | undefined;
  readonly #isTerminal: boolean;
  /** Bounded by maxTaskLines and the few lines of the overall progress. */
  readonly #lines = new Map<string, string>();
  #last = '';
  #active = '';
  #started = false;
  #full = false;

  /** @param out undefined to show nothing. */
  constructor(out: Writable | undefined) {
    this.#out = out;
    this.#isTerminal = (out as NodeJS.WriteStream | undefined)?.isTTY === true;
  }

  /** Shows `name: text`, or just the text. */
  show(name: string, text: string): void {
    if (!this.#out) return;
    const isOld = this.#lines.get(name) === text;
    if (isOld && (this.#isTerminal || this.#last === name)) return;
    const line = printable(`${name && `${name}: `}${text}`);
    if (this.#isTerminal) this.#redraw(name, line);
    else this.#out.write(`${line}\n`);
    this.#lines.set(name, text);
    this.#last = name;
  }

  /** Call it after other text was printed: the lines above it can no longer be redrawn. */
  continueBelow(): void {
    if (this.#isTerminal) this.#lines.clear();
  }

  #redraw(name: string, line: string): void {
    const names = [...this.#lines.keys()];
    const index = names.indexOf(name);
    const up = index < 0 ? 0 : names.length - index;
    // Move up to the line, clear and rewrite it, and return below the last line.
    const move = up > 0 ? `\u001b[${up}A` : '';
    const back = up > 1 ? `\u001b[${up - 1}B` : '';
    this.#out?.write(verbatim(`${move}\r\u001b[2K${line}\n${back}`));
  }

  /** Shows the overall progress and the state of each task. */
  showProgress(progress: ServiceProgress, rollback: boolean): void {
    if (progress.wanted === undefined) {
      if (progress.kind === 'job') this.show('job progress', 'waiting for tasks');
      else this.show('overall progress', 'waiting for new tasks');
      return;
    }
    if (!this.#started) this.#start(progress, progress.wanted);
    for (const task of progress.wanted > maxTaskLines ? [] : progress.tasks)
      this.#showTask(task, fullBarState[progress.kind]);
    if (this.#full) return;
    this.#showOverall(progress, rollback);
    this.#full = progress.running === progress.wanted;
  }

  #start(progress: ServiceProgress, wanted: number): void {
    this.#started = true;
    const nothing = progress.active && { tasks: 0, most: Math.min(progress.active.most, wanted) };
    this.#showOverall({ ...progress, running: 0, ...(nothing && { active: nothing }) }, false);
    if (wanted > maxTaskLines || (progress.kind === 'job' && !progress.active)) return;
    for (let slot = 1; slot <= wanted; slot++) this.show(`${slot}/${wanted}`, ' ');
  }

  #showOverall({ kind, running, active, wanted }: ServiceProgress, rollback: boolean): void {
    if (kind === 'service') {
      this.show('overall progress', `${rollback ? 'rolling back update: ' : ''}${running} out of ${wanted} tasks`);
      return;
    }
    // As in docker, the bar of the whole job is shown on terminals only.
    const text = `${String(running).padStart(String(wanted).length)} out of ${wanted} complete`;
    if (this.#isTerminal) this.show('job progress', `${text} ${bar(running / Math.max(wanted ?? 1, 1))}`);
    if (!active) return;
    const width = String(active.most).length;
    const tasks = `${String(active.tasks).padStart(width)} out of ${active.most} tasks`;
    if (this.#active !== tasks) this.show('active tasks', tasks);
    this.#active = tasks;
  }

  #showTask({ label, state, error }: TaskProgress, full: string): void {
    if (error) {
      this.show(label, ellipsis(error.replaceAll('\n', ' '), maxErrorLength));
      return;
    }
    if (!this.#isTerminal) return;
    this.show(label, `${state.padEnd(stateWidth)} ${bar(stateNumber(state) / stateNumber(full))}`);
  }
}

/** @param share completed, from 0 to 1. */
function bar(share: number): string {
  const filled = Math.floor(barWidth * Math.min(1, share));
  return `[${'='.repeat(filled)}>${' '.repeat(barWidth - filled)}] `;
}
