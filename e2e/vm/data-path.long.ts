/** A running swarm changes to WireGuard and back. One machine has a whole lab, because each is slow. */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { Ethernet } from './ethernet.ts';

const root = resolve(import.meta.dirname, '../..');
const timeoutMs = 40 * 60_000;

async function changeIn(origin: string): Promise<void> {
  await using ethernet = new Ethernet();
  const machine = await ethernet.bootStockKernel();
  // A lab removes this folder when it is empty, and here it is a mount point.
  await machine.run('touch /var/lib/skein-lab/.keep');
  const node = 'node_modules/.bin/node --conditions=source --test-reporter=tap';
  assert.match(await machine.run(`cd ${root}; ${node} e2e/vm/wireguard-lab.ts ${origin}`, timeoutMs), /^# fail 0$/m);
}

test("the data path changes on Debian's kernel", { concurrency: true }, async (context) => {
  await Promise.all(
    ['skein', 'dockerd'].map((origin) => context.test(`in a swarm that ${origin} has created`, () => changeIn(origin))),
  );
});
