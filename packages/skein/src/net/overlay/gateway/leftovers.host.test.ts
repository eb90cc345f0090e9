import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { EventBus, newHexId, silentLogger } from '../../../base/index.ts';
import { removeEndpoint } from '../../links/index.ts';
import { HostFirewall } from '../../local/firewall/host-firewall.ts';
import { NodeNetworks } from '../../local/node/node-networks.ts';
import { any, plain } from '../../local/node/testing.ts';
import { OverlayState } from '../../overlay/state.ts';
import { Gateway } from './gateway.ts';

const logger = silentLogger();
const subnet = '10.55.0.0/24';

function setUp(name: string) {
  const parts = new DisposableStack();
  const { path } = parts.use(mkdtempDisposableSync(join(tmpdir(), 'skein-leftovers-')));
  const namespaces = parts.use(new TestNamespaces(name));
  const host = namespaces.create('host');
  const newRoot = () => {
    const defaultId = newHexId();
    const at = (folder: string) => join(path, defaultId, folder);
    const hostFirewall = parts.use(new HostFirewall({ host, stateDirectory: at('guard'), logger }));
    const options = { host, hostFirewall, defaultId, events: new EventBus(), logger };
    return {
      networks: parts.use(new NodeNetworks({ ...options, stateDirectory: at('bridges') })),
      gateway: parts.use(new Gateway(host, new OverlayState(at('overlay'), logger), hostFirewall)),
    };
  };
  return { path, namespaces, host, newRoot, [Symbol.dispose]: () => parts.dispose() };
}

function addressesOn(host: NetworkNamespace): string[] {
  using route = RouteSocket.open(host);
  const bridges = route.links.list().filter(({ kind }) => kind === 'bridge');
  return bridges
    .flatMap(({ index, name }) =>
      route.addresses.list({ index, family: 'ipv4' }).map(({ address }) => `${name} ${address}`),
    )
    .sort();
}

test('a new data root gets the names and subnets of the former one, which gets them back', () => {
  using lab = setUp('leftovers');
  const [first, second] = [lab.newRoot().networks, lab.newRoot().networks];
  first.provideDefault();
  first.create({ ...plain, name: 'own', subnet });
  const before = addressesOn(lab.host);
  second.ensureAll();
  second.find('bridge');
  const { link } = second.create({ ...plain, name: 'own', subnet });
  assert.deepEqual(addressesOn(lab.host), [`${link} 10.55.0.1`, 'skein0 172.17.0.1']);
  first.ensureAll();
  assert.deepEqual(addressesOn(lab.host), before);
});

test('a bridge stays while a container or another daemon uses it', async (t) => {
  using lab = setUp('leftovers-used');
  const [first, second] = [lab.newRoot().networks, lab.newRoot().networks];
  const network = first.find('bridge') ?? assert.fail();
  const endpoint = first.allocate(network, any, new Set());
  const place = { interfaceName: 'eth0', isWayOut: { ipv4: true, ipv6: true }, owner: newHexId() };
  first.attach(lab.namespaces.create('container'), network, endpoint, place);
  second.ensureAll();
  assert.throws(
    () => second.find('bridge'),
    /link skein0 belongs to another data root, whose containers are still on it/,
  );
  removeEndpoint(lab.host, endpoint.portName);

  const words = ['-e', "console.log('ready'); process.stdin.resume();", '/skein/dist/main.js', 'daemon'];
  const daemon = spawn('nsenter', [`--net=${lab.host.path}`, process.execPath, ...words]);
  t.after(() => daemon.kill());
  await once(daemon.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
  assert.throws(() => second.find('bridge'), { message: new RegExp(`another skeind \\(pid ${daemon.pid}\\)`) });
  assert.deepEqual(addressesOn(lab.host), ['skein0 172.17.0.1']);
  daemon.kill();
  await once(daemon, 'exit');
  assert.equal(second.find('bridge')?.link, 'skein0');
});

test("a new data root shares no address with the former one's docker_gwbridge", () => {
  using lab = setUp('leftovers-gateway');
  const [first, second] = [lab.newRoot().gateway, lab.newRoot().gateway];
  first.prepare({ ...plain, name: 'docker_gwbridge', subnet });
  const [entrance, task] = [first.allocate(new Set()), first.allocate(new Set(['10.55.0.2']))];
  first.attach(lab.namespaces.create('entrance'), entrance, 0, 'ingress-sbox');
  first.attach(lab.namespaces.create('task'), task, 0, newHexId());
  assert.throws(() => second.ensure(), /link docker_gwbridge belongs to another data root/);
  assert.throws(() => second.prepare({ ...plain, name: 'docker_gwbridge' }), /another data root/);
  first.detach(task);
  second.ensure();
  assert.deepEqual(addressesOn(lab.host), ['docker_gwbridge 172.18.0.1']);
  using route = RouteSocket.open(lab.host);
  assert.equal(route.links.get(entrance.portName), undefined);
});
