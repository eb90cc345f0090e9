import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { DataPathChange_Phase as Phase } from '../../base/swarmkit/gen/objects_pb.js';
import { DataPathPlan } from './data-path.ts';

const addresses = { bind: '0.0.0.0', advertise: '192.0.2.1', dataPath: '192.0.2.1' };
const key = { privateKey: new Uint8Array(32), publicKey: new Uint8Array(32).fill(1) };
const inside = (number: number) => `fd73:6b65:696e::${number}`;
const [plain, wireguard] = [
  { wireguard: false, port: 4789, mtu: 0 },
  { wireguard: true, port: 4789, mtu: 1440 },
];

function planIn(phase: Phase, from = plain, to = wireguard): DataPathPlan {
  const ends = [1, 2].map((number) => ({ nodeId: `n${number}`, vtep: `192.0.2.${number}` }));
  const message = create(SessionMessageSchema, {
    tunnel: ends.map(({ nodeId, vtep }, index) => {
      return { nodeId, endpoint: vtep, address: inside(index + 1), publicKey: new Uint8Array(32).fill(index + 1) };
    }),
    dataPath: phase === Phase.COMMIT || phase === Phase.CLOSE ? to : from,
    dataPathChange: { from, to, phase, ends },
  });
  return new DataPathPlan('n1', addresses, message, 4789);
}

test('a node accepts what nodes in the phases before and after its own send', () => {
  const steps = [0, 1, 2, 3, 4].map((phase) => [phase, phase + 1]);
  steps.push([Phase.ACCEPT, Phase.UNDO], [Phase.PROVE, Phase.UNDO]);
  for (const [from, to] of [
    [plain, wireguard],
    [wireguard, plain],
  ])
    for (const step of steps)
      for (const order of [step, step.toReversed()]) {
        const [sender, receiver] = order.map((phase) => planIn(phase, from, to).ends);
        assert.ok(
          [receiver?.vtep, receiver?.spare?.vtep].includes(sender?.vtep),
          order.map((phase) => Phase[phase]).join(' to '),
        );
      }
});

test('networks send to the new VTEPs while the records still have the former ones', () => {
  const plan = planIn(Phase.SEND);
  assert.deepEqual(plan.addressesOn(plan.paths.gossip), addresses);
  assert.deepEqual(plan.ends, {
    vtep: inside(1),
    dataPathPort: 4789,
    pathMtu: 1440,
    spare: { vtep: '192.0.2.1', dataPathPort: 4789, vteps: { '192.0.2.1': inside(1), '192.0.2.2': inside(2) } },
  });
});

test('WireGuard shares its port while VXLAN has it, too', () => {
  const shares = (phase: Phase) =>
    planIn(phase)
      .tunnels(key)
      .map(({ sharesPort }) => sharesPort);
  assert.deepEqual([Phase.OFFER, Phase.PROVE, Phase.COMMIT, Phase.CLOSE, Phase.UNDO].map(shares), [
    [],
    [true],
    [true],
    [false],
    [],
  ]);
  assert.throws(
    () => planIn(Phase.PROVE).tunnels({ ...key, publicKey: new Uint8Array(32) }),
    /do not know this node's WireGuard key/,
  );
});

test('a running network accepts ESP before any node sends it, and drops plaintext only after all do', () => {
  const stageIn = (phase: Phase) => {
    const dataPath = { ...plain, sharedNetworks: { mesh: phase === Phase.COMMIT, proxy: false } };
    const dataPathChange = { from: plain, to: plain, phase, encrypts: ['mesh'] };
    const { ends } = new DataPathPlan(
      'n1',
      addresses,
      create(SessionMessageSchema, { dataPath, dataPathChange }),
      4789,
    );
    assert.deepEqual([ends.spare, ends.esp?.proxy], [undefined, 'off']);
    return ends.esp?.mesh;
  };
  const phases = [Phase.PROVE, Phase.ACCEPT, Phase.SEND, Phase.COMMIT, Phase.UNDO];
  assert.deepEqual(phases.map(stageIn), ['off', 'accepts', 'sends', 'only', 'off']);
});
