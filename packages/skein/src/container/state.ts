/** The stored state of each container, in `<directory>/<id>/config.json`. */
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { KeyedQueue, type Logger, SkeinError } from '../common/index.ts';
import { writeDurably } from '../state/index.ts';
import type { ContainerMount } from './mounts-requested.ts';
import type { ResolvedConfig } from './oci/process.ts';
import { zeroTime } from './time.ts';
import type { ContainerState, HostConfig, MountPoint } from './types.ts';

const fileName = 'config.json';
const recordVersion = 1;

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
  files: { path: string; source: string }[];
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
      await mkdir(directory, { recursive: true, mode: 0o710 });
      await writeDurably(join(directory, fileName), contents);
    });
  }

  /** @returns the first process of a running container. @throws SkeinError Conflict if it does not run. */
  async processOf(id: string): Promise<number> {
    const text = await readFile(join(this.directoryOf(id), fileName), 'utf8').catch(() => '{}');
    const { state } = JSON.parse(text) as Partial<ContainerRecord>;
    if (state?.Running) return state.Pid;
    throw new SkeinError('Conflict', `cannot join the namespaces of container ${id}: it is not running`);
  }

  async remove(id: string): Promise<void> {
    await this.#queue.run(id, () => rm(this.directoryOf(id), { recursive: true, force: true }));
  }

  /** @returns all records. A directory without a record was interrupted in its creation or removal, and is removed. */
  async load(logger: Logger): Promise<ContainerRecord[]> {
    await mkdir(this.#directory, { recursive: true, mode: 0o710 });
    const records: ContainerRecord[] = [];
    for (const id of await readdir(this.#directory)) {
      const record = await this.#read(id, logger);
      if (record) records.push(record);
    }
    return records;
  }

  async #read(id: string, logger: Logger): Promise<ContainerRecord | undefined> {
    const path = join(this.directoryOf(id), fileName);
    try {
      const record = JSON.parse(await readFile(path, 'utf8')) as ContainerRecord;
      if (record.version === recordVersion) return withMounts(record);
      logger.error({ path }, 'ignoring a container record of another version of Skein');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') await this.remove(id);
      else logger.error({ err: error, path }, 'ignoring an unreadable container record');
    }
    return undefined;
  }
}

/** Skein 0.1 kept the mounts of all options in HostConfig.Mounts. */
function withMounts(record: ContainerRecord): ContainerRecord {
  if ((record as Partial<ContainerRecord>).mounts !== undefined) return record;
  const { Mounts, Binds = [] } = record.hostConfig;
  const bound = Binds.map((bind) => bind.split(':')[1]);
  const hostConfig = { ...record.hostConfig, Mounts: Mounts.filter(({ Target }) => !bound.includes(Target)) };
  return { ...record, mounts: Mounts, hostConfig };
}
