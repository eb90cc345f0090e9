/** Logs the output of running containers in a process other than the daemon, while no daemon does. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { errorText, type Logger, RepeatedMessages } from '../../../base/index.ts';
import { LogFile, LogResources } from '../../logs/log-file.ts';
import { gapsFileName } from '../../logs/log-gaps.ts';
import { type ContainerRecord, ContainerStore } from '../state.ts';
import { holdOutput, initPipes, openFifos, presentFifos } from './fifos.ts';
import { logAttributes, logFileName, logSettings } from './log-config.ts';
import { ProcessOutput } from './output.ts';

export interface KeeperOutputOptions {
  /** Both as for the runtime. */
  readonly stateDirectory: string;
  readonly runDirectory: string;
  readonly logger: Logger;
}

/** Call `take` and `release` one after the other. */
export class KeeperOutput {
  readonly #store: ContainerStore;
  readonly #runDirectory: string;
  readonly #logger: Logger;
  readonly #problems: RepeatedMessages;
  readonly #resources = new LogResources();
  /** BOUNDED by the containers of this host. Undefined while the output is not taken. */
  #runs: { readonly pid: number; readonly output: ProcessOutput; readonly closed: Promise<void> }[] | undefined;
  #isComplete = false;

  constructor({ stateDirectory, runDirectory, logger }: KeeperOutputOptions) {
    this.#store = new ContainerStore(stateDirectory);
    this.#runDirectory = runDirectory;
    this.#logger = logger;
    this.#problems = new RepeatedMessages(logger);
  }

  /**
   * Keeps the pipes of all containers open until this process ends. So the last output of a container survives if it exits
   * just while the daemon and its keeper change places.
   */
  async hold(): Promise<void> {
    for (const id of this.#store.ids()) await holdOutput(join(this.#runDirectory, id, initPipes));
  }

  /** Starts to read the pipes, unless it does already. */
  async take(): Promise<void> {
    if (this.#runs !== undefined) return;
    this.#runs = [];
    try {
      for (const id of this.#store.ids()) await this.#follow(id);
    } finally {
      this.#isComplete = true;
    }
  }

  /** Closes pipes and logs. Output that was read is logged first. */
  async release(): Promise<void> {
    const runs = this.#runs ?? [];
    this.#runs = undefined;
    this.#isComplete = false;
    for (const { output } of runs) output.close();
    await Promise.all(runs.map(({ closed }) => closed));
  }

  /** @returns whether the output is taken, and all its containers have exited. */
  isIdle(): boolean {
    return this.#isComplete && !this.#runs?.some(({ pid }) => existsSync(`/proc/${pid}`));
  }

  async #follow(id: string): Promise<void> {
    try {
      const record = this.#store.read(id);
      // The process of a start that the daemon did not finish may run as well.
      if (record?.state.Running || record?.starting) await this.#open(record);
    } catch (error) {
      this.#logger.error({ id, error: errorText(error) }, 'could not read a container’s output');
    }
  }

  async #open(record: ContainerRecord): Promise<void> {
    const { id, name, hostConfig, state } = record;
    const settings = logSettings(hostConfig.LogConfig);
    const path = join(this.#store.directoryOf(id), logFileName(record));
    const gaps = join(this.#runDirectory, id, gapsFileName);
    const log = hostConfig.LogConfig.Type === 'none' ? undefined : new LogFile(path, settings, this.#resources, gaps);
    const attributes = await logAttributes(record);
    const pipes = await openFifos({ ...presentFifos(join(this.#runDirectory, id, initPipes)), stdin: '' });
    const output = new ProcessOutput(pipes, log, {
      logger: this.#logger,
      attributes,
      turns: this.#resources.turns,
      maximumBufferBytes: settings.maximumBufferBytes,
      dropped: () =>
        this.#problems.warn(id, { container: name }, 'dropped output of a container: its log buffer is full'),
      closeInput: () => Promise.resolve(),
    });
    this.#runs?.push({ pid: state.Pid, output, closed: output.ended.then(() => log?.[Symbol.asyncDispose]()) });
  }
}
