/** The parts of encryption that need no ESP, on any kernel. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { type Family, NetworkNamespace, Nftables, PacketSocket, readXfrmStatistics, Xfrm } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { networkNamespaceName } from '../../links/index.ts';
import { reaches } from '../../links/testing.ts';
import { ManagedTable, TableWatch } from '../../nftables/index.ts';
import { OverlayState } from '../state.ts';
import { TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import { ensureOverlayNamespace } from '../vxlan/overlay-namespace.ts';
import { associationsWith } from './associations.ts';
import { Encryption } from './encryption.ts';
import { encryptionTable, mostSenders, plaintextSenders, sendersSet } from './firewall.ts';

const keys = [1n, 2n, 3n].map((lamportTime) => ({ key: Buffer.alloc(16), lamportTime }));
const network = testNetwork(51);
const vnis = network.subnets.map(({ vni }) => vni);
const senders = { ...encryptionTable.table, table: encryptionTable.table.name, name: sendersSet };

/** Lets a host remember as many senders as it can, as if somebody had forged their addresses. */
function fillSenders(host: NetworkNamespace, family: Family): void {
  using nft = Nftables.open(host);
  const addressOf = (number: number): string =>
    family === 'ipv4' ? `198.18.${number >> 8}.${number & 255}` : `2001:db8:1::${(number + 1).toString(16)}`;
  nft.change([
    { add: { element: { ...senders, elem: Array.from({ length: mostSenders }, (_, each) => addressOf(each)) } } },
  ]);
}

for (const family of ['ipv4', 'ipv6'] as const)
  test(`plaintext is dropped by sender and receiver, and packets meet the policy, over ${family}`, async () => {
    await using underlay = new TestUnderlay(`plaintext-${family}`);
    const [left, right] = [await underlay.addHost(1500, family), await underlay.addHost(1500, family)];
    for (const { driver } of [left, right]) await driver.adopt(new Set());
    const a = await left.driver.attach(testContainer('aa', 3, [network]));
    const b = await right.driver.attach(testContainer('bb', 4, [network]));
    const arrives = (timeoutMs: number) => reaches(a.networkNamespace, b.networkNamespace, '10.77.51.4', timeoutMs);
    assert.ok(await arrives(2000));

    using receiver = ManagedTable.open(right.namespace, encryptionTable);
    using container = NetworkNamespace.open(b.networkNamespace);
    using inside = PacketSocket.open(container, 'eth0');
    /** Answers would be dropped, too, so this looks at what the container receives. */
    const isReceived = async (): Promise<boolean> => {
      await arrives(200);
      return inside.drain().some(({ data }) => Buffer.from(data).includes('knock'));
    };
    receiver.apply({ family, ports: [4789], vnis });
    fillSenders(right.namespace, family);
    assert.equal(await isReceived(), false, 'a full set lets plaintext in');
    receiver.remove();
    assert.equal(await isReceived(), true);
    receiver.apply({ family, ports: [4789], vnis });
    assert.equal(await isReceived(), false);
    assert.deepEqual(plaintextSenders(right.namespace), [left.vtep]);
    assert.equal(receiver.repair(), false, 'the remembered sender is no change by another program');
    receiver.remove();

    using sender = ManagedTable.open(left.namespace, encryptionTable);
    sender.apply({ family, ports: [4789], vnis });
    using capture = PacketSocket.open(right.namespace, 'eth0');
    assert.equal(await arrives(200), false);
    assert.ok(capture.drain().every(({ data }) => !Buffer.from(data).includes('knock')));

    // Without the table, the policies have to choose the packets, as after `nft flush ruleset`.
    sender.remove();
    const tunnel = { vtep: left.vtep, dataPathPort: 4789 };
    using xfrm = Xfrm.open(left.namespace);
    for (const policy of associationsWith(tunnel, [right.vtep], keys).policies) xfrm.replacePolicy(policy);
    assert.equal(await arrives(2000), true, 'a network without encryption meets the policy');
    using overlay = NetworkNamespace.open(join(left.namespaceDirectory, networkNamespaceName(network.id)));
    const plan = { network: { ...network, encrypted: true }, mtu: 1400, ...tunnel };
    await ensureOverlayNamespace(left.namespace, overlay, plan);
    left.driver.pauseRepairs(false);
    assert.equal(await arrives(200), false);
    assert.ok((readXfrmStatistics(left.namespace).XfrmOutNoStates ?? 0) > 0, 'the policy did not apply');
    sender.apply({ family, ports: [4789], vnis });

    // The next daemon finds no encrypted network.
    await left.driver[Symbol.asyncDispose]();
    left.driver = underlay.driverFor(left);
    await left.driver.adopt(new Set());
    assert.deepEqual([xfrm.listPolicies(), sender.read()], [[], []]);
  });

function stateDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-encryption-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('after a restart, all encrypted networks stay protected while the first one is repaired', (t) => {
  const directory = stateDirectory(t);
  using host = NetworkNamespace.temporary();
  const state = new OverlayState(directory, silentLogger());
  const tunnel = { vtep: '192.0.2.5', dataPathPort: 4789 };
  const [first, second] = [testNetwork(52, { encrypted: true }), testNetwork(53, { encrypted: true })];
  for (const each of [first, second])
    state.networks.put(each.id, { network: each, created: '', ...tunnel, loadBalancer: undefined });
  using tables = new TableWatch(silentLogger());
  using encryption = new Encryption(host, state, tables, silentLogger());
  using table = ManagedTable.open(host, encryptionTable);
  /** VNIs of the networks whose plaintext is dropped. */
  const protectedVnis = (): string[] => JSON.stringify(table.read()).match(/(?<="right":)41\d\d/g) ?? [];
  encryption.protect(first, tunnel);
  assert.deepEqual(new Set(protectedVnis()), new Set(['4148', '4149']));
  encryption.retain([first.id]);
  assert.deepEqual(new Set(protectedVnis()), new Set(['4148']));
});

test('new keys are taken even if the disk is full', (t) => {
  const directory = stateDirectory(t);
  using host = NetworkNamespace.temporary();
  using tables = new TableWatch(silentLogger());
  using encryption = new Encryption(host, new OverlayState(directory, silentLogger()), tables, silentLogger());
  // Nothing can be written to the file now.
  mkdirSync(join(directory, 'encryption', 'current.json.new'));
  encryption.setKeys(keys);
  encryption.requireKeys(network);
});

test('the associations of a dockerd stay on a host where Skein has no encrypted network', (t) => {
  using host = NetworkNamespace.temporary();
  using xfrm = Xfrm.open(host);
  const { policies } = associationsWith({ vtep: '192.0.2.5', dataPathPort: 4789 }, ['192.0.2.6'], keys);
  for (const policy of policies) xfrm.replacePolicy(policy);
  using tables = new TableWatch(silentLogger());
  using encryption = new Encryption(host, new OverlayState(stateDirectory(t), silentLogger()), tables, silentLogger());
  encryption.retain([]);
  assert.equal(xfrm.listPolicies().length, 1);
});
