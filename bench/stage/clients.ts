/** An ordinary server, and clients that call it without retrying. */
import { on } from 'node:events';
import { join } from 'node:path';
import { type Call, callingNotice } from '../../e2e/support/callers.ts';
import { end, finished, spawnOwned } from '../probe.ts';

const program = join(import.meta.dirname, '../../e2e/support/callers.ts');
export const startSeconds = 5;
/** The page has the time at which the server began to listen, in seconds since boot. The shell ends on the stop signal. */
export const server = `trap "exit 0" TERM
  (sleep ${startSeconds}; cut -d" " -f1 /proc/uptime >/tmp/index.html; exec httpd -f -h /tmp) & wait`;
/** The clients go on for so long after the new task should listen. */
export const afterMs = 2000;
/** A request that is still open so long after that has failed. One to a dead address could hang for minutes. */
const graceMs = 3000;

/** Starts a client, and waits for its first answer. @returns a function that stops it, and waits for its open calls. */
export async function call(
  running: AsyncDisposableStack,
  namespace: string,
  target: string,
): Promise<() => Promise<Call[]>> {
  const child = spawnOwned(['nsenter', `--net=${namespace}`, process.execPath, program, 'repeat', target]);
  running.defer(() => end(child));
  const output = finished(child, `the client of ${target}`);
  const isCalling = async (): Promise<void> => {
    for await (const [text] of on(child.stderr, 'data')) if (String(text).includes(callingNotice)) return;
  };
  await Promise.race([output, isCalling()]);
  return async () => {
    child.kill('SIGTERM');
    const timer = setTimeout(() => child.kill('SIGINT'), graceMs);
    return JSON.parse(await output.finally(() => clearTimeout(timer))) as Call[];
  };
}

/** The longest time between two answers. */
export function longestPauseMs(calls: readonly Call[]): number {
  const times = calls.flatMap(({ error, ended }) => (error ? [] : ended)).sort((a, b) => a - b);
  return Math.max(...times.map((time, index) => time - (times[index - 1] ?? time)));
}
