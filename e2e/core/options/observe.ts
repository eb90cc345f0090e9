/** Runs the commands of probes on node1. */
import type { Cluster } from '../../support/cluster.ts';
import { eventually } from '../../support/cluster.ts';
import { isMatch, type Probe } from './probe.ts';

const patienceMs = 120_000;
const pollMs = 1000;
const separator = '--next probe--';

export class Observer {
  /** Everything that differed from its expectation. One probe does not end the others. */
  readonly wrong: string[] = [];
  readonly #cluster: Cluster;
  readonly #preamble: string;

  /** @param preamble defines functions and variables for all scripts. */
  constructor(cluster: Cluster, preamble = '') {
    this.#cluster = cluster;
    this.#preamble = preamble;
  }

  /** @param variables assignments for the preamble and the script. @returns its output, or else its errors. */
  async run(script: string, variables = ''): Promise<string> {
    const command = ['timeout', `${patienceMs / 1000}`, 'sh', '-c', `${variables}\n${this.#preamble}\n${script}`];
    const { stdout, stderr, exitCode } = await this.#cluster.runAsync('node1', command, { timeoutMs: 2 * patienceMs });
    return (stdout.trim() || stderr.trim()) + (exitCode === 124 ? ' timed out' : '');
  }

  compare(what: string, seen: string, prints: string | RegExp): void {
    if (!isMatch(seen, prints)) this.wrong.push(`${what}: expected ${prints}, but saw ${seen}`);
  }

  /** Repeats a script until it prints what is expected. */
  async until(what: string, script: string, prints: string | RegExp, variables = ''): Promise<void> {
    let seen = '';
    const matches = async (): Promise<boolean> => {
      seen = await this.run(script, variables);
      return isMatch(seen, prints);
    };
    await eventually(() => `${what}: expected ${prints}, but saw ${seen}`, matches, patienceMs, pollMs).catch(
      (error: Error) => this.wrong.push(error.message),
    );
  }

  /** Runs the preparations of all probes, each only once. */
  async prepare(probes: readonly (readonly [string, Probe])[]): Promise<void> {
    for (const script of new Set(probes.flatMap(([, { prepare }]) => prepare ?? []))) await this.run(script);
  }

  /** Runs the commands in a container with one exec. Those on its host come last, as they may end the container. */
  async container(what: string, id: string, probes: readonly [string, Probe][], variables = ''): Promise<void> {
    const inside = probes.filter(([, { run }]) => run !== undefined);
    if (inside.length > 0) {
      const script = inside.map(([, { run }]) => `(${run})`).join(`; echo ${separator}; `);
      const { stdout, stderr } = await this.#cluster.runAsync('node1', ['docker', 'exec', id, 'sh', '-c', script]);
      const outputs = stdout.split(separator);
      for (const [index, [field, { prints }]] of inside.entries())
        this.compare(`${what}, ${field}`, outputs[index]?.trim() || stderr, prints);
    }
    for (const [field, { host, until, prints }] of probes) {
      const pid = host?.includes('$pid') ? `pid=$(docker inspect --format {{.State.Pid}} ${id});` : '';
      const all = `id=${id}; ${pid} ${variables}`;
      if (host !== undefined) this.compare(`${what}, ${field}`, await this.run(host, all), prints);
      if (until !== undefined) await this.until(`${what}, ${field}`, until, prints, all);
    }
  }
}

/** Calls `work` for all items, with at most `limit` calls at a time. */
export async function inTurns<T>(items: Iterable<T>, limit: number, work: (item: T) => Promise<void>): Promise<void> {
  const waiting = [...items].values();
  const worker = async (): Promise<void> => {
    for (const item of waiting) await work(item);
  };
  await Promise.all(Array.from({ length: limit }, worker));
}
