/** A database on a real NFS server, whose host loses its cable while its daemon is dead. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { Ethernet } from './ethernet.ts';
import { convergenceMs, formSwarm, startEngine } from './swarm.ts';

/** With short leases, the server soon lets the next client in. */
const server = `set -e; modprobe nfsd; mount -t nfsd nfsd /proc/fs/nfsd; mkdir -p /run/export /var/lib/nfs/v4recovery
  mount -t tmpfs export /run/export; touch /var/lib/nfs/etab
  exportfs -o rw,no_root_squash,no_subtree_check,fsid=0 10.99.0.0/24:/run/export
  rpc.mountd --no-nfs-version 3 --no-udp; rpc.nfsd --no-nfs-version 3 --grace-time 10 --lease-time 10 2`;

/** One loop leaves dirty pages, and the other hangs in a call to the server. */
const database = `b=/bin/busybox; name=$($b hostname); echo $name >/dev/shm/line
  while :; do echo $name; $b sleep 1; done >>/data/cached &
  while :; do $b dd if=/dev/shm/line of=/data/synced conv=notrunc,fsync; $b sleep 1; done`;

test('the writer of an NFS volume stops before its successor starts, and its pending writes never arrive', async (t) => {
  await using ethernet = new Ethernet();
  const [manager, worker] = await Promise.all([ethernet.bootStockKernel(), ethernet.bootStockKernel()]);
  await Promise.all([manager.run(server), startEngine(worker)]);
  await startEngine(manager);
  // No lab has WireGuard, and the fence has to ask through its tunnel.
  await formSwarm(manager, [worker], 'skein swarm init --data-path wireguard');
  const volume = 'volume-opt=type=nfs,volume-opt=device=:/,\\"volume-opt=o=addr=10.99.0.1,vers=4.2,hard\\"';
  await manager.run(`docker node update --availability pause node1
    docker service create --detach --no-resolve-image --name db --hostname '{{.Node.Hostname}}' --stop-signal KILL \\
      --mount src=data,dst=/data,volume-nocopy,${volume} busybox /bin/busybox sh -c '${database}'`);
  const until = (what: string, machine: typeof manager, script: string) =>
    eventually(
      what,
      async () => (await machine.run(`sleep 2; ${script} && echo yes; true`)).includes('yes'),
      2 * convergenceMs,
    );
  await until('node2 writes', manager, 'grep -qs node2 /run/export/synced');
  await manager.run('docker node update --availability active node1');
  await until('its fence runs', worker, 'grep -qsx skein-fence /proc/[0-9]*/comm');
  // The confirmation is a heartbeat, which no command shows.
  await worker.run('sleep 20; kill -KILL $(cat /var/lib/skein/skeind.pid)');
  const setLink = (state: string): void => {
    const [program = '', ...words] = ethernet.enter(['ip', 'link', 'set', worker.name, state]);
    execFileSync(program, words);
  };
  setLink('down');

  await until('node1 writes', manager, 'grep -qs node1 /run/export/synced');
  t.diagnostic(await worker.run('cat /run/skein/keeper/fence.log'));
  assert.equal(await worker.run("grep -lsa '/data/synce[d]' /proc/[0-9]*/cmdline; true"), '');
  // From now on, only the old writer could change the files.
  await manager.run('docker service scale db=0');
  await until('node1 has stopped', manager, '[ -z "$(docker ps -q)" ]');
  const files = 'cd /run/export; md5sum *';
  const before = await manager.run(files);
  setLink('up');
  await until('node2 is back', worker, 'busybox ping -c 1 -W 1 10.99.0.1');
  // TCP may pause for two minutes before it repeats a call. A read of the mount has to wait behind it.
  await worker.run('sync; cat /var/lib/skein/volumes/data/_data/synced; sync; sleep 5');
  assert.equal(await manager.run(files), before);
});
