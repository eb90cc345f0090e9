/** Encryption that nobody has to ask for, on Debian's own kernel. One machine has a whole lab, because each is slow. */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { Ethernet } from './ethernet.ts';
import { startEngine } from './swarm.ts';

const root = resolve(import.meta.dirname, '../..');
const timeoutMs = 25 * 60_000;

test('the mesh and the proxy encrypt for a service with an encrypted network', async (context) => {
  await using ethernet = new Ethernet();
  const machine = await ethernet.bootStockKernel();
  // A lab removes this folder when it is empty, and here it is a mount point.
  await machine.run('touch /var/lib/skein-lab/.keep');
  const node = 'node_modules/.bin/node --conditions=source --test-reporter=tap';
  const report = await machine.run(`cd ${root}; ${node} e2e/vm/shared-networks-lab.ts`, timeoutMs);
  context.diagnostic(report);
  assert.match(report, /^# fail 0$/m);
});

test("Docker's client gets WireGuard on a public address, and a forced new cluster keeps each path", async () => {
  await using ethernet = new Ethernet();
  const machine = await ethernet.bootStockKernel();
  await startEngine(machine);
  await machine.run('ip address add 203.0.113.1/24 dev eth0');
  const path = `curl -s --unix-socket /run/docker.sock http://engine/swarm | grep -o '"DataPath":"[a-z]*"'`;
  for (const [init, expected] of [
    ['docker swarm init', /wireguard/],
    ['skein swarm init --data-path vxlan', /vxlan/],
  ] as const) {
    for (const command of [init, 'docker swarm init --force-new-cluster'])
      assert.match(await machine.run(`${command} --advertise-addr 203.0.113.1 >/dev/null && ${path}`), expected);
    await machine.run('docker swarm leave --force');
  }
});
