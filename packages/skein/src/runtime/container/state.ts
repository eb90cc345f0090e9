import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { KeyedQueue, type Logger, SkeinError } from '../../base/index.ts';
import {
  isVacant,
  makeDirectoryDurably,
  namesIn,
  readStored,
  removeDirectory,
  writeDurably,
  writeDurablySync,
} from '../../base/state/index.ts';
import { zeroTime } from '../../base/time/timestamps.ts';
import type { ContainerMount } from './mounts/requested.ts';
import type { ResolvedConfig } from './oci/process.ts';
import type { ContainerState, HostConfig, MountPoint } from './types.ts';

const fileName = 'config.json';
/** This empty file orders the removal of a container, whatever its record says. */
const givenUpName = 'given-up';
const directoryMode = 0o710;
const recordVersion = 1;

/** Members that every record has. */
const recordShape = z.looseObject({
  version: z.literal(recordVersion, 'another version of Skein wrote it'),
  phase: z.enum(['creating', 'ready', 'removing']),
  id: z.string(),
  name: z.string(),
  imageId: z.string(),
  config: z.looseObject({}),
  hostConfig: z.looseObject({}),
  mountPoints: z.array(z.looseObject({})),
  anonymousVolumes: z.array(z.string()),
  networkNamespace: z.string(),
  state: z.looseObject({ Status: z.string(), Running: z.boolean(), Pid: z.number() }),
});

/** One container. `phase` shows a restarted daemon what a crash interrupted. */
export interface ContainerRecord {
  version: typeof recordVersion;
  phase: 'creating' | 'ready' | 'removing';
  id: string;
  name: string;
  created: string;
  /** `sha256:…`. */
  imageId: string;
  config: ResolvedConfig;
  hostConfig: HostConfig;
  /** All mounts, whichever option they came by. */
  mounts: ContainerMount[];
  mountPoints: MountPoint[];
  /** Anonymous volumes, removed with the container. */
  anonymousVolumes: string[];
  networkNamespace: string;
  /** Set by the last start: the container whose shim it uses (`Shim.leader`). */
  shim?: string;
  /** Set by the last start: the AppArmor profile of its processes. */
  appArmorProfile?: string | undefined;
  /** While the main process is being created. */
  starting?: true;
  restartCount: number;
  /** Secrets and configs: path inside → file in the run directory. */
  files: { path: string; source: string; isConfig?: boolean; isTree?: boolean }[];
  /** The end of the last run. `at`: when its output was logged, in milliseconds since the epoch. */
  lastExit?: {
    code: number;
    ranMs: number;
    at: number;
    wasGone?: true;
    withHost?: true;
    outOfMemory?: { limit: number };
  };
  state: ContainerState;
}

/** @returns the state of a container that has never run. */
export function initialState(): ContainerState {
  return {
    Status: 'created',
    Running: false,
    Paused: false,
    Restarting: false,
    OOMKilled: false,
    Dead: false,
    Pid: 0,
    ExitCode: 0,
    Error: '',
    StartedAt: zeroTime,
    FinishedAt: zeroTime,
  };
}

/** The directory with all records. */
export class ContainerStore {
  readonly #directory: string;
  readonly #queue = new KeyedQueue();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** @returns the directory of one container's files. */
  directoryOf(id: string): string {
    return join(this.#directory, id);
  }

  /**
   * Saves the record in its current state. Saves of one record run one after the other, because a start and an exit can
   * coincide.
   */
  async save(record: ContainerRecord): Promise<void> {
    const { id } = record;
    const contents = JSON.stringify(record);
    await this.#queue.run(id, async () => {
      const directory = this.directoryOf(id);
      makeDirectoryDurably(directory, directoryMode);
      await writeDurably(join(directory, fileName), contents);
    });
  }

  /** @returns the first process of a running container. @throws SkeinError Conflict if it does not run. */
  async processOf(id: string): Promise<number> {
    const state = this.read(id)?.state;
    if (state?.Running) return state.Pid;
    throw new SkeinError('Conflict', `cannot join the namespaces of container ${id}: it is not running`);
  }

  async remove(id: string): Promise<void> {
    await this.#queue.run(id, () => removeDirectory(this.directoryOf(id), [fileName, givenUpName]));
  }

  /** @returns the IDs of all containers that have a directory. */
  ids(): string[] {
    return namesIn(this.#directory).filter((id) => !id.startsWith('.') && statSync(this.directoryOf(id)).isDirectory());
  }

  pathOf(id: string): string {
    return join(this.directoryOf(id), fileName);
  }

  /** @returns undefined if there is no record. @throws DamagedState */
  read(id: string): ContainerRecord | undefined {
    const remedy = `run "touch ${this.givenUpPath(id)}" to give up the container`;
    return readStored(this.pathOf(id), (text) => withMounts(parseRecord(text)), remedy);
  }

  /** @returns the records of all containers that were not given up. @throws DamagedState */
  async load(logger: Logger): Promise<ContainerRecord[]> {
    makeDirectoryDurably(this.#directory, directoryMode);
    return this.ids().flatMap((id) => {
      if (this.isGivenUp(id)) return [];
      const record = this.read(id);
      // Earlier releases did not remove the record last.
      if (!record)
        logger.warn({ path: this.pathOf(id) }, 'a directory has no record: remove it unless you need its logs');
      return record ?? [];
    });
  }

  isVacant(id: string): boolean {
    return isVacant(this.directoryOf(id), fileName);
  }

  givenUpPath(id: string): string {
    return join(this.directoryOf(id), givenUpName);
  }

  isGivenUp(id: string): boolean {
    return existsSync(this.givenUpPath(id));
  }

  /** Makes the next runtime remove the container, but not its volumes. */
  giveUp(id: string): void {
    makeDirectoryDurably(this.directoryOf(id), directoryMode);
    writeDurablySync(this.givenUpPath(id), '');
  }
}

/** Keeps the order of members, which `docker inspect` shows. */
function parseRecord(text: string): ContainerRecord {
  const record: unknown = JSON.parse(text);
  recordShape.parse(record);
  return record as ContainerRecord;
}

/** Skein 0.1 kept the mounts of all options in HostConfig.Mounts. */
function withMounts(record: ContainerRecord): ContainerRecord {
  if ((record as Partial<ContainerRecord>).mounts !== undefined) return record;
  const { Mounts, Binds = [] } = record.hostConfig;
  const bound = Binds.map((bind) => bind.split(':')[1]);
  const hostConfig = { ...record.hostConfig, Mounts: Mounts.filter(({ Target }) => !bound.includes(Target)) };
  return { ...record, mounts: Mounts, hostConfig };
}
