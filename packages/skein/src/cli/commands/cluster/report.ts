/** What the commands print: the plan, progress, and the doctor's report. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import { type DoctorReport, type Finding, preventsPass } from '../../../observe/doctor/index.ts';
import { askReport } from '../../client/answers.ts';
import type { Client } from '../../client/client.ts';
import type { Context } from '../../command/command.ts';
import { reportText } from '../doctor.ts';
import { ProgressBoard } from '../service/progress-board.ts';
import type { Daemon } from './daemon.ts';
import type { Package } from './deb.ts';
import { upload } from './install.ts';
import type { Server } from './server.ts';

const doctorPauseMs = 2_000;
/** Findings about traffic look back for up to a minute. */
const doctorPatienceMs = 90_000;

export interface Plan {
  readonly steps: readonly string[];
  readonly notes: readonly string[];
  readonly obstacles: readonly string[];
}

const section = (title: string, items: readonly string[]): string =>
  items.length === 0 ? '' : `${title}:\n${items.map((item) => `  - ${item.replaceAll('\n', '\n    ')}\n`).join('')}\n`;

/** @throws CommandError if there is an obstacle. */
export function refuse(obstacles: readonly string[]): void {
  if (obstacles.length > 0) throw new CommandError(`${section('Obstacles', obstacles)}Nothing was changed.`);
}

/** Prints the plan. @returns whether to carry it out. @throws CommandError if it has an obstacle. */
export function announce({ out }: Context, { steps, notes, obstacles }: Plan, isDryRun: boolean): boolean {
  out.write(`\n${section('Plan', steps)}${section('Notes', notes)}`);
  refuse(obstacles);
  if (isDryRun) out.write('Nothing was changed. To go ahead, leave out --dry-run.\n');
  return !isDryRun;
}

/** Runs changes, and says how to go on if they do not complete. */
export async function resumably({ err, signal }: Context, changes: () => Promise<void>): Promise<void> {
  try {
    await changes();
  } catch (error) {
    if (signal.aborted) err.write('Interrupted. Run the same command to continue.\n');
    signal.throwIfAborted();
    if (!(error instanceof CommandError)) throw error;
    throw new CommandError(`${error.message}\nCorrect that, and run the same command to continue.`, 1, {
      cause: error,
    });
  }
}

/** A line for each host, while several work at once. */
export class HostLines extends ProgressBoard {
  readonly #isTerminal: boolean;

  constructor({ out }: Context) {
    super(out);
    this.#isTerminal = 'isTTY' in out && out.isTTY === true;
  }

  async upload(server: Server, deb: Package): Promise<void> {
    this.show(server.name, 'copying the package');
    await upload(server, deb, (percent) => {
      if (this.#isTerminal) this.show(server.name, `copying the package, ${percent}%`);
    });
    this.show(server.name, 'has the package');
  }
}

export async function examine(client: Client, skip: readonly string[]): Promise<DoctorReport> {
  return await askReport(client, 'POST /skein/doctor', { body: { Skip: skip } });
}

/** @returns failures, and checks that could not run. Warnings stop nothing. */
export const failuresIn = ({ findings }: DoctorReport): Finding[] =>
  findings.filter((finding) => preventsPass(finding) && finding.severity !== 'warn');

/** @returns the first report without failures, or the last one. A change takes a moment to reach all hosts. */
export async function settledReport(context: Context, manager: Daemon, skip: readonly string[]): Promise<DoctorReport> {
  const { signal } = context;
  for (const deadline = performance.now() + doctorPatienceMs; ; await sleep(doctorPauseMs, undefined, { signal })) {
    const report = await manager.ask((client) => examine(client, skip));
    if (failuresIn(report).length === 0 || performance.now() > deadline) return report;
  }
}

/** @param outcome what has been done. @throws CommandError if the doctor finds a failure. */
export async function endWithDoctor(context: Context, manager: Daemon, outcome: string): Promise<void> {
  context.out.write('Running the doctor\n');
  const report = await settledReport(context, manager, []);
  context.out.write(reportText(report));
  if (failuresIn(report).length > 0) throw new CommandError(`${outcome}, but the doctor does not pass.`);
  context.out.write(`${outcome}.\n`);
}
