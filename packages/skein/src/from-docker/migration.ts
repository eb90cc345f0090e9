/** A migration that has begun: its journal, both engines, and the loop that runs its steps. */
import { addAbortListener } from 'node:events';
import { join } from 'node:path';
import { errorText, SkeinError } from '../base/index.ts';
import { layoutOf } from '../base/state/index.ts';
import { infoOf } from './api.ts';
import { Daemon, type DaemonName } from './host/daemon.ts';
import type { Journal } from './journal.ts';
import { Engine, type Move } from './objects/index.ts';
import { readDockerSwarm, readSkeinSwarm, type SwarmState } from './swarm/index.ts';
import type { Terminal } from './terminal.ts';

/** A step can be repeated after a crash at any line. */
export interface Step {
  readonly name: string;
  readonly title: string;
  run(migration: Migration): Promise<void> | void;
}

/** dockerd's `swarm` gets this name, so that dockerd cannot return as this node. */
export const retiredName = 'swarm.before-skein';

export class Migration {
  readonly journal: Journal;
  readonly terminal: Terminal;
  readonly dockerd: Daemon;
  readonly skeind: Daemon;
  /** The directories of the node's membership. `arriving` is prepared for skeind, and `returning` for dockerd. */
  readonly swarm: Readonly<Record<'dockerd' | 'retired' | 'returning' | 'arriving' | 'skeind', string>>;

  constructor(journal: Journal, terminal: Terminal) {
    this.journal = journal;
    this.terminal = terminal;
    this.dockerd = this.#daemon('dockerd');
    this.skeind = this.#daemon('skeind');
    const { dockerd, skeind } = journal.record;
    this.swarm = {
      dockerd: join(dockerd.dataRoot, 'swarm'),
      retired: join(dockerd.dataRoot, retiredName),
      returning: join(dockerd.dataRoot, 'swarm.from-skein'),
      arriving: join(skeind.dataRoot, 'swarm.from-dockerd'),
      skeind: layoutOf(skeind.dataRoot).swarm,
    };
  }

  /** A client remembers that its daemon did not answer, so each use gets a new one. */
  engine(name: DaemonName): Engine {
    return new Engine(this.journal.record[name].socket, name);
  }

  get move(): Move {
    return {
      dockerd: this.engine('dockerd'),
      skeind: this.engine('skeind'),
      dockerRoot: this.journal.record.dockerd.dataRoot,
      skeinRoot: this.journal.record.skeind.dataRoot,
      directory: this.journal.objectsDirectory,
      progress: (text) => this.terminal.print(`      ${text}`),
      warn: (text) => this.warn(text),
    };
  }

  warn(text: string): void {
    this.terminal.print(`      WARNING: ${text}`);
  }

  readDockerSwarm(directory: string): Promise<SwarmState> {
    const { nodeAddress } = this.journal.record;
    return this.terminal.withKey((unlockKey) => readDockerSwarm(directory, { unlockKey, nodeAddress }));
  }

  readSkeinSwarm(): Promise<SwarmState> {
    return this.terminal.withKey((unlockKey) => readSkeinSwarm(this.swarm.skeind, { unlockKey }));
  }

  /** @returns whether the daemon runs, and is neither starting nor stopping. */
  async answers(name: DaemonName): Promise<boolean> {
    if (!this[name].isRunning) return false;
    try {
      return (await infoOf(this.engine(name))).DockerRootDir === this.journal.record[name].dataRoot;
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'Unavailable') return false;
      throw error;
    }
  }

  /** Runs the steps that are not done. @param remedy is added to an error. */
  async run(steps: readonly Step[], remedy: string): Promise<void> {
    const { journal, terminal } = this;
    const hint = 'Press Ctrl-C again to stop. The same command continues later.';
    terminal.streams.signal.throwIfAborted();
    using _listener = addAbortListener(terminal.streams.signal, () => terminal.print(hint));
    for (const [index, step] of steps.entries()) {
      const { name, title } = step;
      if (journal.isDone(name)) continue;
      if (!journal.hasBegun(name)) journal.save({ begun: [...journal.record.begun, name] });
      terminal.print(`[${index + 1}/${steps.length}] ${title}`);
      try {
        await step.run(this);
      } catch (cause) {
        throw new SkeinError('Unavailable', `${errorText(cause)}\n${remedy}`, { cause });
      }
      journal.save({ done: [...journal.record.done, name] });
    }
  }

  #daemon(name: DaemonName): Daemon {
    const { launch, dataRoot } = this.journal.record[name];
    return new Daemon(name, launch, async () => {
      const { DockerRootDir } = await infoOf(this.engine(name));
      // skeind listens on dockerd's socket while that is free.
      if (DockerRootDir !== dataRoot) throw new Error(`the engine at its socket has the data root ${DockerRootDir}`);
    });
  }
}
