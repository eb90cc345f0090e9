/** Plays a seed. One process can play several, one after the other. */
import './install.ts';
import { existsSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Line, timeOf } from './history.ts';
import { as, Process, running } from './platform/process.ts';
import { openSockets } from './platform/sockets.ts';
import { releaseSignals } from './platform/time.ts';
import { parsedChains } from './platform/tls.ts';
import type { Plan } from './scenario.ts';
import type { Verdicts } from './verdicts.ts';

const [{ World }, { play }] = await Promise.all([import('./world.ts'), import('./scenario.ts')]);

if ((await import('node:sqlite')).DatabaseSync.name === 'DatabaseSync')
  throw new Error('the product would get SQLite without its model: import node:sqlite only after install.ts');

export interface Result {
  readonly failure: { readonly rule: string; readonly text: string } | undefined;
  readonly digest: string;
  readonly counts: ReadonlyMap<string, number>;
  readonly verdicts: Verdicts;
  readonly longestRestMs: number;
  readonly lines: readonly Line[];
}

export async function runSeed(
  seed: number,
  { showsDebug = false, ...plan }: Plan & { showsDebug?: boolean } = {},
): Promise<Result> {
  // The daemons sync a lot.
  using directory = mkdtempDisposableSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'skein-simulation-'));
  const interrupt = (signal: NodeJS.Signals): void => {
    as(undefined, () => directory.remove());
    process.kill(process.pid, signal);
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  const world = new World(seed, directory.path, showsDebug);
  const crash = (error: unknown): void => {
    const text = `${running.process?.machine.name}: ${error instanceof Error ? error.stack : error}`;
    if (!running.process?.isDead) world.judge('errors', text);
  };
  process.on('uncaughtException', crash).on('unhandledRejection', crash);
  let isOver = false;
  void world.outside
    .later(0, () => play(world, plan))
    .then(() => {
      isOver = true;
    });
  await world.scheduler.run(() => isOver || world.failure !== undefined, crash);
  const { failure, now: simulatedMs, counts, verdicts, longestRestMs, history } = world;
  const result = { failure, counts, verdicts, longestRestMs, digest: history.digest, lines: [...history.lines] };

  for (const machine of world.network.machines) machine.cutPower();
  // Node keeps each open stream of HTTP/2, and through it the whole run. What the daemons do next happens in a dead process.
  const last = new Process(world.outside.machine);
  last.after(0, () => {
    last.kill();
    for (const socket of openSockets) socket.destroy();
  });
  await world.scheduler.run(() => world.now > simulatedMs, crash);
  process.off('uncaughtException', crash).off('unhandledRejection', crash);
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  parsedChains.clear();
  releaseSignals();
  return result;
}

export const textOf = (lines: readonly Line[]): string =>
  lines.map(({ ms, text }) => `${timeOf(ms)} ${text}`).join('\n');

/** @returns the last faults, commands and containers, and the daemons' last words. */
export function reportOf({ lines }: Result): string {
  const story = lines.filter(({ isOfDaemon, text }) => !isOfDaemon && !text.startsWith('  job.'));
  const shown = new Set([...story.slice(-25), ...lines.slice(-15)]);
  return `--verbose shows all of this history:\n${textOf(lines.filter((line) => shown.has(line)))}`;
}
