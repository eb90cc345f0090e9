import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { featurePlugin, silentLogger } from '../../../../base/index.ts';
import { DataPathReportSchema } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import { type Node, DataPathChange_Phase as Phase } from '../../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, NetworkSpecSchema, type ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { HostNetworkSchema, NodeStatus_State } from '../../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, TestCluster, withoutFeatures } from '../../testing/cluster.ts';
import { DataPathChanger } from './changer.ts';
import { exposedServices } from './encrypt.ts';
import { lastChange } from './paths.ts';
import { dataPathSettings } from './settings.ts';
import { PlaintextNetworks } from './shared-networks.ts';

const ids = ['n1', 'n2', 'n3'];
const phases = [Phase.OFFER, Phase.PROVE, Phase.ACCEPT, Phase.SEND, Phase.COMMIT, Phase.CLOSE];
const down = ({ status }: Node): void => void Object.assign(status ?? {}, { state: NodeStatus_State.DOWN });

function swarmOf(t: TestContext) {
  const cluster = new TestCluster();
  t.after(() => cluster[Symbol.asyncDispose]());
  const { store, clock } = cluster;
  for (const id of ids)
    cluster.addNode(id, ({ description }) => {
      description?.engine?.plugins.push({
        $typeName: 'docker.swarmkit.v1.PluginDescription',
        ...featurePlugin('manager'),
      });
      const mtu = id === 'n3' ? 1450 : 1500;
      if (description) description.hostNetwork = create(HostNetworkSchema, { mtu, wireguardMtu: mtu - 60 });
    });
  const stored = () => store.view((tx) => tx.get('cluster', 'cluster')) ?? assert.fail();
  const change = () => store.view(lastChange) ?? assert.fail('no change');
  const newLeader = () => new DataPathChanger({ store, clock, logger: silentLogger() });
  const swarm = {
    cluster,
    stored,
    change,
    leader: newLeader(),
    elect: () => {
      swarm.leader = newLeader();
    },
    begin: (path: { wireguard?: boolean; port?: number }) =>
      cluster.control.changeNetwork({ ...path, addressPools: [] }),
    settings: () => store.view((tx) => dataPathSettings(tx, stored())),
    /** These nodes report the present phase. @returns the phase afterwards. */
    report: (nodes: readonly string[], more: MessageInitShape<typeof DataPathReportSchema> = {}): Phase => {
      for (const id of nodes) {
        const number = Number(id.slice(1));
        const end = { vtep: `192.0.2.${number}`, advertiseAddr: `192.0.2.${number === 3 ? 30 : number}` };
        const report = {
          changeId: change().id,
          phase: change().phase,
          end: { ...end, wireguardKey: Buffer.alloc(32, number) },
        };
        swarm.leader.take(id, Object.assign(create(DataPathReportSchema, report), more));
      }
      swarm.leader.run();
      return change().phase;
    },
    reach: (phase: Phase): void => {
      while (change().phase < phase) assert.equal(change().phase + 1, swarm.report(ids));
    },
  };
  return swarm;
}

test('each phase waits for all nodes, whichever manager leads, and the cluster gets the path with COMMIT', (t) => {
  const swarm = swarmOf(t);
  swarm.begin({ wireguard: true, port: 5000 });
  for (const phase of phases) {
    assert.equal(swarm.report(['n1', 'n2']), phase);
    assert.deepEqual(swarm.leader.awaited(), ['node host-n3 has not answered']);
    const { dataPath, tunnel } = swarm.settings();
    const expected = phase >= Phase.COMMIT ? [true, 5000, 1390] : [false, 4789, 0];
    assert.deepEqual([dataPath?.wireguard, dataPath?.port, dataPath?.mtu], expected);
    assert.equal(tunnel.length, phase === Phase.OFFER ? 0 : 3);
    swarm.elect();
    assert.equal(swarm.report(['n3']), phase);
    swarm.report(ids);
  }
  assert.deepEqual([swarm.change().phase, swarm.settings().dataPathChange], [Phase.DONE, undefined]);
  const nodes = ids.map((id) => swarm.cluster.node(id));
  assert.deepEqual(
    nodes.map(({ vxlanUdpPort, wireguardKey, wireguardAddr }) => [vxlanUdpPort, wireguardKey[0], wireguardAddr]),
    [
      [5000, 1, ''],
      [5000, 2, ''],
      [5000, 3, '192.0.2.3'],
    ],
  );
  assert.equal(swarm.begin({ wireguard: true }), '');

  swarm.begin({ wireguard: false });
  swarm.reach(Phase.CLOSE);
  assert.equal(swarm.settings().tunnel.length, 3, 'nodes that are still in COMMIT need their peers');
  swarm.reach(Phase.DONE);
  assert.deepEqual(
    [swarm.settings().tunnel, swarm.stored().dataPathMtu, swarm.cluster.node('n3').wireguardKey.length],
    [[], 0, 0],
  );
});

test('a pair that does not reach each other is named once, and nothing stays', (t) => {
  const swarm = swarmOf(t);
  swarm.begin({ wireguard: true });
  swarm.reach(Phase.PROVE);
  swarm.report(['n2'], { unreached: { n3: 'UDP 4789', removed: 'UDP 4789' } });
  swarm.report(['n3'], { unreached: { n2: 'UDP 4789' } });
  assert.equal(swarm.report(['n1']), Phase.UNDO);
  assert.match(swarm.change().error, /^host-n2 and host-n3 do not reach each other with UDP 4789: open it[^\n]*$/);
  assert.equal(swarm.report(ids), Phase.FAILED);
  assert.deepEqual(
    [swarm.stored().wireguard, swarm.settings().tunnel, swarm.cluster.node('n1').wireguardKey.length],
    [false, [], 0],
  );
});

for (const phase of phases) {
  const isUndone = phase < Phase.SEND;
  test(`a node that fails, is down or is silent in ${Phase[phase]} ${isUndone ? 'undoes the change' : 'is awaited'}`, (t) => {
    const troubles: [RegExp, (swarm: ReturnType<typeof swarmOf>) => void][] = [
      [/^node host-n3 has failed: no {2}module$/, (swarm) => swarm.report(['n3'], { error: 'no\u001b module' })],
      [
        /^node host-n3 is down: see "skein doctor". Only if it is gone for good/,
        (swarm) => swarm.cluster.changeNode('n3', down),
      ],
      [/^node host-n3 has not answered$/, (swarm) => swarm.cluster.run(121_000, 121_000)],
    ];
    for (const [message, cause] of troubles) {
      const swarm = swarmOf(t);
      swarm.begin({ port: 5000 });
      swarm.reach(phase);
      swarm.report(['n1', 'n2']);
      cause(swarm);
      assert.equal(swarm.report([]), isUndone ? Phase.UNDO : phase);
      assert.match(isUndone ? swarm.change().error : swarm.leader.awaited().join(), message);
      swarm.cluster.store.update((tx) => tx.delete('node', 'n3'));
      assert.equal(swarm.report(['n1', 'n2']), isUndone ? Phase.FAILED : phase + 1);
    }
  });
}

test('nodes that cannot take part are named with the remedy, and no pool is added', (t) => {
  const { cluster, stored } = swarmOf(t);
  cluster.changeNode('n2', withoutFeatures);
  cluster.changeNode('n3', down);
  const before = stored();
  assert.throws(() => cluster.control.changeNetwork({ port: 7946, addressPools: ['192.168.0.0/16'] }), {
    message: [
      'the data path cannot change: node host-n2 runs dockerd: run "skein migrate" there',
      'node host-n3 is not ready: see "skein doctor". Only if it is gone for good: "docker node rm --force n3"',
      'the gossip uses UDP 7946: choose another port',
    ].join('\n'),
  });
  assert.deepEqual(stored(), before);
});

test('the same request finds the change under way, and another one is refused', (t) => {
  const swarm = swarmOf(t);
  const id = swarm.begin({ wireguard: true });
  swarm.reach(Phase.COMMIT);
  assert.equal(swarm.begin({ wireguard: true }), id);
  assert.throws(() => swarm.begin({ wireguard: false }), /still changing to WireGuard on UDP 4789/);
});

test('no network loses its encryption when the swarm leaves WireGuard', (t) => {
  const swarm = swarmOf(t);
  const { control } = swarm.cluster;
  const encrypted = (name: string) =>
    control.createNetwork(
      create(NetworkSpecSchema, {
        annotations: { name },
        driverConfig: { name: 'overlay', options: { encrypted: '' } },
      }),
    ).id;
  swarm.begin({ wireguard: true });
  swarm.reach(Phase.DONE);
  encrypted('new');
  const old = encrypted('old');
  // As 0.4.0 has stored it.
  swarm.cluster.store.update((tx) => {
    const network = structuredClone(tx.get('network', old) ?? assert.fail());
    delete network.driverState?.options.encrypted;
    tx.update('network', network);
  });
  assert.throws(() => swarm.begin({ wireguard: false }), /cannot change: network old would lose its encryption[^\n]*$/);
  swarm.cluster.store.update((tx) => tx.delete('network', old));
  swarm.begin({ wireguard: false });
  assert.equal(swarm.change().probesEsp, true);
});

test('networks get subnets from a further pool when the first one is used up', async () => {
  await using cluster = new TestCluster({ pools: ['10.1.0.0/24'] });
  assert.throws(() => cluster.createNetwork('full'));
  for (const _ of [1, 2]) cluster.control.changeNetwork({ addressPools: ['10.2.0.0/16'] });
  assert.deepEqual(cluster.control.cluster().defaultAddressPool, ['10.1.0.0/24', '10.2.0.0/16']);
  const id = cluster.createNetwork('further');
  assert.equal(cluster.store.view((tx) => tx.get('network', id))?.ipam?.configs[0]?.subnet, '10.2.0.0/24');
});

test('the swarm remembers a choice of VXLAN, also if nothing has to change', (t) => {
  const swarm = swarmOf(t);
  assert.equal(swarm.stored().hasChosenVxlan, false);
  assert.equal(swarm.begin({ wireguard: false }), '');
  swarm.begin({ port: 5000 });
  swarm.reach(Phase.DONE);
  assert.equal(swarm.cluster.control.cluster().hasChosenVxlan, true);
});

const publish = (spec: ServiceSpec): void => {
  spec.endpoint = create(EndpointSpecSchema, { ports: [{ targetPort: 80 }] });
};
const serve = ({ annotations }: ServiceSpec): void =>
  void Object.assign(annotations?.labels ?? {}, { 'skein.https': `${annotations?.name}.example.com:80` });

function swarmWithEsp(t: TestContext) {
  const swarm = swarmOf(t);
  const { control, store } = swarm.cluster;
  const driverConfig = { name: 'overlay', options: { encrypted: '' } };
  const esp = control.createNetwork(create(NetworkSpecSchema, { annotations: { name: 'esp' }, driverConfig })).id;
  const deploy = (name: string, change: (spec: ServiceSpec) => void, networks = [esp]) =>
    control.createService(serviceSpec(name, { networks, change })).id;
  return Object.assign(swarm, {
    esp,
    deploy,
    /** Stores a service as dockerd and 0.5.0 did. */
    inherit: (name: string, change: (spec: ServiceSpec) => void): string => {
      const service = swarm.cluster.service(deploy(name, change, []));
      const spec = serviceSpec(name, { networks: [esp], change });
      if (spec.task) spec.task.https = service.spec?.task?.https ?? 0;
      store.update((tx) => tx.update('service', { ...service, spec }));
      return service.id;
    },
    /** @returns what the API does after the refusal. */
    encryptFor: (request: () => unknown): Promise<void> => {
      try {
        request();
      } catch (error) {
        assert.ok(error instanceof PlaintextNetworks, String(error));
        return control.encryptNetworks(error, t.signal);
      }
      return assert.fail('the service was stored');
    },
    encrypted: (): string[] =>
      Object.entries(swarm.settings().dataPath?.sharedNetworks ?? {}).flatMap(([id, is]) =>
        is ? (control.findNetwork(id).spec?.annotations?.name ?? '') : [],
      ),
  });
}

test('a service with an encrypted network gets a port only after the mesh is encrypted', async (t) => {
  const swarm = swarmWithEsp(t);
  swarm.deploy('plain', publish, []);
  const id = swarm.deploy('web', () => {});
  swarm.cluster.run(2_000);
  const addPort = () => swarm.cluster.update(id, publish);
  const refused = swarm.encryptFor(addPort);
  swarm.reach(Phase.PROVE);
  swarm.report(ids, { unreached: { n2: 'ESP (IP protocol 50)' } });
  swarm.report(ids);
  await assert.rejects(
    refused,
    /service web .* plaintext on ingress.*host-n1 and host-n2 do not reach each other with ESP/s,
  );
  assert.deepEqual(swarm.encrypted(), []);

  const encrypted = swarm.encryptFor(addPort);
  swarm.reach(Phase.DONE);
  await encrypted;
  addPort();
  assert.deepEqual(swarm.encrypted(), ['ingress']);
  // A dockerd that joins or returns reads this copy.
  const copy = swarm.cluster.node('n2').attachments.find(({ network }) => network?.spec?.ingress);
  assert.equal(copy?.network?.driverState?.options.encrypted, '');
});

test("the proxy's network is created with encryption, or gets it without the nodes of dockerd and gone hosts", async (t) => {
  const first = swarmWithEsp(t);
  first.deploy('shop', serve);
  assert.deepEqual(first.encrypted(), ['skein-https']);

  const swarm = swarmWithEsp(t);
  swarm.deploy('blog', serve, []);
  swarm.cluster.changeNode('n2', withoutFeatures);
  swarm.cluster.changeNode('n3', down);
  const encrypted = swarm.encryptFor(() => swarm.deploy('shop', serve));
  for (const phase of phases) assert.equal(swarm.report(['n1']), phase + 1);
  await encrypted;
  assert.deepEqual(swarm.encrypted(), ['skein-https']);
});

test('beside dockerd, a new port is refused, and an existing service stays until the leader can encrypt', async (t) => {
  const swarm = swarmWithEsp(t);
  const { description } = swarm.cluster.node('n2');
  swarm.cluster.changeNode('n2', withoutFeatures);
  const id = swarm.inherit('old', publish);
  await assert.rejects(
    swarm.encryptFor(() => swarm.deploy('new', publish)),
    /host-n2 runs dockerd.*skein migrate/,
  );
  swarm.cluster.update(id, ({ task }) => task && task.forceUpdate++);
  swarm.leader.run();
  assert.equal(swarm.cluster.store.view(lastChange), undefined);
  assert.match(JSON.stringify(swarm.cluster.store.view(exposedServices)), /ingress.*old.*runs dockerd/);

  swarm.cluster.changeNode('n2', (node) => void Object.assign(node, { description }));
  swarm.leader.run();
  swarm.report(ids, { error: 'no esp4' });
  swarm.report(ids);
  swarm.leader.run();
  assert.equal(swarm.change().phase, Phase.FAILED, 'the leader pauses');
  swarm.cluster.run(10 * 60_000);
  swarm.leader.run();
  swarm.reach(Phase.DONE);
  assert.deepEqual([swarm.encrypted(), swarm.cluster.store.view(exposedServices)], [['ingress'], []]);
});

test('inside WireGuard the mesh needs no ESP, and it gets it on the way back', (t) => {
  const swarm = swarmWithEsp(t);
  swarm.begin({ wireguard: true });
  swarm.reach(Phase.DONE);
  swarm.deploy('web', publish);
  assert.deepEqual(swarm.encrypted(), []);
  swarm.begin({ wireguard: false });
  assert.deepEqual([swarm.encrypted(), swarm.change().probesEsp], [['ingress'], true]);
});
