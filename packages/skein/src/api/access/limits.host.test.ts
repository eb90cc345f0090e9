/** The limits of a grant, through the real routes and a manager on a virtual clock. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { featurePlugin } from '../../base/index.ts';
import { PluginDescriptionSchema } from '../../base/swarmkit/gen/types_pb.js';
import { TestCluster } from '../../swarm/manager/testing/cluster.ts';
import { FakeEngine } from '../testing/fake-engine.ts';

const [egress, mode, from] = ['egress', 'mode', 'from'].map((name) => `skein.policy.${name}`) as [
  string,
  string,
  string,
];
const ofStack = (stack: string): Record<string, string> => ({ 'com.docker.stack.namespace': stack });
const Key = `SHA256:${'a'.repeat(43)}`;
const ci = (terms = {}, stack = 'shop') => ({
  Role: 'deploy',
  Name: 'ci',
  Stacks: [stack],
  Networks: ['front'],
  ...terms,
});

function specOf(
  Name: string,
  { labels = {}, replicas = 1, container = {}, networks = [] as string[], more = {} } = {},
) {
  const [stack = '', short] = Name.split('_');
  return {
    Name,
    Labels: { ...ofStack(stack), ...labels },
    Mode: { Replicated: { Replicas: replicas } },
    TaskTemplate: {
      ContainerSpec: { Image: 'web', ...container },
      Networks: networks.map((Target) => ({ Target, Aliases: [short] })),
    },
    ...more,
  };
}

async function start() {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(new TestCluster());
  const engine = stack.use(await FakeEngine.start());
  await engine.request('POST', '/swarm/init', {});
  // These nodes cannot be asked about their volumes.
  engine.swarm.control = () => ({
    ...cluster.control,
    volumes: { ...cluster.control.volumes, warnings: async () => [] },
  });
  const addNode = (id: string, lacks = '') =>
    cluster.addNode(id, ({ description }) => {
      const { engine = assert.fail() } = description ?? {};
      engine.plugins = engine.plugins.filter(({ name }) => name !== lacks);
      engine.plugins.push(create(PluginDescriptionSchema, featurePlugin('egress')));
    });
  cluster.createNetwork('front');
  /** @param role undefined for an administrator. @returns the status and the body. */
  const post = async (role: object | undefined, path: string, body: object, method?: string): Promise<string> => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const send = async (path: string, body: object, method = 'POST') => {
      const options = { socketPath: engine.socketPath, agent, method, path };
      const sent = request({ ...options, headers: { 'Content-Type': 'application/json' } });
      const [response] = await once(sent.end(method === 'POST' ? JSON.stringify(body) : undefined), 'response');
      return `${response.statusCode} ${await text(response)}`;
    };
    try {
      if (role) assert.equal(await send(`/skein/access?key=${Key}`, role), '204 ');
      return await send(path, body, method);
    } finally {
      agent.destroy();
    }
  };
  const find = (name: string) => cluster.store.view((tx) => tx.findByName('service', name));
  const write = (role: object | undefined, spec: ReturnType<typeof specOf>, query = '') => {
    const version = find(spec.Name)?.meta?.version?.index;
    return post(role, version ? `/services/${spec.Name}/update?version=${version}${query}` : '/services/create', spec);
  };
  const labelsOf = (name: string) => find(name)?.spec?.annotations?.labels ?? {};
  return {
    ...{ cluster, addNode, post, write, labelsOf },
    must: async (...words: Parameters<typeof write>) => assert.match(await write(...words), /^20/),
    relabel: (name: string, labels: object) =>
      cluster.update(find(name)?.id ?? '', ({ annotations }) => Object.assign(annotations?.labels ?? {}, labels)),
    running: (name: string) => cluster.running(find(name)?.id),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

test("a key changes its own policy, and no update or rollback removes an administrator's", async () => {
  await using swarm = await start();
  const { must, write, labelsOf } = swarm;
  const web = (labels = {}) => specOf('shop_web', { labels });
  await must(ci(), web({ [egress]: 'host' }));
  await must(ci(), web());
  assert.equal(labelsOf('shop_web')[egress], undefined);
  await must(ci(), web({ [egress]: 'internet' }));
  swarm.relabel('shop_web', { [egress]: 'none' });
  for (const [labels, query] of [[{}, '&rollback=previous'], [{ [egress]: 'internet' }], [{}]] as const) {
    assert.match(await write(ci(), web(labels), query), /^200 .*keeps skein.policy.egress=none, which only an admin/);
    assert.equal(labelsOf('shop_web')[egress], 'none');
  }
  // `docker service update` sends the stored labels back. That must not make them the key's.
  await must(ci(), web(labelsOf('shop_web')));
  for (const labels of [{ [egress]: 'host' }, { [egress]: 'none', [mode]: 'audit' }])
    assert.match(await write(ci(), web(labels)), /^403 .*has to change or remove skein.policy.egress=none/);
  assert.match(await swarm.post(ci(), '/services/shop_web', {}, 'DELETE'), /^403 .*has an administrator's policy/);
  await must(undefined, web());
  await must(ci(), web({ [egress]: 'host' }));
  assert.equal(labelsOf('shop_web')[egress], 'host');
});

test("a key cannot remove an administrator's policy from its own network", async () => {
  await using swarm = await start();
  const Labels = { ...ofStack('shop'), [from]: 'a_b' };
  const relabel = (role: object | undefined, body: object) => swarm.post(role, '/skein/networks/shop_net/labels', body);
  assert.match(await swarm.post(ci(), '/networks/create', { Name: 'shop_net', Driver: 'overlay', Labels }), /^201/);
  assert.match(await relabel(ci(), { Add: { [from]: 'a_c' } }), /^200 .*"a_c"/);
  await relabel(undefined, { Add: { [from]: 'none' } });
  assert.match(await relabel(ci(), { Remove: [from] }), /^200 .*"none"/);
  assert.match(await relabel(ci(), { Add: { [from]: '*' } }), /^403/);
});

test("a grant's egress applies at once, restarts nothing, and allows only narrower labels", async () => {
  await using swarm = await start();
  const { must, write, labelsOf, cluster } = swarm;
  swarm.addNode('n1');
  await must(undefined, specOf('shop_web'));
  await must(undefined, specOf('shop_db', { labels: { [egress]: 'host' } }));
  cluster.run(5_000);
  const before = swarm.running('shop_web').map(({ id }) => id);
  const granted = '10.1.0.0/16:400-500, internet';
  const role = ci({ Egress: granted });
  const grant = (role: object) => swarm.post(undefined, '/skein/grants', { ...role, Key });
  assert.match(await grant(role), /shop_db has the label skein.policy.egress=host, which allows more/);
  assert.equal(labelsOf('shop_web')[egress], undefined);
  await must(undefined, specOf('shop_db', { labels: { [egress]: 'none' } }));
  assert.match(await grant(role), /^204/);
  assert.deepEqual([labelsOf('shop_web')[egress], labelsOf('shop_db')[egress]], [granted, 'none']);
  for (const client of [role, undefined]) {
    await must(client, specOf('shop_web'));
    assert.equal(labelsOf('shop_web')[egress], granted);
  }
  cluster.run(20_000);
  assert.deepEqual([before.length, swarm.running('shop_web').map(({ id }) => id)], [1, before]);

  for (const value of ['none', 'internet:443', '10.1.2.3:443', '10.1.0.0/17:400-500, internet'])
    await must(role, specOf('shop_new', { labels: { [egress]: value } }));
  for (const value of ['host', '10.0.0.0/8:443', '10.1.2.3', '10.1.2.3:443/udp', '10.1.2.3:399-400', '::/0:443'])
    assert.match(await write(role, specOf('shop_new', { labels: { [egress]: value } })), /^403 .*--egress/, value);
  assert.match(await write(role, specOf('shop_new', { labels: { [mode]: 'audit' } })), /^403 .*mode=audit/);
  await must(role, specOf('shop_new', { labels: { [egress]: 'host', 'skein.stack.granted-egress': 'host' } }));
  assert.equal(labelsOf('shop_new')[egress], granted);

  assert.match(await grant(ci()), /^204/);
  assert.deepEqual([labelsOf('shop_web')[egress], labelsOf('shop_db')[egress]], [undefined, 'none']);
});

test('the stacks of a key take a quarter of a shared network, also with parallel requests', async () => {
  await using swarm = await start();
  const { must, write } = swarm;
  const onFront = (name: string, replicas: number) => specOf(name, { replicas, networks: ['front'] });
  assert.match(
    await write(ci(), onFront('shop_a', 300)),
    /^403 .*301 addresses of the shared network front, but only 64/,
  );
  const answers = await Promise.all(['a', 'b', 'c', 'd'].map((name) => write(ci(), onFront(`shop_${name}`, 30))));
  assert.deepEqual(answers.map((answer) => answer.slice(0, 3)).sort(), ['201', '201', '403', '403']);
  await must(ci({ Addresses: 70 }), onFront('shop_e', 7));
  assert.match(await write(ci({ Addresses: 70 }), onFront('shop_e', 8)), /^403/);
  const more = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
  assert.match(await write(ci(), specOf('shop_f', { replicas: 300, more })), /^403 .*shared network ingress/);

  await must(undefined, onFront('blog_web', 100));
  await must(ci({}, 'blog'), onFront('blog_web', 100));
  await must(ci({}, 'blog'), onFront('blog_web', 90));
  assert.match(await write(ci({}, 'blog'), onFront('blog_web', 90), '&rollback=previous'), /^403/);
});

test('tasks that do not stop count against the addresses', async () => {
  await using swarm = await start();
  swarm.addNode('n1');
  swarm.cluster.stops = () => false;
  const answers = [];
  for (const name of ['shop_a', 'shop_b', 'shop_c', 'shop_d']) {
    const answer = await swarm.write(ci({ Addresses: 5 }), specOf(name, { replicas: 4, networks: ['front'] }));
    answers.push(answer.replace(/ .*?(wait until|$).*/s, '$1').trim());
    swarm.cluster.run(5_000);
    if (answer.startsWith('201')) swarm.cluster.control.removeService(swarm.cluster.control.findService(name).id);
  }
  assert.deepEqual(answers, ['201', '201', '201', '403wait until']);
});

test('on a shared network, new tasks have no alias, and running ones stay', async () => {
  await using swarm = await start();
  const { must, write, cluster } = swarm;
  swarm.addNode('n1');
  await swarm.post(ci(), '/networks/create', { Name: 'shop_default', Driver: 'overlay', Labels: ofStack('shop') });
  const web = (replicas: number) => specOf('shop_web', { replicas, networks: ['front', 'shop_default'] });
  await must(undefined, web(1));
  cluster.run(5_000);
  assert.match(await write(ci(), web(2)), /^200 .*new tasks of shop_web are not called web/);
  assert.equal(await write(ci(), web(2)), '200 {"Warnings":null}\n');
  assert.match(await write(ci({}, 'blog'), specOf('blog_web', { networks: ['front'] })), /^201 .*"Warnings":null/);
  cluster.run(20_000);
  const aliases = (name: string) =>
    swarm
      .running(name)
      .map(({ slot, networks }) => `${slot} ${networks.map(({ aliases }) => aliases).join('/')}`)
      .sort();
  assert.deepEqual([aliases('shop_web'), aliases('blog_web')], [['1 web/web', '2 /web'], ['1 ']]);

  await must(undefined, specOf('edge_proxy', { networks: ['front', 'shop_default'] }));
  const thief = specOf('shop_db', { networks: ['shop_default'], container: { Hostname: 'Blog_web' } });
  assert.match(await write(ci(), thief), /^403 .*take the name Blog_web/);
});

test('only a node that checks owners gets a new volume of a key', async () => {
  await using swarm = await start();
  const { must, cluster } = swarm;
  swarm.addNode('n1', 'grant-limits');
  const db = (...sources: string[]) =>
    specOf('shop_db', {
      container: { Mounts: sources.map((Source, at) => ({ Type: 'volume', Source, Target: `/${at}` })) },
    });
  const checked = () => swarm.labelsOf('shop_db')['skein.stack.own-volumes'];
  await must(undefined, db('shop_earlier'));
  await must(ci({ Volumes: ['media'] }), db('shop_earlier', 'media'));
  assert.equal(checked(), undefined);
  const wanted = db('shop_earlier', 'shop_new', '{{ .Service.Name }}-{{.Node.Hostname}}');
  for (let round = 0; round < 2; round++) await must(ci(), wanted);
  assert.equal(checked(), 'shop_new,{{ .Service.Name }}-{{.Node.Hostname}}');
  cluster.run(20_000);
  assert.match(
    cluster
      .tasks()
      .map(({ status }) => status?.err)
      .join(),
    /the check of a limited stack's volumes.*not available/,
  );
  await swarm.post(undefined, '/skein/grants', { ...ci({ Volumes: ['shop_new'] }), Key });
  assert.equal(swarm.labelsOf('shop_db')['skein.stack.given-volumes'], 'shop_new');
  await must(ci({ Volumes: ['shop_new'] }), {
    ...wanted,
    Labels: { ...wanted.Labels, 'skein.stack.given-volumes': 'shop_db-n1' },
  });
  assert.deepEqual(
    [checked(), swarm.labelsOf('shop_db')['skein.stack.given-volumes']],
    ['{{ .Service.Name }}-{{.Node.Hostname}}', undefined],
  );
});

test('a backup job does not take a volume from its stack', async () => {
  await using swarm = await start();
  const { must } = swarm;
  const Mounts = [{ Type: 'volume', Source: 'wiki_data', Target: '/a' }];
  await must(undefined, specOf('backup_job', { container: { Mounts } }));
  await must(ci({}, 'wiki'), specOf('wiki_db', { container: { Mounts } }));
});

test('a key may limit its log and read the time zone', async () => {
  await using swarm = await start();
  const Mounts = [{ Type: 'bind', Source: '/etc/localtime', Target: '/etc/localtime', ReadOnly: true }];
  const spec = specOf('shop_web', { container: { Mounts } });
  Object.assign(spec.TaskTemplate, { LogDriver: { Options: { 'max-size': '1m', 'max-file': '2' } } });
  await swarm.must(ci(), spec);
  Object.assign(Mounts[0] ?? {}, { ReadOnly: false });
  assert.match(await swarm.write(ci(), spec), /^403 .*read-only/);
});
