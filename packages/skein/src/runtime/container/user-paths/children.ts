/** Processes that wait for a mount in the daemon's place. */
import { type ChildProcess, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { ignoring } from '../../../base/errors.ts';

/** BOUNDED by the limits of those who start them. */
const children = new Set<ChildProcess>();

/** Ends the process with its own children. The kernel may keep it until its mount answers, but it makes no further call. */
export function abandon(child: ChildProcess): void {
  const { pid } = child;
  if (pid !== undefined && children.has(child)) ignoring(['ESRCH'], () => process.kill(-pid, 'SIGKILL'));
  for (const stream of child.stdio) stream?.destroy();
  child.unref();
}

function abandonAll(): void {
  for (const child of children) abandon(child);
}

/**
 * Lets a process end with the daemon. @param child spawned with `detached`.
 * @returns its exit code, once its output is complete; null if it was killed. @throws Error if it could not be started.
 */
export function supervise(child: ChildProcess): Promise<number | null> {
  if (children.size === 0) process.once('exit', abandonAll);
  children.add(child);
  return new Promise<number | null>((resolve, reject) => child.once('close', resolve).on('error', reject)).finally(
    () => {
      children.delete(child);
      if (children.size === 0) process.off('exit', abandonAll);
    },
  );
}

/**
 * Runs a program that may hang, and that does not keep the daemon from exiting.
 * @returns when it has exited. `code` is null if that took longer than `longestMs`.
 */
export async function runForMount(
  program: string,
  words: readonly string[],
  longestMs: number,
): Promise<{ code: number | null; output: string; errors: string }> {
  const env = { ...process.env, LC_ALL: 'C' };
  const child = spawn(program, words, { env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const timer = setTimeout(abandon, longestMs, child).unref();
  child.unref();
  const [output, errors] = [child.stdout, child.stderr].map((stream) => {
    const chunks: Buffer[] = [];
    (stream as Socket | null)?.unref().on('data', (chunk: Buffer) => chunks.push(chunk));
    return chunks;
  }) as [Buffer[], Buffer[]];
  const code = await supervise(child).finally(() => clearTimeout(timer));
  return { code, output: String(Buffer.concat(output)), errors: String(Buffer.concat(errors)) };
}
