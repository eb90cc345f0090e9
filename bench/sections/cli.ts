/** The start of a command, beside that of Node with an empty script. */
import { execFileSync } from 'node:child_process';
import { skeinBinary } from '../../e2e/support/cluster.ts';
import type { Section } from '../types.ts';

/** Runs of each command per round. */
const runs = 10;
const timeoutMs = 30_000;

export const cli: Section = {
  name: 'cli',
  title: 'the start of a command',
  budgetSeconds: 20,
  measures: {
    'cli.list': { title: '`skein service ls`', unit: 'ms', better: 'lower' },
    'cli.empty': { title: 'Node with an empty script', unit: 'ms', better: 'lower' },
  },
  async run(bench) {
    const swarm = await bench.stage.swarm('skein');
    const list = [skeinBinary, '-H', `unix://${swarm.engines.socket('node1')}`, 'service', 'ls'];
    milliseconds(list); // The first run compiles the code.
    for (const _round of bench.rounds()) {
      for (let run = 0; run < runs; run++) {
        bench.record('cli.list', 'skein', milliseconds(list));
        bench.record('cli.empty', 'skein', milliseconds([process.execPath, '/dev/null']));
      }
    }
  },
};

function milliseconds([file = '', ...words]: readonly string[]): number {
  const begin = performance.now();
  execFileSync(file, words, { timeout: timeoutMs });
  return performance.now() - begin;
}
