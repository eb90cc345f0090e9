/**
 * Compares answers with those of a real dockerd: every member is present, and every error has the same words and
 * status.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { OverlayNetwork } from '../net/overlay/types.ts';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';
import { readReference, readReferenceErrors } from './testing/reference.ts';

const containerId = '17f596ab61cac506a6fc75a0b58fcf08395c40f557fb92f1e921f7a3214a2cfe';

/** The paths of all members in a value; `*` stands for data used as keys, `[]` for list elements. */
function memberPaths(
  value: unknown,
  path: string,
  dataKeyed: ReadonlySet<string>,
  into = new Set<string>(),
): Set<string> {
  if (Array.isArray(value)) {
    for (const each of value) memberPaths(each, `${path}[]`, dataKeyed, into);
  } else if (typeof value === 'object' && value !== null) {
    for (const [key, each] of Object.entries(value)) {
      const next = dataKeyed.has(path) ? `${path}.*` : `${path}.${key}`;
      into.add(next);
      memberPaths(each, next, dataKeyed, into);
    }
  }
  return into;
}

/** Maps with data as keys: names, labels, options. */
const dataKeyed = new Set([
  '.Containers',
  '[].Containers',
  '.Options',
  '[].Options',
  '.Labels',
  '[].Labels',
  '[].Spec.Labels',
  '[].Labels',
  '.Config.Labels',
  '.NetworkSettings.Networks',
  '[].NetworkSettings.Networks',
  '.GraphDriver.Data',
  '.Runtimes',
  '.NetworkSettings.Ports',
  '[].NetworksAttachments[].Network.DriverState.Options',
  '.Swarm.Cluster.Spec.Labels',
]);

function assertHasAll(actual: unknown, expected: unknown, except: readonly string[] = []): void {
  const have = memberPaths(actual, '', dataKeyed);
  const missing = [...memberPaths(expected, '', dataKeyed)].filter((path) => !have.has(path) && !except.includes(path));
  assert.deepEqual(
    missing,
    [],
    `members that dockerd sends and the engine does not; it sent ${JSON.stringify(actual)}`,
  );
}

describe('every member that dockerd sends', () => {
  let engine: FakeEngine;
  before(async () => {
    engine = await FakeEngine.start();
    await engine.swarm.init({
      listenAddress: '',
      advertiseAddress: '',
      dataPathAddress: '',
      dataPathPort: 0,
      usesWireguard: undefined,
      forceNewCluster: false,
      availability: 'active',
      defaultAddressPool: [],
      subnetSize: 0,
      spec: undefined,
    });
    await engine.request('POST', '/v1.41/networks/create', {
      Name: 'uber-net',
      Driver: 'overlay',
      IPAM: { Driver: 'default' },
    });
    const network = engine.swarm.control().findNetwork('uber-net');
    await engine.request('POST', '/v1.41/services/create', {
      Name: 'test',
      Labels: {},
      TaskTemplate: {
        ContainerSpec: { Image: 'ubuntu:latest', Args: ['sleep', 'infinity'], Init: false, DNSConfig: {} },
        Resources: { Limits: {}, Reservations: {} },
        Placement: {},
        Networks: [{ Target: 'uber-net' }],
        ForceUpdate: 0,
        Runtime: 'container',
      },
      Mode: { Replicated: { Replicas: 2 } },
      EndpointSpec: { Mode: 'vip' },
    });
    const service = engine.swarm.control().findService('test');
    engine.swarm.store.put('service', {
      ...service,
      endpoint: { spec: service.spec?.endpoint, virtualIps: [{ networkId: network.id, addr: '10.0.1.2/24' }] },
    } as never);
    engine.addContainer(containerId, 'test.2.fv165ve6g5s058z20im8qesnw', overlayNetwork(network.id));
  });
  after(() => engine[Symbol.asyncDispose]());

  const cases: readonly (readonly [string, string, readonly string[]])[] = [
    ['/info', 'info-manager', []],
    ['/version', 'version', []],
    ['/swarm', 'swarm', []],
    ['/nodes', 'nodes', []],
    ['/services?status=1', 'services-status', []],
    ['/tasks', 'tasks', []],
    ['/networks', 'networks-manager', []],
    ['/networks/uber-net', 'network-inspect-manager', []],
    ['/networks/docker_gwbridge', 'network-gwbridge', []],
    ['/containers/json', 'containers', []],
    [`/containers/${containerId}/json`, 'container-inspect', []],
    ['/images/json', 'images', []],
    ['/images/ubuntu/json', 'image-inspect', []],
    ['/system/df', 'system-df', []],
  ];
  for (const [path, name, except] of cases) {
    it(`is in GET ${path}`, async () => {
      const { status, json } = await engine.request('GET', `/v1.41${path}`);
      assert.equal(status, 200, JSON.stringify(json));
      assertHasAll(json, readReference(name), except);
    });
  }

  it('describes the same cluster as dockerd', async () => {
    const [summary] = (await engine.request('GET', '/containers/json')).json as Record<string, unknown>[];
    assert.match(String(summary?.Status), /^Up ([5-9]|\d\d) seconds$/);
    assert.equal(summary?.Command, 'sleep infinity');
    const networks = (await engine.request('GET', '/networks')).json as {
      Name: string;
      Scope: string;
      Driver: string;
    }[];
    assert.deepEqual(networks.map(({ Name, Driver, Scope }) => `${Name} ${Driver} ${Scope}`).sort(), [
      'bridge bridge local',
      'docker_gwbridge bridge local',
      'host host local',
      'ingress overlay swarm',
      'none null local',
      'uber-net overlay swarm',
    ]);
  });

  it('shows the address pool that networks get by default', async () => {
    const swarm = (await engine.request('GET', '/swarm')).json as Record<string, unknown>;
    assert.deepEqual(swarm.DefaultAddrPool, ['10.0.0.0/8']);
  });

  it('lists no overlay that was removed, even while a container of this manager still uses it', async () => {
    engine.addContainer('d'.repeat(64), 'old.1.x', { ...overlayNetwork('removed'), name: 'old' });
    const networks = (await engine.request('GET', '/networks')).json as { Name: string }[];
    assert.deepEqual(
      networks.filter(({ Name }) => Name === 'old'),
      [],
    );
    assert.equal((await engine.request('GET', '/networks/old')).status, 404);
  });

  it('finds a network by name, ID and prefix, and lists its containers on this node', async () => {
    const { id } = engine.swarm.control().findNetwork('uber-net');
    for (const term of ['uber-net', id, id.slice(0, 12)]) {
      const found = (await engine.request('GET', `/networks/${term}?verbose=true`)).json as Record<string, unknown>;
      assert.equal(found.Id, id, term);
      assert.deepEqual(Object.keys(found.Containers as object), [containerId]);
      assert.deepEqual(Object.keys(found.Services as object), ['test']);
    }
  });
});

function overlayNetwork(id: string): OverlayNetwork {
  return fakeOverlay({
    id,
    name: 'uber-net',
    subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1', vni: 4097 }],
  });
}

describe('networks that cannot be created or removed', () => {
  it('are rejected with 403, as in dockerd', async () => {
    await using engine = await FakeEngine.start();
    await engine.request('POST', '/swarm/init', {});
    const refused = async (method: string, path: string, body?: unknown): Promise<string> => {
      const { status, json } = await engine.request(method, path, body);
      return `${status} ${(json as { message: string }).message}`;
    };
    for (const Name of ['host', 'none', 'bridge']) {
      assert.equal(
        await refused('POST', '/networks/create', { Name, Driver: 'overlay' }),
        `403 ${Name} is a pre-defined network and cannot be created`,
      );
    }
    assert.equal(await refused('DELETE', '/networks/none'), '403 none is a pre-defined network and cannot be removed');
    await using outside = await FakeEngine.start();
    const { status, json } = await outside.request('POST', '/networks/create', { Name: 'n', Driver: 'overlay' });
    assert.equal(status, 403);
    assert.match((json as { message: string }).message, /^This node is not a swarm manager\. Use "docker swarm init"/);
  });
});

describe("errors have dockerd's words and status", () => {
  /** Errors of the manager, and deliberate differences. */
  const elsewhere = [
    // The manager checks names and images and has tests for that.
    '"Name":"bad name!"',
    '"Image":""',
    'UPPER CASE',
    '10.9.0.0/30',
    'vxlanid_list',
    // A current dockerd has other words or another status: e2e/dockerd/clients.test.ts compares those.
    'notjson',
    '"Subnet":"nonsense"',
    '"Name":""',
    // dockerd accepts these three, and then the network or port never works; Skein rejects them (issue 2).
    '99999',
    '"Subnet":"10.0.1.0/24"',
  ];
  for (const role of ['manager', 'worker'] as const) {
    it(`on a ${role}`, async () => {
      await using engine = await FakeEngine.start();
      if (role === 'manager') {
        await engine.request('POST', '/swarm/init', { ListenAddr: '0.0.0.0:2377' });
        await engine.request('POST', '/networks/create', { Name: 'uber-net', Driver: 'overlay' });
        await engine.request('POST', '/services/create', {
          Name: 'test',
          TaskTemplate: { ContainerSpec: { Image: 'ubuntu' }, Networks: [{ Target: 'uber-net' }] },
        });
      } else {
        await engine.request('POST', '/swarm/join', { RemoteAddrs: ['172.31.1.5:2377'], JoinToken: 'x' });
        engine.addContainer(containerId, 'test.1.x', overlayNetwork('ik1sax5xn4gsi28plohu63hpy'));
      }
      let compared = 0;
      for (const { method, path, body, answer, status, ...each } of readReferenceErrors()) {
        if (each.role !== role || status < 400 || elsewhere.some((part) => body.includes(part))) continue;
        const actual = await engine.request(method, path, body === '' ? undefined : body);
        // Object IDs differ between swarms.
        const plain = (text: string): string => text.trim().replace(/\b[0-9a-z]{25}\b/g, '<id>');
        assert.equal(
          `${plain(actual.text)} [${actual.status}]`,
          `${plain(answer).replace('Config cannot', 'config cannot')} [${status}]`,
          `${method} ${path} ${body}`,
        );
        compared++;
      }
      assert.ok(compared >= 10, `${compared} compared`);
    });
  }
});
