/** Commands with which a user drives services, and their effects. */
import assert from 'node:assert/strict';
import { type Cluster, eventually } from '../../support/cluster.ts';

export const patienceMs = 120_000;
const pollMs = 500;
const quick = ['--no-resolve-image', '--quiet', '--detach', '--stop-grace-period=0s'];
export const forever = ['ubuntu', 'sleep', '10000'];

/** Runs commands on node1 and waits for their effects. */
export class Story {
  readonly cluster: Cluster;
  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  async docker(...words: string[]): Promise<string> {
    return (await this.cluster.mustAsync('node1', ['docker', ...words])).trim();
  }

  /** @returns standard error of a command that must fail. */
  async refused(...words: string[]): Promise<string> {
    const { exitCode, stderr } = await this.cluster.runAsync('node1', ['docker', ...words]);
    assert.notEqual(exitCode, 0, `docker ${words.join(' ')} worked`);
    return stderr;
  }

  async create(name: string, ...words: string[]): Promise<void> {
    await this.docker('service', 'create', ...quick, `--name=${name}`, ...words);
  }

  async update(name: string, ...words: string[]): Promise<void> {
    await this.docker('service', 'update', '--no-resolve-image', '--quiet', '--detach', ...words, name);
  }

  async tasks(
    name: string,
    format = '{{.Node}}|{{.DesiredState}}|{{.CurrentState}}|{{.Error}}',
    ...words: string[]
  ): Promise<string[]> {
    return (await this.docker('service', 'ps', '--no-trunc', `--format=${format}`, ...words, name))
      .split('\n')
      .filter(Boolean);
  }

  async running(name: string): Promise<string[]> {
    return (await this.tasks(name, '{{.Node}} {{.CurrentState}}', '--filter=desired-state=running')).filter((line) =>
      line.includes(' Running '),
    );
  }

  async untilRunning(name: string, wanted: number): Promise<void> {
    await this.untilTasks(name, `${wanted} run`, (lines) => count(lines, '|Running|Running ') === wanted);
  }

  async untilTasks(name: string, what: string, holds: (lines: readonly string[]) => boolean): Promise<void> {
    let lines: string[] = [];
    const probe = async (): Promise<boolean> => {
      lines = await this.tasks(name);
      return holds(lines);
    };
    await eventually(() => `${name}: ${what}\n${lines.join('\n')}`, probe, patienceMs, pollMs);
  }

  async untilUpdate(name: string, state: string): Promise<string> {
    return await eventually(
      `the update of ${name} is ${state}`,
      async () => {
        const status = await this.docker('service', 'inspect', '--format={{json .UpdateStatus}}', name);
        return status.includes(`"${state}"`) ? status : undefined;
      },
      patienceMs,
      pollMs,
    );
  }

  async remove(...names: string[]): Promise<void> {
    await this.docker('service', 'rm', ...names);
  }
}

export const count = (lines: readonly string[], text: string) => lines.filter((line) => line.includes(text)).length;
