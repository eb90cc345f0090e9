/** The fast path beside an administrator's IPsec policies, which iproute2 writes. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { NetworkNamespace, PacketSocket, readXfrmStatistics, Xfrm } from '@skein/netlink';
import { eventually } from '../../../base/testing.ts';
import { reaches } from '../../links/testing.ts';
import { associationsWith } from '../encryption/associations.ts';
import { missingModule } from '../encryption/support.ts';
import { steadyFlow, type TestHost, TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import { HostPolicies } from './host-policies.ts';

const network = testNetwork(70);
const [here, there] = ['192.0.2.5', '192.0.2.6'];
const [outward, inward] = [`src ${here} dst ${there}`, `src ${there} dst ${here}`];
const esp = 'tmpl proto esp mode transport';
const anywhere = 'src 0.0.0.0/0 dst 0.0.0.0/0';
/** No periodic comparison helps: the daemon must notice changes by itself. */
const neverMs = 3_600_000;
const missing = missingModule(NetworkNamespace.current(), 'ipv4');
const skip = missing !== undefined && `the kernel lacks the module ${missing}`;

function xfrm(namespace: NetworkNamespace, command: string): void {
  namespace.run(() => execFileSync('ip', ['xfrm', ...command.split(' ')]));
}

/** Adds a host with a container at 10.77.70.3, .4, … */
async function addHost(underlay: TestUnderlay) {
  const host = await underlay.addHost();
  const number = underlay.hosts.length + 2;
  const { networkNamespace, containerId } = await host.driver.attach(testContainer(`a${number}`, number, [network]));
  return Object.assign(host, { container: networkNamespace, containerId, address: `10.77.70.${number}` });
}

const untilFastTo = (host: TestHost, ...vteps: string[]) =>
  eventually(
    () => `the fast path leads to [${vteps}]; its status is ${host.driver.fastPath}`,
    () => host.driver.inspect()[0]?.fastPathHosts?.toSorted().join() === vteps.join(),
  );

const hasPlaintext = (wire: PacketSocket): boolean =>
  wire.drain(100_000).some(({ data }) => Buffer.from(data).includes('knock'));

test('only policies that can select the packets of a tunnel take it off the fast path', () => {
  const cases: readonly (readonly [applies: boolean, command: string, port?: number])[] = [
    [true, `add ${outward} proto udp dport 4789 dir out ${esp}`],
    [true, `add ${inward} proto udp dport 4789 dir in ${esp}`],
    [true, `add ${outward} dir out ${esp} level use`],
    [true, `add src 192.0.2.0/24 dst 192.0.0.0/16 dir in action block`],
    [true, `add ${anywhere} dir out mark 7 ${esp}`],
    [true, `add ${anywhere} proto udp sport 50000 dir out ${esp}`],
    [true, `add ${anywhere} proto udp dport 7777 dir out ${esp}`, 7777],
    [true, 'setdefault in block'],
    [true, 'setdefault out block'],
    [false, 'setdefault fwd block'],
    [false, `add ${anywhere} proto udp dport 4789 dir out ${esp}`, 7777],
    [false, `add ${anywhere} proto udp sport 1701 dir out ${esp}`],
    [false, `add ${anywhere} proto tcp dir out ${esp}`],
    [false, `add ${anywhere} dir fwd ${esp}`],
    [false, `add ${anywhere} dir out if_id 3 ${esp}`],
    [false, `add ${anywhere} dir out action allow`],
    [false, `add ${inward} dir out ${esp}`],
    [false, `add src ${here} dst 192.0.2.7 dir out ${esp}`],
    [false, `add src ::/0 dst ::/0 dir out ${esp}`],
  ];
  for (const [applies, command, dataPathPort = 4789] of cases) {
    using host = NetworkNamespace.temporary();
    xfrm(host, `policy ${command}`);
    using policies = new HostPolicies(host, () => undefined);
    policies.follow();
    const obstacle = policies.obstacle({ vtep: here, dataPathPort }, there);
    assert.match(obstacle ?? 'none', applies ? /IPsec policy (applies|blocks)/ : /^none$/, `${command}: ${obstacle}`);
  }
});

test('policies that come and go hold in both directions, and other hosts keep the fast path', async () => {
  await using underlay = new TestUnderlay('policies', 1500, 'auto', neverMs);
  const [left, right, third] = [await addHost(underlay), await addHost(underlay), await addHost(underlay)];
  using own = Xfrm.open(left.namespace);
  const keys = [1n, 2n, 3n].map((lamportTime) => ({ key: Buffer.alloc(16), lamportTime }));
  const encrypted = associationsWith({ vtep: here, dataPathPort: 4789 }, [there, third.vtep], keys);
  for (const policy of encrypted.policies) own.replacePolicy(policy);
  await untilFastTo(left, there, third.vtep);
  await using unaffected = await steadyFlow(left.container, third.container, third.address);

  for (const [selector, action, counter] of [
    [`${outward} proto udp dport 4789 dir out`, esp, 'XfrmOutNoStates'],
    [`${outward} dir out`, 'action block', 'XfrmOutPolBlock'],
    [`${inward} proto udp dport 4789 dir in`, esp, 'XfrmInTmplMismatch'],
    [`${inward} dir in`, 'action block', 'XfrmInPolBlock'],
  ] as const) {
    xfrm(left.namespace, `policy add ${selector} ${action}`);
    await untilFastTo(left, third.vtep);
    assert.match(left.driver.fastPath, /^\w+, off to 192\.0\.2\.6 \(an IPsec policy applies to UDP 4789\)$/);
    using wire = PacketSocket.open(right.namespace, 'eth0');
    let isAnswered = false;
    await eventually(`the kernel counts ${counter}`, async () => {
      isAnswered ||= await reaches(left.container, right.container, right.address, 200);
      return (readXfrmStatistics(left.namespace)[counter] ?? 0) > 0;
    });
    assert.deepEqual([isAnswered, hasPlaintext(wire)], [false, selector.endsWith(' in')], selector);

    xfrm(left.namespace, `policy delete ${selector}`);
    await untilFastTo(left, there, third.vtep);
    assert.ok(await reaches(left.container, right.container, right.address));
  }
  assert.deepEqual(await unaffected.missing(), []);

  await left.driver[Symbol.asyncDispose]();
  xfrm(left.namespace, `policy add ${outward} dir out action block`);
  left.driver = underlay.driverFor(left);
  await left.driver.adopt(new Set([left.containerId]));
  await eventually(
    'the next daemon follows the policy before it joins the swarm',
    async () => !(await reaches(left.container, right.container, right.address, 500)),
  );
});

test('the kernel carries all tunnels while the policies cannot be read', async (context) => {
  await using underlay = new TestUnderlay('unreadable', 1500, 'auto');
  const [left, right] = [await addHost(underlay), await addHost(underlay)];
  await untilFastTo(left, there);
  const fault = context.mock.method(Xfrm.prototype, 'listSelections', () => {
    throw new Error('out of memory');
  });
  xfrm(left.namespace, `policy add ${anywhere} proto tcp dir out action block`);
  await untilFastTo(left);
  assert.match(left.driver.fastPath, /cannot read the IPsec policies: out of memory/);
  assert.ok(await reaches(left.container, right.container, right.address));
  fault.mock.restore();
  await untilFastTo(left, there);
});

test("the hosts' own IPsec encrypts the packets of a plain network", { skip }, async () => {
  await using underlay = new TestUnderlay('host-esp', 1500, 'auto', neverMs);
  const [left, right] = [await addHost(underlay), await addHost(underlay)];
  const isReadable = async (): Promise<boolean> => {
    using wire = PacketSocket.open(right.namespace, 'eth0');
    assert.ok(await reaches(left.container, right.container, right.address, 60_000));
    return hasPlaintext(wire);
  };
  await untilFastTo(left, there);
  assert.equal(await isReadable(), true);
  for (const host of [left, right]) {
    for (const way of [outward, inward]) {
      const direction = way.startsWith(`src ${host.vtep}`) ? 'out' : 'in';
      xfrm(host.namespace, `state add ${way} proto esp spi 4096 aead rfc4106(gcm(aes)) 0x${'5a'.repeat(20)} 128`);
      xfrm(host.namespace, `policy add ${way} proto udp dport 4789 dir ${direction} ${esp}`);
    }
    await untilFastTo(host);
  }
  assert.equal(await isReadable(), false);
});
