/** The label skein.https in the control, the allocator and the proxies' configuration. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { defaultProxyImage, formerProxyImages } from '../../../../base/containers/proxy-image.ts';
import { compileRules, decide } from '../../../../base/policy/index.ts';
import { ServiceSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  ConfigSpecSchema,
  ContainerSpecSchema,
  EndpointSpec_ResolutionMode,
  EndpointSpecSchema,
  SecretSpecSchema,
  type ServiceSpec,
} from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  ConfigReferenceSchema,
  PlacementSchema,
  SecretReferenceSchema,
  TaskState,
  UpdateConfig_FailureAction,
  UpdateConfigSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { PolicyFeed } from '../../sessions/policy-feed.ts';
import { certificateFor, dayMs } from '../../testing/authority.ts';
import { serviceSpec, setImage, TestCluster, withoutFeatures } from '../../testing/cluster.ts';
import { ProxyFeed, proxyConfigOf } from './feed.ts';
import { newKey } from './records.ts';
import { describeHttps } from './status.ts';

type Change = (spec: ServiceSpec) => void;

const labelled =
  (labels: Record<string, string>): Change =>
  (spec) =>
    Object.assign(spec.annotations?.labels ?? {}, labels);
const serving = (value: string): Change => labelled({ 'skein.https': value });
const unlabelled: Change = (spec) => delete spec.annotations?.labels['skein.https'];
const publishing =
  (port: number): Change =>
  (spec) => {
    spec.endpoint = create(EndpointSpecSchema, { ports: [{ publishedPort: port, targetPort: 80 }] });
  };
const containerOf = ({ task }: ServiceSpec) =>
  task?.runtime.case === 'container' ? task.runtime.value : assert.fail();

function deploy(cluster: TestCluster, name: string, ...changes: Change[]): string {
  const spec = serviceSpec(name);
  for (const change of changes) change(spec);
  const { id } = cluster.control.createService(spec);
  cluster.run(2_000);
  return id;
}

function withSecret(cluster: TestCluster, name: string, text: string): Change {
  const { id } = cluster.control.createSecret(
    create(SecretSpecSchema, { annotations: { name }, data: Buffer.from(text) }),
  );
  return (spec) =>
    containerOf(spec).secrets.push(
      create(SecretReferenceSchema, { secretId: id, secretName: name, file: { name, uid: '0', gid: '0' } }),
    );
}

const names = (cluster: TestCluster, table: 'service' | 'network' | 'secret'): string[] =>
  cluster.store.view((tx) => tx.list(table).map(({ spec }) => spec?.annotations?.name ?? ''));
const runningIds = (cluster: TestCluster, name: string): string[] =>
  cluster.running(cluster.control.findService(name).id).map(({ id }) => id);
const configOf = (cluster: TestCluster) => cluster.store.view(proxyConfigOf);

test('the proxy comes with the first label, stays as it is, and goes with the last', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n2');
  deploy(cluster, 'plain');
  const before = names(cluster, 'network');
  assert.deepEqual([names(cluster, 'service'), names(cluster, 'secret')], [['plain'], []]);
  const a = deploy(cluster, 'a', serving('a.example.com:80'));
  const [proxies, tasks] = [runningIds(cluster, 'skein-https'), runningIds(cluster, 'a')];
  assert.equal(proxies.length, 2);
  const b = deploy(cluster, 'b', serving('b.example.com:80'));
  cluster.update(a, serving('c.example.com:81'));
  cluster.control.removeService(b);
  cluster.run(30_000);
  assert.deepEqual([runningIds(cluster, 'skein-https'), runningIds(cluster, 'a')], [proxies, tasks]);
  assert.throws(
    () => cluster.control.removeService(cluster.control.findService('skein-https').id),
    /is the proxy of a,/,
  );
  cluster.update(a, (spec) => [unlabelled(spec), publishing(80)(spec)]);
  cluster.run(30_000);
  assert.deepEqual([names(cluster, 'service'), names(cluster, 'network')], [['plain', 'a'], before]);
});

test("an update of a service changes nothing in the proxies' configuration", async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, 'a', serving('a.example.com:80'));
  const { version, routes } = configOf(cluster);
  assert.equal(`${routes[0]?.address}/22`, cluster.service(id).endpoint?.virtualIps[0]?.addr);
  const feed = new ProxyFeed(cluster.store);
  cluster.store.watch((events) => void (feed.notice(events) && cluster.failures.push(events)));
  cluster.update(id, (spec) => setImage(spec, 'ubuntu:2'));
  cluster.run(30_000);
  cluster.checkFailures();
  assert.equal(configOf(cluster).version, version);
});

const [formerImage = ''] = formerProxyImages;
for (const [name, running, isNamed, fails, expected] of [
  ['the default of an earlier release is replaced', formerImage, false, false, defaultProxyImage.pinned],
  ['a new image that fails is tried once, and reported', formerImage, false, true, formerImage],
  ['an image that the settings name stays', formerImage, true, false, formerImage],
  ['an image that the service was given stays', 'own:1', false, false, 'own:1'],
] as const)
  test(`after the last node's upgrade, ${name}`, async () => {
    await using cluster = new TestCluster();
    cluster.addNode('n2');
    const rename = (from: string, name: string) =>
      cluster.changeNode('n2', ({ description }) => {
        Object.assign(description?.engine?.plugins.find((each) => each.name === from) ?? assert.fail(), { name });
      });
    rename(defaultProxyImage.tag, 'old');
    if (isNamed) cluster.control.configureHttps({ Image: running }, create(ContainerSpecSchema, { image: running }));
    deploy(cluster, 'a', serving('a.example.com:80'));
    const { id } = cluster.control.findService('skein-https');
    cluster.update(id, (spec) => setImage(spec, running));
    cluster.run(60_000);
    const status = () => cluster.store.view((tx) => describeHttps(tx, new Map(), 0));
    assert.equal(status().Settings.Image, running);
    cluster.behaviour = ({ spec }) =>
      fails && JSON.stringify(spec?.runtime.value, ['image']).includes(defaultProxyImage.tag)
        ? TaskState.FAILED
        : TaskState.RUNNING;
    rename('old', defaultProxyImage.tag);
    cluster.run(120_000);
    const tasks = runningIds(cluster, 'skein-https');
    cluster.run(120_000);
    assert.deepEqual([tasks.length, runningIds(cluster, 'skein-https')], [2, tasks]);
    assert.deepEqual(
      [status().Settings.Image, status().MissedImage],
      [expected, fails ? defaultProxyImage.pinned : undefined],
    );
  });

test('an automatic rollback brings the label and the proxy back', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, 'a', serving('a.example.com:80'));
  cluster.behaviour = ({ spec }) => (spec?.https ? TaskState.RUNNING : TaskState.FAILED);
  cluster.update(id, (spec) => {
    unlabelled(spec);
    spec.update = create(UpdateConfigSchema, { failureAction: UpdateConfig_FailureAction.ROLLBACK });
  });
  cluster.run(60_000);
  assert.deepEqual([runningIds(cluster, 'skein-https').length, runningIds(cluster, 'a').length], [1, 1]);
  assert.notEqual(configOf(cluster).routes[0]?.address, '');
});

test('an automatic rollback takes no name back from another service', async () => {
  await using cluster = new TestCluster();
  const a = deploy(cluster, 'a', serving('a.example.com:80'));
  cluster.behaviour = () => undefined;
  cluster.update(a, (spec) => {
    serving('new.example.com:80')(spec);
    setImage(spec, 'broken:1');
    spec.update = create(UpdateConfigSchema, { failureAction: UpdateConfig_FailureAction.ROLLBACK });
  });
  const b = deploy(cluster, 'b', serving('a.example.com:80'));
  cluster.behaviour = ({ spec }) =>
    JSON.stringify(spec?.runtime.value, ['image']).includes('broken') ? TaskState.FAILED : TaskState.RUNNING;
  cluster.run(60_000);
  assert.deepEqual(
    configOf(cluster).routes.map(({ serviceId }) => serviceId),
    [b],
  );
  const { Routes } = cluster.store.view((tx) => describeHttps(tx, new Map(), 0));
  assert.match(Routes.find(({ Service }) => Service === 'a')?.Problem ?? '', /a.example.com belongs to service b/);
});

test('mistakes are refused with both parties named, and change nothing', async () => {
  await using cluster = new TestCluster();
  const traefik = deploy(cluster, 'traefik', publishing(443));
  assert.throws(
    () => deploy(cluster, 'a', serving('a.example.com:80')),
    /service traefik publishes port 443, .* of service a/,
  );
  assert.deepEqual(names(cluster, 'service'), ['traefik']);
  cluster.control.removeService(traefik);
  deploy(cluster, 'a', serving('a.example.com/api:80'));
  const attached =
    (target: string): Change =>
    (spec) =>
      Object.assign(spec.task ?? {}, { networks: serviceSpec('', { networks: [target] }).task?.networks });
  const own = serving('b.example.com:80');
  const dnsrr: Change = (spec) => {
    spec.endpoint = create(EndpointSpecSchema, { mode: EndpointSpec_ResolutionMode.DNSRR });
  };
  for (const [error, ...changes] of [
    [/service b cannot have a.example.com\/api, because service a has it/, serving('A.example.com/API/:81')],
    [/service b publishes port 80, .* of service a/, publishing(80)],
    [/orders no certificate for \*.example.com/, serving('*.example.com:80')],
    [/no effect without skein.https/, labelled({ 'skein.https.snippet': 'x' })],
    [/the service has no config "x"/, own, labelled({ 'skein.https.snippet': 'x' })],
    [
      /no effect on a container/,
      (spec) => Object.assign(containerOf(spec).labels, { 'skein.https': 'b.example.com:80' }),
    ],
    [/endpoint mode dnsrr/, own, dnsrr],
    [/in the network "host"/, own, attached('host')],
    [/cannot be attached to the network skein-https/, attached('skein-https')],
  ] as [RegExp, ...Change[]][])
    assert.throws(() => deploy(cluster, 'b', ...changes), error);
  const network = cluster.control.findNetwork('skein-https').id;
  assert.throws(() => cluster.control.relabelNetwork(network, {}, ['skein.policy.from']), /cannot change/);
  assert.throws(() => cluster.control.removeNetwork(network), /is in use/);
  assert.deepEqual(names(cluster, 'service').sort(), ['a', 'skein-https']);
});

test('the keys are not among the secrets, and only a node with a proxy gets them', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('old', withoutFeatures);
  deploy(cluster, 'a', serving('a.example.com:80'));
  assert.deepEqual(
    cluster.store.view((tx) => [tx.rows('acmeAccount').length, tx.list('secret')]),
    [1, []],
  );
  const feed = new ProxyFeed(cluster.store);
  assert.deepEqual(
    ['n1', 'old'].map((node) => feed.of(node)?.routes.length),
    [1, undefined],
  );
});

test('no service can see or use the keys in a store that has not converted itself yet', async () => {
  await using cluster = new TestCluster();
  cluster.store.update((tx) => tx.setRows('conversion', []));
  deploy(cluster, 'a', serving('a.example.com:80'));
  const [{ id, spec } = assert.fail()] = cluster.store.view((tx) => tx.list('secret'));
  const secretName = spec?.annotations?.name ?? '';
  assert.throws(() => cluster.control.findSecret(secretName), /not found/);
  const reference = create(SecretReferenceSchema, {
    secretId: id,
    secretName,
    file: { name: 'key', uid: '0', gid: '0' },
  });
  assert.throws(() => deploy(cluster, 'b', (each) => containerOf(each).secrets.push(reference)), /secret not found/);
});

test("neither a stack nor a service's own policy opens the proxy's network", async () => {
  await using cluster = new TestCluster();
  const inShop = labelled({ 'com.docker.stack.namespace': 'shop' });
  deploy(cluster, 'shop_a', serving('a.example.com:80'), inShop, labelled({ 'skein.policy.from': 'b' }));
  deploy(cluster, 'shop_b', serving('b.example.com:80'), inShop);
  const rules = compileRules(new PolicyFeed(cluster.store).current());
  const networkId = cluster.control.findNetwork('skein-https').id;
  const member = (name: string) => ({ name, stack: name.startsWith('shop') ? 'shop' : '', standalone: false });
  const all = ['skein-https', 'shop_a', 'shop_b'];
  const allowed = all.flatMap((from) =>
    all.flatMap((to) => {
      const connection = { networkId, client: member(from), server: member(to), protocol: 'tcp', port: 80 } as const;
      return from !== to && decide(rules, connection).verdict === 'allow' ? `${from} ${to}` : [];
    }),
  );
  assert.deepEqual(allowed, ['skein-https shop_a', 'skein-https shop_b']);
});

test("a user's certificate is checked, and reaches the proxy in its order", async () => {
  await using cluster = new TestCluster();
  const [key, otherKey] = [newKey(), newKey()];
  const [leaf, issuer] = [
    certificateFor(key, ['*.example.com'], 0, cluster.clock.date() + dayMs),
    certificateFor(otherKey, ['ca'], 0, dayMs),
  ];
  const chain = withSecret(cluster, 'chain', `\uFEFFBag Attributes\n${issuer}${leaf}`.replaceAll('\n', '\r\n'));
  const [own, other] = [withSecret(cluster, 'key', key), withSecret(cluster, 'other', newKey())];
  const using = (value: string, name = 'a.example.com') =>
    deploy(cluster, 'a', chain, own, other, serving(`${name}:80`), labelled({ 'skein.https.certificate': value }));
  assert.throws(() => using('chain'), /the secret holds no private key/);
  assert.throws(() => using('key'), /the secret holds no certificate/);
  assert.throws(() => using('chain,other'), /the key does not belong to the certificate/);
  assert.throws(() => using('chain,missing'), /the service has no secret "missing"/);
  assert.throws(() => using('chain,key', 'a.b.example.com'), /is for \*.example.com, and not for a.b.example.com/);
  const id = using('key, chain', '*.example.com');
  assert.deepEqual(configOf(cluster).certificates, { '*.example.com': leaf + issuer + key });
  const expired = withSecret(cluster, 'old', certificateFor(key, ['*.example.com'], 0, dayMs));
  const replace: Change = (spec) => [expired(spec), labelled({ 'skein.https.certificate': 'key, old' })(spec)];
  assert.throws(() => cluster.update(id, replace), /valid only from 1970-01-01/);
  cluster.clock.advance(2 * dayMs);
  cluster.update(id, (spec) => setImage(spec, 'ubuntu:2'));
});

test('a snippet that 0.5.0 read by guessing keeps its text, and a new one has to be valid text', async () => {
  await using cluster = new TestCluster();
  const withSnippet = (name: string, data: Buffer): { configId: string; use: Change } => {
    const { id: configId } = cluster.control.createConfig(create(ConfigSpecSchema, { annotations: { name }, data }));
    const target = { case: 'file', value: { name, uid: '0', gid: '0' } } as const;
    const use: Change = (spec) => {
      containerOf(spec).configs = [create(ConfigReferenceSchema, { configId, configName: name, target })];
      labelled({ 'skein.https.snippet': name })(spec);
    };
    return { configId, use };
  };
  const text = '# é\nrespond /geschützt 403\n';
  const mixed = Buffer.concat([Buffer.from('# é\r\n'), Buffer.from('respond /geschützt 403\r\n', 'latin1')]);
  for (const [index, data] of [mixed, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()].entries()) {
    const { configId, use } = withSnippet(`old${index}`, Buffer.from('x'));
    const id = deploy(cluster, `a${index}`, serving(`a${index}.example.com:80`), use);
    const spec = create(ConfigSpecSchema, { annotations: { name: `old${index}` }, data });
    cluster.store.update((tx) => tx.update('config', { ...(tx.get('config', configId) ?? assert.fail()), spec }));
    cluster.update(id, (changed) => setImage(changed, 'ubuntu:2'));
    assert.equal(configOf(cluster).snippets[id], text);

    const refused = /the config "new." is not text: line . (is not valid UTF-8|has a NUL).*save the file as UTF-8/;
    assert.throws(() => cluster.update(id, withSnippet(`new${index}`, data).use), refused);
    cluster.update(id, withSnippet(`valid${index}`, Buffer.from('respond ü')).use);
    assert.equal(configOf(cluster).snippets[id], 'respond ü');
    cluster.update(id, use);
    assert.equal(configOf(cluster).snippets[id], text, 'the previous spec has it');
  }
});

test('a service whose snippet is gone keeps its path closed', async () => {
  await using cluster = new TestCluster();
  const { id } = cluster.control.createConfig(
    create(ConfigSpecSchema, { annotations: { name: 'c' }, data: Buffer.from('x') }),
  );
  const target = { case: 'file', value: { name: 'c', uid: '0', gid: '0' } } as const;
  const reference = create(ConfigReferenceSchema, { configId: id, configName: 'c', target });
  const a = deploy(cluster, 'a', serving('a.example.com/admin:80'), labelled({ 'skein.https.snippet': 'c' }), (spec) =>
    containerOf(spec).configs.push(reference),
  );
  assert.deepEqual(configOf(cluster).snippets, { [a]: 'x' });
  cluster.store.update((tx) => [tx.delete('config', id), tx.update('service', cluster.service(a))]);
  assert.deepEqual(
    configOf(cluster).routes.map(({ path, address }) => [path, address]),
    [['/admin', '']],
  );
});

test("the proxy's constraints outlast a time without applications", async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n2');
  const a = deploy(cluster, 'a', serving('a.example.com:80'));
  cluster.update(cluster.control.findService('skein-https').id, ({ task }) =>
    Object.assign(task ?? {}, { placement: create(PlacementSchema, { constraints: ['node.id==n1'] }) }),
  );
  cluster.control.removeService(a);
  cluster.run(30_000);
  deploy(cluster, 'b', serving('a.example.com:80'));
  assert.deepEqual(
    cluster.running(cluster.control.findService('skein-https').id).map(({ nodeId }) => nodeId),
    ['n1'],
  );
});

test('a label of that name from an earlier release blocks no update, and starts no proxy', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, 'a');
  const stored = clone(ServiceSchema, cluster.service(id));
  serving('true')(stored.spec ?? assert.fail());
  cluster.store.update((tx) => tx.update('service', stored));
  cluster.update(id, (spec) => setImage(spec, 'ubuntu:2'));
  cluster.run(30_000);
  assert.deepEqual(names(cluster, 'service'), ['a']);
});

function newPortScene(cluster: TestCluster) {
  const id = deploy(cluster, 'a', serving('a.example.com:80,b.example.com:81'));
  const feed = new ProxyFeed(cluster.store);
  const [ports, misses] = [[80], new Set<string>()];
  cluster.store.watch((events) => {
    feed.notice(events);
    const port = feed.of('n1')?.routes[0]?.port ?? 0;
    if (ports.at(-1) !== port) ports.push(port);
    for (const { status, serviceAnnotations, proxyRedirects } of cluster.tasks(id)) {
      const label = serviceAnnotations?.labels['skein.https'] ?? '';
      const isReached = label.startsWith(`a.example.com:${proxyRedirects?.ports[port] ?? port},`);
      if (status?.state === TaskState.RUNNING && !isReached) misses.add(`${label} at ${port}`);
    }
  });
  const release = (port: number, image?: string): void => {
    cluster.update(id, (spec) => [
      serving(`a.example.com:${port},b.example.com:81`)(spec),
      image && setImage(spec, image),
    ]);
    cluster.run(60_000);
  };
  const redirects = () => cluster.running(id).map(({ proxyRedirects }) => ({ ...proxyRedirects?.ports }));
  return { id, ports, misses, release, redirects };
}

test('the proxy reaches every task while a release changes the port, and in its rollback', async () => {
  await using cluster = new TestCluster();
  const { id, ports, misses, release, redirects } = newPortScene(cluster);
  cluster.update(id, (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 2n }));
  cluster.run(10_000);
  release(90, 'a:2');
  assert.deepEqual(redirects(), [{ 80: 90 }, { 80: 90 }]);
  release(80, 'a:3');
  assert.deepEqual([ports, [...misses]], [[80, 90, 80], []]);
});

test('a label that changes alone applies at once, and ends the redirect of its port', async () => {
  await using cluster = new TestCluster();
  const { id, ports, release, redirects } = newPortScene(cluster);
  release(90, 'a:2');
  release(80);
  assert.deepEqual(redirects(), [{}]);
  assert.deepEqual(cluster.running(id)[0]?.expectedPorts?.required.toSorted(), ['80/tcp', '81/tcp']);
  release(80, 'a:3');
  assert.deepEqual(ports, [80, 90, 80]);
});
