/** Runs in a test machine: a lab changes to WireGuard and back. With the argument `dockerd`, its swarm comes from Docker. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeFrame, NetworkNamespace, PacketSocket, RouteSocket, udpSocketIn } from '@skein/netlink';
import { attachedProgram } from '../../packages/skein/src/net/programs/index.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { assertVxlanPort, framesOf, plaintextPorts } from '../support/data-path.ts';
import { dockerdSocket } from '../support/dockerd.ts';
import { MigratingSwarm } from '../support/migration.ts';
import { createWorkload, OpenConnections } from '../support/open-connections.ts';

const isMigrated = process.argv[2] === 'dockerd';
const hosts = ['node1', 'node2'];
const timeoutMs = 600_000;
const docker = isMigrated ? `docker -H ${dockerdSocket}` : 'docker';
const workload = {
  name: 'web',
  networks: ['net', 'esp'],
  clientHost: 'node1',
  serverHost: 'node2',
  publishedPort: 8080,
  docker,
};
/** As people have it: answers and these ports. */
const firewall = (ports: string) => `table inet test; delete table inet test; table inet test { chain in {
  type filter hook input priority 0; iifname "eth0" meta l4proto udp ct state new udp dport != { ${ports} } drop; }; }`;

/** The closing doctor gives a node 4 s. Here, each daemon needs about 3 s of the one processor for its facts, and the doctor says so. */
function migrate(swarm: MigratingSwarm, host: string): void {
  const { exitCode, stdout, stderr } = swarm.cluster.run(host, swarm.migrateCommand(host), { timeoutMs });
  assert.ok(exitCode === 0 || stderr.includes('everything has moved to Skein'), stdout + stderr);
  assert.doesNotMatch(
    stdout,
    /WARNING|^FAIL|^WARN (?!.*(processors are overloaded|cannot work for seconds|ingress carries plaintext))/m,
  );
}

test('a running swarm changes to WireGuard and back', async (context) => {
  await using parts = new AsyncDisposableStack();
  // Later dockerds give their containerd only ten seconds to start.
  const swarm = isMigrated ? parts.use(await MigratingSwarm.start('wireguard', 2, 1, '20.10')) : undefined;
  const cluster = swarm?.cluster ?? parts.use(await Cluster.start('wireguard', 2, { managers: 1, image: false }));
  // The doctor rightly finds that an emulated daemon stalls.
  cluster.skipFinalChecks('members');
  // The server's socket belongs to this process, and closes before the doctor's last look. After five minutes, that is a warning.
  cluster.skipFinalChecks('listener');
  const run = (host: string, command: string) => cluster.mustAsync(host, command, { timeoutMs });
  const update = (flags: string) => cluster.runAsync('node1', `skein swarm update ${flags}`, { timeoutMs });
  const mustUpdate = (flags: string) => run('node1', `skein swarm update ${flags}`);
  const openPorts = (ports: string) =>
    Promise.all(hosts.map((host) => cluster.mustAsync(host, ['nft', firewall(ports)])));
  // An emulated machine may pause for longer than the usual heartbeats allow.
  await run('node1', `${docker} swarm update --dispatcher-heartbeat 30s`);
  await cluster.importUbuntu(hosts, () => docker.split(' '));
  await run('node1', `${docker} network create -d overlay net`);
  await run('node1', `${docker} network create -d overlay --opt encrypted esp`);
  // An emulated dockerd needs minutes for a task, so the swarm moves without any.
  if (swarm) {
    const idle = '--detach --no-resolve-image --replicas 0 --network esp --publish 8090:80 ubuntu true';
    await run('node1', `${docker} service create --name inherited ${idle}`);
    for (const host of hosts.toReversed()) migrate(swarm, host);
    const isEncrypted = async () => (await run('node1', `${docker} network inspect ingress`)).includes('"ESP"');
    await eventually('the leader encrypts the mesh for a service of dockerd', isEncrypted, timeoutMs, 2_000);
  }
  await createWorkload(cluster, workload);
  await openPorts('4789, 7946');

  const connections = parts.use(await OpenConnections.open(cluster, workload));
  const [sender, receiver] = hosts.map((host) =>
    parts.use(NetworkNamespace.open(cluster.lab.host(host).networkNamespace)),
  );
  const [client, server] = connections.namespaces;
  assert.ok(sender && receiver && client && server);
  const linkOf = (namespace: NetworkNamespace, address: RegExp) => {
    using route = RouteSocket.open(namespace);
    const found = route.addresses.list({ family: 'ipv4' }).find((each) => address.test(each.address));
    return { address: found?.address ?? '', index: found?.index ?? 0, mtu: route.links.get(found?.index ?? 0)?.mtu };
  };
  const mtus = () =>
    [client, server].flatMap((task) => [/^10\.0\.1\./, /^10\.0\.2\./].map((net) => linkOf(task, net).mtu));
  const underlay = linkOf(receiver, /^172\.31\./);

  const bind = async (namespace: NetworkNamespace, port: number) =>
    parts.adopt(await udpSocketIn(namespace, { address: '0.0.0.0', port }), (socket) => void socket.close());
  const [listener, speaker, forger] = await Promise.all([bind(server, 9), bind(client, 0), bind(sender, 0)]);
  /** The VXLAN packet of a datagram between the tasks. */
  const recorded = await (async () => {
    using capture = PacketSocket.open(receiver, 'eth0');
    speaker.send('knock', 9, linkOf(server, /^10\.0\.1\./).address);
    await once(listener, 'message');
    const frame = capture.drain().findLast(({ data }) => Buffer.from(data).includes('knock'));
    // After Ethernet, IPv4 and UDP. A link was to finish the inner checksum, and 0 means none (RFC 768).
    return Buffer.from(frame?.data ?? assert.fail('no packet has the datagram'))
      .subarray(42)
      .fill(0, 48, 50);
  })();
  const acceptsPlaintext = async (): Promise<boolean> => {
    let arrived = 0;
    listener.removeAllListeners('message').on('message', () => arrived++);
    for (let sent = 0; sent < 10 && arrived === 0; sent++) {
      forger.send(recorded, 4789, underlay.address);
      await sleep(200);
    }
    return arrived > 0;
  };
  const assertWireguard = async (port: number): Promise<void> => {
    const frames = await framesOf(cluster, 'node2', connections);
    assert.deepEqual(plaintextPorts(frames), []);
    const ports = frames.flatMap((frame) => decodeFrame(frame).flatMap((layer) => (layer.type === 'udp' ? layer : [])));
    assert.deepEqual([...new Set(ports.map((udp) => `${udp.sourcePort} ${udp.destinationPort}`))], [`${port} ${port}`]);
    assert.equal(await acceptsPlaintext(), false);
    // The fast path would take packets without a UDP checksum, which a socket cannot send.
    using receiving = attachedProgram(
      { namespace: receiver, index: underlay.index, direction: 'ingress' },
      'skein_receive',
    );
    assert.equal(receiving, undefined);
    assert.deepEqual(mtus(), [1370, 1370, 1370, 1370]);
    for (const host of hosts) {
      assert.doesNotMatch(await run(host, 'nft list tables'), /skein-shared-port|skein-encryption/);
      assert.equal(await run(host, 'ip xfrm state'), '');
    }
  };

  await context.test('to WireGuard on the same port', async () => {
    assert.deepEqual([await acceptsPlaintext(), mtus()], [true, [1450, 1424, 1450, 1424]]);
    await mustUpdate('--data-path wireguard');
    await assertWireguard(4789);
    assert.match(await run('node2', `${docker} network inspect net`), /"Protocol": "WireGuard"/);
  });

  if (!isMigrated) {
    await context.test('WireGuard moves to another port, and a daemon finds it after a restart', async () => {
      await openPorts('4789, 4790');
      await mustUpdate('--data-path-port 4790');
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      await cluster.lab.startDaemon('node2');
      await assertWireguard(4790);
      await mustUpdate('--data-path-port 4789');
    });

    await context.test(
      "the way back needs the gossip's port, although each node's pings open its firewall for a while",
      async () => {
        const { exitCode, stderr } = await update('--data-path vxlan');
        assert.match(stderr, /stays as it was: node1 and node2 do not reach each other with UDP 7946/);
        assert.equal(exitCode, 1);
        await assertWireguard(4789);
      },
    );
  }

  await context.test('back to VXLAN, with ESP for the encrypted network', async () => {
    await openPorts('4789, 7946');
    await mustUpdate('--data-path vxlan');
    await assertVxlanPort(cluster, 'node2', connections, [4789, 61_000]);
    assert.deepEqual([await acceptsPlaintext(), mtus()], [true, [1450, 1424, 1450, 1424]]);
    for (const host of hosts) assert.match(await run(host, 'ip xfrm state'), /proto esp/);
    using route = RouteSocket.open(client);
    assert.deepEqual(
      route.routes.list({ family: 'ipv4' }).flatMap(({ mtu }) => mtu || []),
      [],
    );
  });
});
