/** Keeps a managed plugin running under containerd. Like a container, it outlives the daemon. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { evidenceText } from '../../../base/containers/evidence.ts';
import { Backoff, errorText, ignoring, paces, waitUntil } from '../../../base/index.ts';
import { excerptOf } from '../../../base/text/excerpt.ts';
import { fromContainerd, unlessNotFound } from '../../containerd/client.ts';
import { Status } from '../../containerd/gen/task_types_pb.js';
import { isListening } from '../../containerd/supervisor.ts';
import type { Context } from '../context.ts';
import { runtimeName, specType } from '../lifecycle/prepare.ts';
import { signalNumber } from '../lifecycle/signals.ts';
import { isMountPoint, mountsBelow, unmount } from '../mounts/mounts.ts';
import { isWithin, readMountTable } from '../mounts/table.ts';
import { waitForExit } from '../process/exit.ts';
import type { Plugin } from './config.ts';
import type { Endpoint } from './driver.ts';
import { type Places, pluginSpec, type SpecContext } from './spec.ts';

const run = promisify(execFile);
const startMs = 30_000;
/** Time between SIGTERM and SIGKILL, as in dockerd. */
const graceMs = 10_000;
/** The log is emptied when it has outgrown this. */
const log = { bytes: 10 * 1024 * 1024, lookMs: 60_000, quotedCharacters: 20_000 } as const;

export type ProcessContext = SpecContext & Pick<Context, 'containerd' | 'logger' | 'closed'>;

export class PluginProcess {
  readonly #context: ProcessContext;
  readonly #id: string;
  readonly #places: Places;
  readonly #log: string;
  #keeping: { readonly end: AbortController; readonly ended: Promise<void> } | undefined;
  /** The last attempt to start it. */
  #started: Promise<void> = Promise.resolve();
  #starts = 0;

  constructor(context: ProcessContext, id: string, directory: string, sockets: string) {
    this.#context = context;
    this.#id = id;
    this.#places = { rootfs: join(directory, 'rootfs'), propagated: join(directory, 'propagated-mount'), sockets };
    this.#log = join(directory, 'plugin.log');
  }

  endpoint({ Config: { Interface, PropagatedMount } }: Plugin, timeoutMs: number | undefined): Endpoint {
    const { rootfs, propagated, sockets } = this.#places;
    const shared = PropagatedMount && join(PropagatedMount, '.');
    return {
      place: `${this.#id} ${this.#starts}`,
      timeoutMs,
      propagated,
      isManaged: true,
      address: () => this.#started.then(() => ({ socketPath: join(sockets, Interface.Socket) })),
      pathOf: (path) =>
        shared && isWithin(path, shared) ? join(propagated, path.slice(shared.length)) : join(rootfs, path),
    };
  }

  /** Starts the plugin unless it runs, and again whenever it ends. @returns when it listens. It may reject unheard. */
  keep(plugin: Plugin): Promise<void> {
    const end = new AbortController();
    this.#starts += 1;
    this.#keeping = { end, ended: this.#keep(plugin, AbortSignal.any([end.signal, this.#context.closed])) };
    return this.#started;
  }

  async #keep(plugin: Plugin, signal: AbortSignal): Promise<void> {
    const { containerd, logger } = this.#context;
    const backoff = new Backoff(paces.persistent);
    using timer = new DisposableStack();
    timer.adopt(setInterval(() => this.#trimLog(), log.lookMs).unref(), clearInterval);
    while (!signal.aborted) {
      const began = performance.now();
      try {
        this.#started = this.#start(plugin, signal);
        await this.#started;
        const { exitCode } = await waitForExit(containerd, { containerId: this.#id, execId: '' }, signal);
        throw new Error(`it has exited with code ${exitCode}${this.#lastWords(plugin)}`);
      } catch (error) {
        if (signal.aborted) return;
        this.#started = Promise.reject(error);
        await this.#started.catch(() =>
          logger.error({ plugin: plugin.Name, error: errorText(error) }, 'a plugin failed'),
        );
      }
      if (performance.now() - began > paces.persistent.longestMs) backoff.reset();
      await sleep(backoff.next(), undefined, { signal }).catch(() => undefined); // The loop ends.
    }
  }

  async #start(plugin: Plugin, signal: AbortSignal): Promise<void> {
    const socket = join(this.#places.sockets, plugin.Config.Interface.Socket);
    if (!(await this.#runs())) await this.#launch(plugin, socket);
    const isOver = async (): Promise<boolean> => (await isListening(socket)) || !(await this.#runs());
    await waitUntil(isOver, startMs, 50, signal);
    if (await isListening(socket)) return;
    const what = (await this.#runs()) ? `it does not listen on ${plugin.Config.Interface.Socket}` : 'it has exited';
    throw new Error(`${what}${this.#lastWords(plugin)}`);
  }

  /** A shim that does not answer may still have the process. */
  async #runs(): Promise<boolean> {
    const task = await unlessNotFound(this.#context.containerd.tasks.get({ containerId: this.#id }));
    return task?.process !== undefined && ![Status.STOPPED, Status.CREATED].includes(task.process.status);
  }

  async #launch(plugin: Plugin, socket: string): Promise<void> {
    const { containers, tasks } = this.#context.containerd;
    const { propagated, sockets } = this.#places;
    await this.#discard();
    // Their servers have ended with the plugin. Mounts of disks still work, and containers may use them.
    for (const { point, type } of (await readMountTable()).reverse())
      if (type.startsWith('fuse') && isWithin(point, propagated)) await unmount(point);
    for (const directory of [sockets, propagated]) mkdirSync(directory, { recursive: true, mode: 0o755 });
    rmSync(socket, { force: true });
    if (plugin.Config.PropagatedMount && !(await isMountPoint(propagated)))
      await run('mount', ['--bind', '--make-private', propagated, propagated]);
    if (plugin.Config.PropagatedMount) await run('mount', ['--make-shared', propagated]);
    const value = Buffer.from(JSON.stringify(await pluginSpec(this.#context, plugin, this.#places)));
    // The shim writes to the file itself, so the plugin never waits for a daemon.
    const output = pathToFileURL(this.#log).href;
    try {
      await containers.create({
        container: { id: this.#id, runtime: { name: runtimeName }, spec: { typeUrl: specType, value } },
      });
      await tasks.create({ containerId: this.#id, stdout: output, stderr: output });
      await tasks.start({ containerId: this.#id });
    } catch (error) {
      throw fromContainerd(error);
    }
  }

  async #discard(): Promise<void> {
    const { containers, tasks } = this.#context.containerd;
    await unlessNotFound(tasks.delete({ containerId: this.#id }));
    await unlessNotFound(containers.delete({ id: this.#id }));
  }

  /** Ends the plugin, and removes its mounts. Safe to repeat. */
  async stop(): Promise<void> {
    const { containerd } = this.#context;
    this.#keeping?.end.abort();
    await this.#keeping?.ended;
    for (const name of ['TERM', 'KILL']) {
      if (!(await this.#runs())) break;
      await unlessNotFound(containerd.tasks.kill({ containerId: this.#id, signal: signalNumber(name) }));
      await waitUntil(async () => !(await this.#runs()), graceMs, 50);
    }
    await this.#discard();
    for (const place of await mountsBelow(dirname(this.#places.rootfs))) await unmount(place);
    rmSync(this.#places.sockets, { recursive: true, force: true });
  }

  #trimLog(): void {
    ignoring(['ENOENT', 'EIO', 'EROFS'], () => statSync(this.#log).size > log.bytes && truncateSync(this.#log));
  }

  #lastWords({ Settings }: Plugin): string {
    this.#trimLog();
    const end = existsSync(this.#log) ? readFileSync(this.#log, 'utf8').slice(-log.quotedCharacters) : '';
    const output = excerptOf(end, { variables: Settings.Env, command: Settings.Args });
    return output && `, see ${this.#log}; ${evidenceText({ output })}`;
  }
}
