/** Which daemons use V8's compilers. Their output is the only executable memory without a file. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { eventually } from '../support/cluster.ts';
import { startLab } from './parts.ts';

/** Regular expressions are always compiled. Those of a node in a swarm take about 400 KB. */
const compiledKilobytes = 600;
const lists = ['containers/json', 'images/json', 'networks', 'volumes'];
const mostBatches = 100;

test('a daemon compiles its code only as a manager, or when it is busy', async () => {
  await using cluster = await startLab('compilers', 2, { image: false });
  const compiles = (host: string): boolean => {
    const maps = readFileSync(`/proc/${cluster.lab.host(host).daemon}/smaps`, 'utf8');
    const sizes = [...maps.matchAll(/^\S+ r.xp \S+ 00:00 0 *\n.*?^Rss: +(\d+)/gms)].map(([, size]) => Number(size));
    return sizes.reduce((sum, size) => sum + size, 0) > compiledKilobytes;
  };
  assert.deepEqual([compiles('node1'), compiles('node2')], [false, false]);
  cluster.must('node1', 'docker swarm init');
  await eventually('the manager compiles', () => compiles('node1'));
  assert.equal(compiles('node2'), false);
  // The limit counts requests, because a loaded machine needs longer for the same work.
  for (let batch = 1; !compiles('node2'); batch++) {
    assert.ok(batch <= mostBatches, 'the busy daemon compiles');
    cluster.must('node2', `curl -sSf --unix-socket /run/docker.sock http://skein/{${lists.join()}}?[1-100]`);
  }
});
