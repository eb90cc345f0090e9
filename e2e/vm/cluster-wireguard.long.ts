/** `skein cluster create` on servers without a private network. They have their own kernels, as this machine's may lack WireGuard. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import { installDebian } from './debian.ts';
import { Ethernet } from './ethernet.ts';
import { bootLaptop } from './rented.ts';
import { besideWireguard } from './swarm.ts';

const commandMs = 30 * 60_000;

/** @returns tcpdump's lines about the packets between the public addresses, each followed by its bytes as text. */
async function packetsDuring(ethernet: Ethernet, work: () => Promise<unknown>): Promise<string[]> {
  const [file = '', ...words] = ethernet.enter('tcpdump -Z root -lnnA -i node1 ip and net 203.0.113.0/24'.split(' '));
  const tcpdump = spawn(file, words);
  const output = text(tcpdump.stdout);
  await once(tcpdump.stderr, 'data', { signal: AbortSignal.timeout(60_000) })
    .then(work)
    .finally(() => tcpdump.kill());
  return (await output).split('\n');
}

test('two Debian 12 servers with public addresses become an encrypted cluster', async (context) => {
  installDebian('bookworm');
  await using ethernet = new Ethernet();
  const servers = await Promise.all([ethernet.bootDebian('bookworm'), ethernet.bootDebian('bookworm')]);
  const laptop = await bootLaptop(ethernet, servers);
  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  const create = 'skein cluster create ssh://root@node1 ssh://root@node2 --package skein.deb';
  assert.match(await laptop.run(`${create} --dry-run`, commandMs), /joins at 10\.99\.0\.2.*WireGuard encrypts/s);
  for (const [index, server] of servers.entries()) {
    server.give(image, 'ubuntu.tar');
    // Only the laptop reaches the private address.
    await server.run(`ip address add 203.0.113.${index + 1}/24 dev eth0
      nft 'table inet t { chain i { type filter hook input priority 0; ip saddr 10.99.0.${2 - index} drop; }; }'`);
  }

  const created = await laptop.run(create, commandMs);
  context.diagnostic(created);
  assert.match(created, /joins at 203\.0\.113\.2.*WireGuard encrypts.*The cluster has 2 nodes/s);

  await Promise.all(servers.map((server) => server.run('skein import /tmp/share/ubuntu.tar ubuntu')));
  await laptop.run(
    `set -e
    skein network create -d overlay net
    skein service create --quiet --no-resolve-image --name web --network net --constraint node.hostname==node2 ubuntu httpd -f -h /bin
    skein service create --quiet --no-resolve-image --name client --network net --constraint node.hostname==node1 ubuntu sleep infinity`,
    commandMs,
  );
  assert.match(await laptop.run('skein network inspect net'), /"Protocol": "WireGuard"/);
  const download = () => laptop.run('skein service exec client wget -q -O /dev/null http://web/busybox');
  const packets = await packetsDuring(ethernet, download);
  assert.ok(packets.filter((line) => line.includes('.4789 > ')).length > 100);
  assert.deepEqual(besideWireguard(packets), []);
  assert.ok(!packets.some((line) => line.includes('GET /busybox')));

  // An emulated host is too slow for the doctor's deadline for disks.
  const upgrade = (flags = '') =>
    laptop.run(`skein cluster upgrade --skip host --package skein.deb ${flags}`, commandMs);
  await context.test('an upgrade keeps a chosen VXLAN', async () => {
    assert.match(await upgrade('--data-path vxlan'), /The data path is vxlan/);
    assert.doesNotMatch(await upgrade(), /WireGuard|data path/);
  });

  await context.test('an upgrade changes a plain swarm with a public data path address to WireGuard', async () => {
    const [manager, worker] = servers;
    await worker.run('skein swarm leave');
    await manager.run(`set -e; skein swarm leave --force
      skein swarm init --advertise-addr ${manager.address}
      skein swarm readdress --data-path-addr 203.0.113.1 --allow-plaintext
      skein node update --label-add skein.ssh=ssh://root@node1 node1`);
    assert.match(await upgrade(), /node1 has the public address 203\.0\.113\.1.*The data path is wireguard/s);
  });
});
