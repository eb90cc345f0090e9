/** WireGuard behind NAT, on Debian's own kernel. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { isProblem } from '../../packages/skein/src/observe/doctor/index.ts';
import { Ethernet } from './ethernet.ts';
import { besideWireguard, capture, convergenceMs, formSwarm, inWeb, serveEverywhere, startEngine } from './swarm.ts';

test('WireGuard carries all traffic between nodes, also for one behind NAT', async () => {
  await using ethernet = new Ethernet();
  const machines = await Promise.all([
    ethernet.bootStockKernel(),
    ethernet.bootStockKernel(),
    ethernet.bootStockKernel(),
  ]);
  const [one, two, three] = machines;
  // The second machine is the router of the third one.
  await two.run(`ip address add 192.168.50.1/24 dev eth0; echo 1 >/proc/sys/net/ipv4/ip_forward
    nft 'table ip nat { chain out { type nat hook postrouting priority srcnat; ip saddr 192.168.50.3 masquerade; }; }'`);
  await three.run(`ip address replace 192.168.50.3/24 dev eth0; ip address delete ${three.address}/24 dev eth0
    ip route add default via 192.168.50.1`);
  await Promise.all(machines.map((machine) => startEngine(machine)));
  await formSwarm(one, [two, three], 'skein swarm init --data-path wireguard');
  await one.run('docker network create -d overlay net');
  const addresses = await serveEverywhere(machines);
  const packets = await capture(machines, addresses);
  assert.deepEqual(besideWireguard(packets), []);
  assert.ok(packets.length > 100);
  for (const machine of machines) await machine.run(`${inWeb} wget -q -O /dev/null http://web/busybox`);
  assert.match(await one.run('docker network inspect net'), /"Protocol": "WireGuard"/);
  // Three emulated daemons cannot all answer a manager within its 4 s. So each examines itself, and may be slow.
  const ask = `curl -sS --unix-socket /run/skein.sock --json '{"Skip":["host","members"]}' http://engine/skein/doctor`;
  for (const machine of machines) {
    const isHealthy = async () => {
      assert.deepEqual(JSON.parse(await machine.run(ask)).findings.filter(isProblem), []);
      return true;
    };
    await eventually(`the doctor of ${machine.name} finds no problem`, isHealthy, convergenceMs, 10_000);
  }
});
