/** `skein keeper-watch`: runs while the daemon is silent, and ends it if it hangs. The keeper's shell ends this when the daemon speaks. */
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { copyDescriptor } from '@skein/netlink';
import { commandLineOf, hasEnded, processFile, processLink, signalProcess, statOf } from '../../base/host/processes.ts';
import { createLogger, errorText } from '../../base/index.ts';
import { lockHolder } from '../../base/state/lock.ts';
import { writeHang } from './hang.ts';
import { type Look, lookMs, Silence } from './silence.ts';

/** A supervisor other than systemd has this long to start the next daemon, in milliseconds. */
const supervisorMs = 15_000;
const tickMs = 10;

export async function runKeeperWatch([dataRoot = '', execRoot = '', daemon = '']: readonly string[]): Promise<never> {
  const [pid, keeper, logger] = [Number(daemon), process.ppid, createLogger('info')];
  const silence = new Silence();
  let kind: ReturnType<Silence['add']>;
  while (kind === undefined) {
    await sleep(lookMs);
    // Without the shell, nobody would say that the daemon is back.
    if (process.ppid !== keeper || hasEnded(pid)) process.exit(0);
    kind = silence.add(lookAt(pid));
  }
  const hang = { time: Date.now(), kind, stack: stackOf(pid) };
  logger.error({ pid, ...hang }, 'the daemon has done nothing for a minute: ending it');
  try {
    writeHang(execRoot, hang);
  } catch (error) {
    logger.warn({ error: errorText(error) }, 'cannot store the evidence');
  }
  const startAgain = process.env.INVOCATION_ID === undefined ? prepareStart(pid) : undefined;
  signalProcess(pid, 'SIGKILL');
  if (startAgain === undefined) process.exit(0);
  // A process that waits for a disk ends only when the disk answers. The next daemon replaces the keeper.
  while (!hasEnded(pid) && process.ppid === keeper) await sleep(lookMs);
  const isWanted = (): boolean => hasEnded(pid) && lockHolder(dataRoot, execRoot) === undefined;
  for (let waitedMs = 0; waitedMs < supervisorMs; waitedMs += lookMs) {
    await sleep(lookMs);
    if (!isWanted()) process.exit(0);
  }
  logger.info({ pid: startAgain() }, 'nobody has started another daemon: starting one');
  process.exit(0);
}

function lookAt(pid: number): Look {
  const { state, ticks } = statOf(pid, `task/${pid}/stat`);
  const counts = [...processFile(pid, 'status').matchAll(/ctxt_switches:\s+(\d+)/g)];
  return { state, cpuMs: ticks * tickMs, switches: counts.reduce((sum, [, count]) => sum + Number(count), 0) };
}

function stackOf(pid: number): string[] {
  const stack = [...processFile(pid, 'stack').matchAll(/\] ([\w.]+)/g)].map(([, name = '']) => name);
  return stack.length > 0 ? stack : [processFile(pid, 'wchan')].filter((name) => name !== '' && name !== '0');
}

/** Notes how the daemon was started. This process has its environment. @returns a function that starts another one. */
function prepareStart(pid: number): () => number | undefined {
  const [program = '', ...words] = commandLineOf(pid);
  const cwd = processLink(pid, 'cwd');
  const output = [1, 2].map((descriptor) => {
    try {
      return copyDescriptor(descriptor, pid);
    } catch {
      // The host forbids it. The keeper's log is better than none.
      return descriptor;
    }
  });
  return () =>
    spawn(process.execPath, words, { argv0: program, cwd, detached: true, stdio: ['ignore', ...output] }).pid;
}
