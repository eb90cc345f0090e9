/** Random stacks, networks and ports on two nodes. Every task tries every name and address, and reaches what the files allow. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { ingressSandboxId } from '../../packages/skein/src/net/links/index.ts';
import { containerNamespaceName } from '../../packages/skein/src/net/sandbox/namespaces.ts';
import { lookUp } from '../../packages/skein/src/observe/trace/lookup.ts';
import { callApi } from '../support/api.ts';
import { type Cluster, eventually } from '../support/cluster.ts';
import {
  commonNetworks,
  external,
  fileOf,
  hasWayOut,
  meantBy,
  privatePort,
  randomStacks,
  type Service,
  servedPort,
} from './isolation/files.ts';
import { addressesIn, Probes } from './isolation/probes.ts';
import { startLab } from './parts.ts';

const protocols = ['tcp', 'udp'] as const;
const plain = (address: string): string => address.replace(/\/.*/, '');

interface Task extends Service {
  /** Its namespace. */
  readonly path: string;
  /** Its address and its virtual IP on each network, by the network's name. */
  readonly addresses: Readonly<Record<string, readonly string[]>>;
}

async function taskOf(cluster: Cluster, service: Service): Promise<Task> {
  const get = async <T>(host: string, path: string) =>
    (await callApi(cluster.lab.host(host).paths.socket, 'GET', path)).body as T;
  const filters = JSON.stringify({ label: [`com.docker.swarm.service.name=${service.name}`] });
  const list = () => get<{ Id: string }[]>(service.node, `/containers/json?filters=${encodeURIComponent(filters)}`);
  const { Id } = await eventually(`${service.name} runs`, async () => (await list())[0], 120_000);
  type Inspected = {
    State: { Pid: number };
    NetworkSettings: { Networks: Record<string, { IPAddress: string; NetworkID: string }> };
  };
  const { State, NetworkSettings } = await get<Inspected>(service.node, `/containers/${Id}/json`);
  type Endpoint = { VirtualIPs?: { NetworkID: string; Addr: string }[] };
  const { VirtualIPs = [] } = (await get<{ Endpoint: Endpoint }>('node1', `/services/${service.name}`)).Endpoint;
  const addresses = Object.entries(NetworkSettings.Networks).map(([name, { IPAddress, NetworkID }]) => [
    name,
    [IPAddress, ...VirtualIPs.flatMap((each) => (each.NetworkID === NetworkID ? plain(each.Addr) : []))],
  ]);
  return { ...service, path: `/proc/${State.Pid}/ns/net`, addresses: Object.fromEntries(addresses) };
}

/** @returns the addresses of the hosts, and of their entrances to the routing mesh. */
function hostAddresses(cluster: Cluster): string[] {
  const entrance = `/run/skein/netns/${containerNamespaceName(ingressSandboxId)}`;
  const listed = ['node1', 'node2'].map((host) =>
    cluster.must(host, ['sh', '-c', `ip -o address; nsenter --net=${entrance} ip -o address`]),
  );
  return [
    ...new Set(
      [...listed.join().matchAll(/inet6? (\S+)\/\d+ (?:brd \S+ )?scope global/g)].map(([, address = '']) => address),
    ),
  ];
}

test('tasks reach exactly what their stack files allow', async (context) => {
  const stacks = randomStacks(testSeed());
  await using cluster = await startLab('isolation', 2, { managers: 1 });
  // The probes run into closed ports on purpose.
  cluster.skipFinalChecks('traffic', 'names');
  for (const name of external)
    cluster.must('node1', [
      'docker',
      'network',
      'create',
      '-d',
      'overlay',
      `--internal=${name.endsWith('internal')}`,
      name,
    ]);
  using probes = new Probes(cluster);
  const deployments = stacks.map((stack) => {
    const words = [...stack.command, '--detach=true', '--resolve-image=never', '-c', '-', stack.name];
    return cluster.mustAsync('node1', words, { input: fileOf(stack) });
  });
  await Promise.all(deployments);
  const tasks = await Promise.all(stacks.flatMap(({ services }) => services).map((each) => taskOf(cluster, each)));
  for (const { path, name } of tasks)
    for (const port of [servedPort, privatePort]) await probes.listen(path, port, `${name}:${port}`);
  const story = `SKEIN_SEED=${testSeed()}\n${stacks.map((each) => `${each.command.join(' ')} ${each.name}: ${fileOf(each)}`).join('\n')}`;
  const pairs = tasks.flatMap((client) => tasks.flatMap((server) => (client === server ? [] : { client, server })));
  const nodeAddress = (host: string): string => cluster.lab.hosts().find(({ name }) => name === host)?.address ?? '';

  const describe = (way: { client: Task; protocol: string; address: string; port: number; reached: string }): string =>
    `${way.client.name} reaches ${way.reached || 'nobody'} at ${way.protocol} ${way.address}:${way.port}`;

  await context.test('each allowed way works', async () => {
    let missing = pairs.flatMap(({ client, server }) => {
      const shared = commonNetworks(client, server).flatMap((name) => server.addresses[name] ?? []);
      const isPublic = server.port !== undefined && server.port.kind !== 'loopback' && hasWayOut(client);
      const nodes = isPublic ? (server.port.kind === 'host' ? [server.node] : ['node1', 'node2']) : [];
      return [
        ...shared.flatMap((address) => [servedPort, privatePort].map((port) => ({ address, port, target: port }))),
        ...nodes.map((node) => ({ address: nodeAddress(node), port: server.port?.number ?? 0, target: servedPort })),
      ].flatMap((way) =>
        protocols.map((protocol) => ({ ...way, client, protocol, expected: `${server.name}:${way.target}` })),
      );
    });
    context.diagnostic(`${missing.length} allowed ways`);
    // Other hosts learn of a task a moment after its start.
    const allWork = async (): Promise<boolean> => {
      const failed = (await probes.try(missing)).filter(({ answer, expected }) => answer !== expected);
      missing = failed;
      assert.deepEqual(failed.map(describe), []);
      return true;
    };
    await eventually(story, allWork, 30_000);
  });

  await context.test('no other way does', async () => {
    const published = tasks.flatMap(({ port }) => port?.number ?? []);
    const ofTask = (task: Task) =>
      [...new Set([...addressesIn(task.path), ...Object.values(task.addresses).flat()])].flatMap((address) =>
        [servedPort, privatePort, task.port?.number ?? []].flat().map((port) => ({ address, port })),
      );
    const targets = [
      ...tasks.flatMap(ofTask),
      ...hostAddresses(cluster).flatMap((address) => published.map((port) => ({ address, port }))),
    ].flatMap((target) => protocols.map((protocol) => ({ ...target, protocol })));
    const outcomes = await probes.try(tasks.flatMap((client) => targets.map((target) => ({ ...target, client }))));
    const leaks = outcomes.filter(({ client, address, port, reached }) => {
      const server = tasks.find(({ name }) => reached.startsWith(`${name}:`));
      if (server === undefined || server === client) return false;
      const isShared = commonNetworks(client, server).some((name) => server.addresses[name]?.includes(address));
      const isPublished = server.port?.number === port && server.port.kind !== 'loopback' && hasWayOut(client);
      return !isShared && !(isPublished && reached === `${server.name}:${servedPort}`);
    });
    context.diagnostic(
      `${outcomes.length} attempts, of which ${outcomes.filter(({ reached }) => reached).length} have arrived`,
    );
    assert.equal(leaks.length, 0, [...leaks.map(describe), story].join('\n'));
  });

  const wrongNames = async (present: readonly Task[]): Promise<string[]> => {
    const names = [...new Set(tasks.flatMap(({ name, key, aliases }) => [name, key, ...aliases]))];
    const questions = present.flatMap((client) =>
      names.flatMap((name) => [name, `tasks.${name}`]).map((name) => ({ client, name })),
    );
    const judged = questions.map(async ({ client, name }) => {
      const { addresses } = await lookUp(client.path, name, 'ipv4', context.signal);
      const meant = meantBy(name, client, tasks).filter((each) => present.includes(each as Task)) as Task[];
      const allowed = meant.flatMap((server) =>
        commonNetworks(client, server).flatMap((each) => server.addresses[each] ?? []),
      );
      const isRight =
        addresses.every((address) => allowed.includes(address)) && addresses.length > 0 === meant.length > 0;
      return isRight
        ? []
        : `${name} is [${addresses}] for ${client.name}, and should be of [${meant.map((each) => each.name)}]`;
    });
    return (await Promise.all(judged)).flat();
  };
  const untilRight = async (present: readonly Task[]): Promise<void> => {
    await eventually(story, async () => {
      assert.deepEqual(await wrongNames(present), []);
      return true;
    });
  };

  await context.test("a name means the task's own stack first", () => untilRight(tasks));

  await context.test(
    "a Compose project's container does not get another one's `db` while its own is stopped",
    async () => {
      cluster.must('node1', 'docker network create front');
      const flags = (project: string, key: string) =>
        `--name ${project}-${key}-1 -l com.docker.compose.project=${project} --network front --network-alias ${key} --stop-timeout 0 ubuntu sleep 1000`;
      for (const [verb, project, key] of [
        ['run -d', 'q', 'db'],
        ['create', 'p', 'db'],
        ['run -d', 'p', 'web'],
      ] as const)
        cluster.must('node1', `docker ${verb} ${flags(project, key)}`);
      const inspect = (name: string, field: string) =>
        cluster.must('node1', `docker inspect -f {{${field}}} ${name}`).trim();
      const path = `/proc/${inspect('p-web-1', '.State.Pid')}/ns/net`;
      const found = async (name: string) => (await lookUp(path, name, 'ipv4', context.signal)).addresses;
      const addressOf = (name: string) => inspect(name, '.NetworkSettings.Networks.front.IPAddress');
      assert.deepEqual([await found('db'), await found('q-db-1')], [[], [addressOf('q-db-1')]]);
      cluster.must('node1', 'docker start p-db-1');
      await eventually('the own db is found', async () => (await found('db')).join() === addressOf('p-db-1'));
    },
  );

  await context.test("a name does not lead to another stack when the own one's service is removed", async () => {
    const left = tasks.filter(({ name }) => name !== 'shop_db');
    // The listeners would keep the namespace.
    probes[Symbol.dispose]();
    cluster.must('node1', 'docker service rm shop_db');
    await untilRight(left);
  });
});
