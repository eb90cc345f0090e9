/** Encryption with dockerd, on Debian's own kernel. */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { Ethernet } from './ethernet.ts';
import { capture, formSwarm, inWeb, serveEverywhere, startEngine } from './swarm.ts';

const root = resolve(import.meta.dirname, '../..');

test('Skein and dockerd share an encrypted network, and its keys rotate without a lost packet', async () => {
  await using ethernet = new Ethernet();
  const machines = await Promise.all([ethernet.bootStockKernel(), ethernet.bootStockKernel()]);
  const [one, two] = machines;
  await Promise.all([startEngine(one), startEngine(two, 'dockerd')]);
  const token = await formSwarm(one, [two]);
  await one.run('docker network create -d overlay --opt encrypted net');
  const addresses = await serveEverywhere(machines);
  const packets = await capture(machines, addresses);
  assert.ok(packets.filter((line) => line.includes('ESP(')).length > 100, packets.slice(0, 20).join('\n'));
  assert.ok(!packets.some((line) => line.includes('plaintext') || line.includes('.4789: ')));

  // The managers replace the keys that a removed node knows.
  const spi = 'ip xfrm policy | grep -o "spi [^ ]*"';
  const before = await Promise.all(machines.map((machine) => machine.run(spi)));
  const pings = machines.map((machine, index) => machine.run(`${inWeb} ping -i 0.1 -c 700 -q ${addresses[1 - index]}`));
  const probe = `${root}/e2e/support/probe.ts ${one.address}:2377 ${token} /tmp/probe drain 500`;
  const removal = one.run(`docker node rm --force $(cd ${root}; node_modules/.bin/node --conditions=source ${probe} |
    grep -o '"nodeId":"[^"]*"' | cut -d'"' -f4)`);
  const [, ...summaries] = await Promise.all([removal, ...pings]);
  for (const [index, machine] of machines.entries()) {
    // The kernel counts, because ping's small buffer also gets the other side's requests, and overflows in a pause.
    const counters = await machine.run(`${inWeb} grep ^Icmp: /proc/net/snmp`);
    const [names = [], values = []] = counters.split('\n').map((line) => line.split(' '));
    const details = `${machine.name}: ${summaries[index]}${await machine.run('cat /proc/net/xfrm_stat')}`;
    assert.equal(values[names.indexOf('InEchoReps')], '700', `${counters}${details}`);
  }
  const after = await Promise.all(machines.map((machine) => machine.run(spi)));
  assert.ok(
    before.every((each, index) => each !== after[index]),
    `${before} -> ${after}`,
  );
});
