/**
 * Puts each step of Skein's own BuildKit on the default bridge, while BuildKit itself stays in the host's network.
 *
 * BuildKit creates a namespace, and calls CNI plugins for it. Skein's plugin is a shell script, because it also runs in
 * BuildKit's image. It asks the daemon through a FIFO, and the daemon connects the namespace like a container's.
 */
import { execFile } from 'node:child_process';
import { constants, openSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { errorText, ifCode, type Logger, SerialQueue } from '../../base/index.ts';
import { unmount } from '../container/index.ts';

/** Connects the namespace at a path. Disposal of the result disconnects it. */
export type ConnectStep = (namespace: string) => Promise<AsyncDisposable>;

const run = promisify(execFile);
const version = { cniVersion: '0.3.1' };
const result = JSON.stringify(version);

/** A FIFO that is opened for both directions never blocks. So only `ADD` waits for the daemon. */
const plugin = `#!/bin/sh
set -e
cd "\${0%/*}"
if [ "$CNI_COMMAND" = ADD ]; then
  mkfifo "answer-$CNI_CONTAINERID"
  exec 3<>"answer-$CNI_CONTAINERID" 4<"$CNI_NETNS"
  rm "answer-$CNI_CONTAINERID"
fi
echo "$CNI_COMMAND $CNI_CONTAINERID $$" 1<>requests
[ "$CNI_COMMAND" = ADD ] || exit 0
answer=$(timeout 60 head -n 1 <&3) || answer='{"msg":"skeind does not answer"}'
printf '%s\\n' "$answer"
[ "$answer" = '${result}' ]
`;
/** BuildKit always calls this one, too. The daemon brings `lo` up. */
const loopbackPlugin = `#!/bin/sh\necho '${result}'\n`;

/** @param directory BuildKit's run directory. @returns the files for its configuration. */
export function cniPaths(directory: string): { cniBinaryPath: string; cniConfigPath: string } {
  const cniBinaryPath = join(directory, 'cni');
  return { cniBinaryPath, cniConfigPath: join(cniBinaryPath, 'skein.json') };
}

/** Removes the plugins, also those of an earlier daemon. */
export const removePlugins = (directory: string): Promise<void> => unmount(cniPaths(directory).cniBinaryPath);

export class StepNetworks implements AsyncDisposable {
  readonly #connect: ConnectStep;
  readonly #logger: Logger;
  readonly #requests: Socket;
  readonly #queue = new SerialQueue("the networks of BuildKit's steps");
  /** By BuildKit's ID. BOUNDED by the addresses of the bridge. */
  readonly #connected = new Map<string, AsyncDisposable>();

  private constructor(requests: string, connect: ConnectStep, logger: Logger) {
    this.#connect = connect;
    this.#logger = logger;
    this.#requests = new Socket({ fd: openSync(requests, 'r+'), writable: false });
  }

  /** Installs the plugins until `removePlugins`. Their requests wait until `serve`. */
  static async open(directory: string, connect: ConnectStep, logger: Logger): Promise<StepNetworks> {
    const { cniBinaryPath: folder, cniConfigPath } = cniPaths(directory);
    await mkdir(folder, { recursive: true });
    // Both /run and the data root may be mounted with `noexec`.
    await run('mount', ['-t', 'tmpfs', '-o', 'mode=700,size=1m,nosuid,nodev', 'tmpfs', folder]);
    await writeFile(join(folder, 'skein'), plugin, { mode: 0o700 });
    await writeFile(join(folder, 'loopback'), loopbackPlugin, { mode: 0o700 });
    await writeFile(cniConfigPath, JSON.stringify({ ...version, name: 'skein', type: 'skein' }));
    await run('mkfifo', [join(folder, 'requests')]);
    return new StepNetworks(join(folder, 'requests'), connect, logger);
  }

  /** @param processes the `/proc` in which BuildKit's processes have the IDs that they know. */
  serve(processes: string): void {
    const failed = (error: unknown): void =>
      this.#logger.error({ error: errorText(error) }, "cannot change the network of a build's step");
    createInterface(this.#requests)
      .on('error', failed)
      .on('line', (line) => {
        const [command, id = '', pid = ''] = line.split(' ');
        const files = join(processes, pid, 'fd');
        this.#queue.run(() => (command === 'ADD' ? this.#add(id, files) : this.#remove(id))).catch(failed);
      });
  }

  /** Call it when BuildKit has ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#requests.destroy();
    await this.#queue.run(async () => {
      for (const id of this.#connected.keys()) await this.#remove(id);
    });
  }

  /** @param files the descriptors of the plugin. */
  async #add(id: string, files: string): Promise<void> {
    let answer = result;
    try {
      this.#connected.set(id, await this.#connect(join(files, '4')));
    } catch (error) {
      answer = JSON.stringify({ msg: errorText(error) });
    }
    const flag = constants.O_WRONLY | constants.O_NONBLOCK;
    await writeFile(join(files, '3'), `${answer}\n`, { flag }).catch(async (error: unknown) => {
      // The plugin has given up, so BuildKit has forgotten the namespace.
      await this.#remove(id);
      ifCode('ENOENT', 'ESRCH')(error);
    });
  }

  async #remove(id: string): Promise<void> {
    await this.#connected.get(id)?.[Symbol.asyncDispose]();
    this.#connected.delete(id);
  }
}
