/** Two containers on node1 that print while their daemon is away. One of them exits afterwards. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';

/** Far more than the pipes hold. */
const lines = 50_000;
const script = `until [ -e /signs/print ]; do sleep 0.2; done; seq ${lines} | sed 's/^/line /'; echo error >&2; $0`;
const lastCommands = { stays: 'sleep infinity', exits: 'exit 3' };

export class Printers {
  readonly #cluster: Cluster;
  readonly #logs: readonly string[];
  #startMs = 0;
  #endMs = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    cluster.must('node1', 'mkdir /run/signs');
    this.#logs = Object.entries(lastCommands).map(([name, last]) => {
      const run = `docker run -d --name ${name} --network none -v /run/signs:/signs ubuntu sh -c`;
      cluster.must('node1', [...run.split(' '), script, last]);
      return cluster.must('node1', `docker inspect -f {{.LogPath}} ${name}`).trim();
    });
  }

  /** Needs no daemon. Returns when the logs have the last line. */
  async print(): Promise<void> {
    this.#startMs = Date.now();
    this.#cluster.must('node1', 'touch /run/signs/print');
    const isLogged = (path: string) => existsSync(path) && readFileSync(path, 'utf8').includes(`line ${lines}`);
    await until('all output is logged', () => this.#logs.every(isLogged));
    this.#endMs = Date.now();
  }

  /** Each line is there, in order, with the time at which it was printed. */
  assertLogged(): void {
    assert.equal(this.#cluster.must('node1', 'docker wait exits'), '3\n');
    const isWrong = (line: string, index: number): boolean => {
      const [time = '', , number] = line.split(' ');
      const ms = Date.parse(time);
      return Number(number) !== index + 1 || ms < this.#startMs - 1000 || ms > this.#endMs + 1000;
    };
    for (const name of Object.keys(lastCommands)) {
      const { stdout, stderr } = this.#cluster.run('node1', `docker logs --timestamps ${name}`);
      const logged = stdout.trim().split('\n');
      assert.equal(logged.length, lines, name);
      assert.equal(logged.find(isWrong), undefined, name);
      assert.match(stderr, /^\S+ error\n$/);
    }
  }
}
