/** Ports on one address or some nodes, and near and sticky balancing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, labDefaults } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { patienceMs, shell } from '../support/upgrade.ts';
import { startLab } from './parts.ts';

const nodes = { node1: '172.31.1.5', node2: '172.31.1.6', node3: '172.31.1.7' } as const;
const ipv6 = { node1: 'fd00:31::5', node2: 'fd00:31::6', node3: 'fd00:31::7', outside: 'fd00:31::1' } as const;
/** On a link of node1 that `outside` is not on. */
const inner = { ipv4: '10.99.0.5', ipv6: 'fd00:99::5' } as const;
/** Answers each connection with the task's hostname, and then echoes. */
const server = ['nc', '-ll', '-p', '80', '-e', 'sh', '-c', 'hostname; exec cat'];

const stack = `
x-server: &server
  image: ubuntu
  command: ${JSON.stringify(server)}
  hostname: "{{.Node.Hostname}}"
  stop_grace_period: 0s
services:
  mesh:
    <<: *server
    ports: ["127.0.0.1:8080:80", "[::1]:8080:80", "${inner.ipv4}:8081:80", "[${inner.ipv6}]:8081:80", "8082:80", "8083:80", "8084:80", "0.0.0.0:8085:80"]
    deploy:
      placement: {constraints: [node.hostname == node2]}
      labels:
        skein.publish.8082.nodes: node.labels.edge==true
        skein.publish.8084.address: 172.31.1.0/24, fd00:31::/64
  direct:
    <<: *server
    ports:
      - {host_ip: 127.0.0.1, published: 9080, target: 80, mode: host}
      - {host_ip: ${inner.ipv4}, published: 9081, target: 80, mode: host}
      - {host_ip: "${inner.ipv6}", published: 9081, target: 80, mode: host}
      - {published: 9082, target: 80, mode: host}
      - {host_ip: 0.0.0.0, published: 9085, target: 80, mode: host}
    deploy:
      mode: global
      labels: {skein.publish.9082.nodes: node.labels.edge==true}
`;

/** Connects to each `address port` over and over. When it is stopped, it prints those that accepted. */
const scanner = `
const net = require('node:net');
const open = new Set();
const scan = () => process.argv.slice(1).forEach((target) => {
  const [host, port] = target.split(' ');
  const socket = net.connect({ host, port, timeout: 300 }, () => { open.add(target); socket.destroy(); });
  socket.on('error', () => {}).on('timeout', () => socket.destroy());
});
setInterval(scan, 100);
process.on('SIGTERM', () => { console.log(JSON.stringify([...open].sort())); process.exit(); });
`;

const exchanges = 2000;
/** Answers each of the server's messages, so many times. */
const talker = `
let left = ${exchanges};
const socket = require('node:net').connect({ host: process.argv[1], port: process.argv[2], noDelay: true });
socket.on('data', () => (left-- > 0 ? socket.write('x') : socket.destroy()));
`;

test('published ports and balancing follow the labels of their services', async (context) => {
  await using cluster = await startLab('publishing', 3, { managers: 1 });
  for (const [host, address] of Object.entries(ipv6))
    shell(cluster, host, `ip address add ${address}/64 dev eth0 nodad`);
  shell(
    cluster,
    'node1',
    `ip link add inner up type veth peer name inner-peer; ip link set inner-peer up; ip address add ${inner.ipv6}/64 dev inner nodad`,
  );
  shell(
    cluster,
    'outside',
    `ip route add ${inner.ipv4} via ${nodes.node1}; ip route add ${inner.ipv6} via ${ipv6.node1}`,
  );
  const deploy = () =>
    cluster.run('node1', 'skein stack deploy --detach --resolve-image never -c - app', { input: stack });
  /** @returns the hostname of the task that answers, or ''. */
  const ask = (host: string, address: string, port: number): string =>
    cluster.run(host, ['busybox', 'nc', '-w', '2', address, `${port}`], { input: '' }).stdout.trim();
  const answers = (host: string, address: string, port: number) =>
    eventually(`${address} port ${port} answers ${host}`, () => ask(host, address, port) || undefined, patienceMs);
  const closes = (host: string, address: string, port: number) =>
    eventually(`${address} port ${port} is closed for ${host}`, () => ask(host, address, port) === '', patienceMs);
  const assertOpenInside = async (): Promise<void> => {
    for (const host of ['node1', 'node2']) {
      for (const address of ['127.0.0.1', '::1']) assert.equal(await answers(host, address, 8080), 'node2');
      assert.equal(await answers(host, '127.0.0.1', 9080), host);
    }
    for (const address of Object.values(inner)) for (const port of [8081, 9081]) await answers('node1', address, port);
  };

  const everywhere = [...Object.values(nodes), ipv6.node1, ipv6.node2, ipv6.node3];
  const forbidden = [
    ...[...everywhere, ...Object.values(inner)].flatMap((address) =>
      [8080, 8081, 9080, 9081].map((port) => `${address} ${port}`),
    ),
    ...[nodes.node1, nodes.node3].flatMap((address) => [8082, 9082].map((port) => `${address} ${port}`)),
    ...[ipv6.node1, ipv6.node2].flatMap((address) => [8085, 9085].map((port) => `${address} ${port}`)),
  ];
  const allowed = `${nodes.node3} 8083`;
  const scan = cluster.start('outside', [process.execPath, '-e', scanner, allowed, ...forbidden]);

  await context.test('a stack opens its ports at their addresses, also at one that comes later', async () => {
    const deployed = deploy();
    assert.equal(deployed.exitCode, 0, deployed.stderr);
    await answers('node1', inner.ipv6, 9081);
    shell(cluster, 'node1', `ip address add ${inner.ipv4}/24 dev inner`);
    await assertOpenInside();
    for (const address of [nodes.node1, ipv6.node1]) await answers('outside', address, 8084);
    for (const port of [8085, 9085]) await answers('outside', nodes.node1, port);
    await answers('outside', nodes.node3, 8083);
    assert.match(cluster.must('node1', 'skein service ls'), /127.0.0.1:8080->80\/tcp, \[::1\]:8080->80\/tcp/);
    assert.match(cluster.run('node1', 'skein trace outside :8080').stderr, /open on some addresses or nodes only/);
  });

  await context.test("a port follows the nodes' labels", async () => {
    for (const port of [8082, 9082]) assert.equal(ask('outside', nodes.node2, port), '');
    cluster.must('node1', 'docker node update --label-add edge=true node2');
    for (const port of [8082, 9082]) await answers('outside', nodes.node2, port);
    cluster.must('node1', 'docker node update --label-rm edge node2');
    for (const port of [8082, 9082]) await closes('outside', nodes.node2, port);
  });

  await context.test('the ports outlast an update and a restart', async () => {
    const running = () => cluster.must('node2', 'docker ps -q -f name=app_mesh -f status=running').trim();
    const before = running();
    cluster.must('node1', 'docker service update --detach --force --no-resolve-image app_mesh');
    await eventually('the task is replaced', () => ![before, ''].includes(running()), patienceMs);
    await assertOpenInside();
    await cluster.lab.stopDaemon('node2', 'SIGKILL');
    assert.equal(await answers('node2', '127.0.0.1', 8080), 'node2');
    await cluster.lab.startDaemon('node2');
    await assertOpenInside();
  });

  await context.test('no client outside has reached a limited port at any time', async () => {
    assert.deepEqual(JSON.parse((await scan.stop()).stdout), [allowed]);
    cluster.must('node1', 'docker stack rm app');
  });

  cluster.must('node1', 'docker network create -d overlay --attachable net');
  const create = ['docker', 'service', 'create', '--detach', '--no-resolve-image', '--stop-grace-period', '0s'];
  const options = '--name web --mode global --network net -p 7080:80 --hostname {{.Node.Hostname}}'.split(' ');
  cluster.must('node1', [...create, ...options, 'ubuntu', ...server]);
  cluster.must('node1', 'docker run -d --name client --network net --stop-timeout 0 ubuntu sleep 100000');
  const fromClient = 'for i in $(seq 9); do nc -w 2 web 80 </dev/null; done';
  const reached = (host: string, script: string, prefix: string[] = []): string =>
    [
      ...new Set(
        cluster
          .run(host, [...prefix, 'sh', '-c', script])
          .stdout.trim()
          .split('\n'),
      ),
    ]
      .sort()
      .join();
  const byClient = () => reached('node1', fromClient, ['docker', 'exec', 'client']);
  const byMesh = (...entrances: string[]) =>
    reached(
      'outside',
      `for i in 1 2 3 4; do for a in ${entrances.join(' ')}; do busybox nc -w 2 $a 7080 </dev/null; done; done`,
    );
  const becomes = (probe: () => string, expected: RegExp) =>
    eventually(
      () => `tasks ${probe()} instead of ${expected}`,
      () => expected.exec(probe())?.input,
      patienceMs,
    );
  const relabel = (change: string) =>
    cluster.must('node1', `docker service update --detach --no-resolve-image ${change} web`);
  const tasks = () => cluster.must('node1', 'docker service ps -q web');

  await context.test('balancing prefers the node or the zone, and a change closes no connection', async () => {
    await becomes(byClient, /^node1,node2,node3$/);
    const before = tasks();
    const wait = 'until [ -e /tmp/go ]; do sleep 0.1; done';
    const hold = `for i in $(seq 9); do (${wait}; echo alive) | nc web 80 >/tmp/held$i & done; wait`;
    const held = cluster.start('node1', ['docker', 'exec', 'client', 'sh', '-c', hold]);
    const heard = () => reached('node1', 'cat /tmp/held?', ['docker', 'exec', 'client']);
    await becomes(heard, /node[23]/);
    relabel('--label-add skein.balance.prefer=node');
    await becomes(byClient, /^node1$/);
    await becomes(() => byMesh(nodes.node2), /^node2$/);
    cluster.must('node1', 'docker exec client touch /tmp/go');
    await held.finished;
    assert.equal(
      cluster.must('node1', ['docker', 'exec', 'client', 'sh', '-c', 'cat /tmp/held? | grep -c alive']),
      '9\n',
    );
    relabel('--label-add skein.balance.prefer=node.labels.zone');
    await becomes(byClient, /^node1,node2,node3$/);
    for (const host of ['node1', 'node2']) cluster.must('node1', `docker node update --label-add zone=a ${host}`);
    await becomes(byClient, /^node1,node2$/);
    assert.equal(tasks(), before);
  });

  /** Of the mesh, of mode `host` and of a container. */
  const kindsOfPorts = [7080, 7081, 7082];
  await context.test('the flow cache, if on, takes all kinds of ports, unless a rule needs every packet', async () => {
    const hostMode = '--name direct --constraint node.hostname==node1 -p mode=host,published=7081,target=80';
    cluster.must('node1', [...create, ...hostMode.split(' '), 'ubuntu', ...server]);
    cluster.must('node1', [...'docker run -d --stop-timeout 0 -p 7082:80 ubuntu'.split(' '), ...server]);
    const seen = () => Number(shell(cluster, 'node1', 'iptables -vxnL DOCKER-USER 1').trim().split(' ')[0]);
    for (const quota of ['-m quota --quota 1000000000', '']) {
      const isCached = labDefaults.cachesFlows && quota === '';
      shell(cluster, 'node1', `iptables -I DOCKER-USER -p tcp ${quota} -j RETURN`);
      for (const port of kindsOfPorts) {
        await answers('outside', nodes.node1, port);
        await eventually(`the rule sees what it should of port ${port}`, () => {
          const before = seen();
          cluster.must('outside', [process.execPath, '-e', talker, nodes.node1, `${port}`]);
          const packets = seen() - before;
          return isCached ? packets > 0 && packets < exchanges : packets >= 2 * exchanges;
        });
      }
      assert.match(cluster.must('node1', 'skein info'), isCached ? /Flow Cache: on/ : /Flow Cache: off/);
      const { stdout } = cluster.run('node1', 'skein doctor --only ports');
      assert.equal(/flow\s+cache\s+stands\s+back/.test(stdout), labDefaults.cachesFlows && !isCached, stdout);
      shell(cluster, 'node1', 'iptables -F DOCKER-USER');
    }
  });

  await context.test(
    "the guide's rule for IPv4 closes all kinds of ports for IPv6, and its other rule admits clients",
    async () => {
      const [forIpv4 = '', forIpv6 = ''] = commandsOf('docs/guides/networks.md#filtering-with-docker-user', 2);
      const type = (rule: string) =>
        shell(cluster, 'node1', kindsOfPorts.map((port) => rule.replace('8080', `${port}`)).join('\n'));
      for (const port of kindsOfPorts) await answers('outside', ipv6.node1, port);
      type(forIpv4);
      for (const port of kindsOfPorts) await closes('outside', ipv6.node1, port);
      assert.match(
        cluster.must('node1', 'skein doctor --only ports'),
        /7080\/tcp refuses IPv6 clients on eth0.*DOCKER-USER/s,
      );
      type(forIpv6.replace('2001:db8::/32', ipv6.outside));
      for (const port of kindsOfPorts) await answers('outside', ipv6.node1, port);
      shell(cluster, 'node1', 'iptables -F DOCKER-USER; ip6tables -t mangle -F');
    },
  );

  await context.test('a sticky client keeps its task, at every entrance and after a restart', async () => {
    relabel('--label-rm skein.balance.prefer --label-add skein.balance.sticky=client');
    const both = () => `${byClient()} ${byMesh(nodes.node1, nodes.node2)}`;
    const entrance = 'for each in /run/skein/netns/*; do nsenter --net=$each nft list ruleset; done';
    const isRelabelled = (host: string) => shell(cluster, host, entrance).includes('jhash');
    await eventually('both entrances hash', () => ['node1', 'node2'].every(isRelabelled), patienceMs);
    const chosen = await becomes(both, /^node\d node\d$/);
    await cluster.lab.stopDaemon('node1', 'SIGTERM');
    await cluster.lab.startDaemon('node1');
    await becomes(both, new RegExp(`^${chosen}$`));
  });
});
