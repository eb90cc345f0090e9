/** A mount whose server a test can stop. bindfs stands for NFS: without its caches, each call waits for its process. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { eventually } from '../../../base/testing.ts';

const run = promisify(execFile);

export interface ServerMount extends AsyncDisposable {
  hang(): void;
  resume(): void;
  /** Calls then fail at once. */
  crash(): Promise<void>;
}

/** Shows the directory `files` at `point`. @param enter words that run a command on the mount's host, as the same process. */
export async function mountServer(files: string, point: string, enter: readonly string[] = []): Promise<ServerMount> {
  const command = (...words: string[]): [string, string[]] => {
    const [file = '', ...rest] = [...enter, ...words];
    return [file, rest];
  };
  await mkdir(files, { recursive: true });
  await run(...command('mkdir', '-p', point));
  const options = 'attr_timeout=0,entry_timeout=0,dev';
  const server = spawn(...command('bindfs', '-f', '-o', options, files, point), { stdio: 'inherit' });
  const ended = once(server, 'exit');
  await eventually(`bindfs has mounted ${point}`, async () =>
    (await readFile(`/proc/${server.pid}/mounts`, 'utf8')).includes(` ${point} fuse`),
  );
  const crash = async (): Promise<void> => {
    server.kill('SIGKILL');
    await ended;
  };
  return {
    hang: () => void server.kill('SIGSTOP'),
    resume: () => void server.kill('SIGCONT'),
    crash,
    [Symbol.asyncDispose]: async () => {
      await crash();
      await run(...command('umount', '--lazy', '--no-canonicalize', point));
    },
  };
}
