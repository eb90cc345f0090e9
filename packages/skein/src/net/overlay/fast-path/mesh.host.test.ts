import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { connectTcpIn, decodeFrame, NetworkNamespace, PacketSocket, RouteSocket } from '@skein/netlink';
import { eventually } from '../../../base/testing.ts';
import { ingressSandboxId, networkNamespaceName } from '../../links/index.ts';
import { reaches } from '../../links/testing.ts';
import { TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import { openPortMaps } from './inspect.ts';
import { indexKey } from './records.ts';
import { echoes } from './testing.ts';

const client = '198.51.100.7';
/** Other kernels leave the unpacking to the VXLAN device. */
const endsTunnels = readFileSync('/sys/kernel/btf/vmlinux').includes('BPF_F_ADJ_ROOM_DECAP_L4_UDP');
const [syn, ack] = [2, 16];
const ip = (namespace: string, words: string) =>
  execFileSync('nsenter', [`--net=${namespace}`, 'ip', ...words.split(' ')]);

/** @returns the kinds of frames that the bridge sends to a link, and of those that come from it. */
async function framesAt(overlay: NetworkNamespace, link: string, action: () => Promise<boolean>): Promise<string> {
  using socket = PacketSocket.open(overlay, link);
  assert.ok(await action(), 'all data returned');
  const kinds = socket.drain(100_000).flatMap(({ data, direction }) =>
    decodeFrame(data).flatMap((layer) => {
      if (layer.type === 'tcp') return `${direction} ${(layer.flags & (syn | ack)) === syn ? 'SYN' : 'segments'}`;
      return layer.type === 'udp' ? `${direction} datagrams` : [];
    }),
  );
  return [...new Set(kinds)].sort().join(', ');
}

for (const mode of ['auto', 'clsact'] as const)
  test(`on the ingress network, segments skip the bridge after the first SYN, while a daemon runs (${mode})`, async () => {
    await using underlay = new TestUnderlay(`mesh-${mode}`, 1500, mode);
    const [left, right] = [await underlay.addHost(), await underlay.addHost()];
    const network = testNetwork(62, { ingress: true });
    const spec = { ...testContainer('ee', 2, [network]), containerId: ingressSandboxId };
    const entrance = (await left.driver.attach(spec)).networkNamespace;
    const near = (await left.driver.attach(testContainer('aa', 3, [network]))).networkNamespace;
    const far = (await right.driver.attach(testContainer('bb', 4, [network]))).networkNamespace;
    ip(entrance, `address add ${client} dev lo`);
    for (const task of [near, far]) ip(task, `route add ${client} via 10.77.62.2`);
    const open = ({ namespaceDirectory }: { namespaceDirectory: string }) =>
      NetworkNamespace.open(`${namespaceDirectory}/${networkNamespaceName(network.id)}`);
    using here = open(left);
    using there = open(right);
    using route = RouteSocket.open(here);
    const [entrancePort, nearPort] = route.links
      .list()
      .filter(({ kind, master }) => kind === 'veth' && master)
      .sort((left, right) => left.index - right.index);
    assert.ok(entrancePort && nearPort);
    const toFar = () => echoes(entrance, far, '10.77.62.4', 20_000, client);
    const toNear = () => echoes(entrance, near, '10.77.62.3', 20_000, client);
    assert.ok(await reaches(entrance, far, '10.77.62.4'));

    const [sending, receiving] = ['in segments, out SYN', 'in SYN, in segments'];
    const slow = `${sending}, out segments`;
    for (const [overlay, link, action, frames] of [
      [here, 'vxlan0', toFar, endsTunnels ? 'out SYN' : sending],
      [there, 'vxlan0', toFar, endsTunnels ? 'in SYN' : receiving],
      [here, entrancePort.name, toNear, receiving],
      [here, nearPort.name, toNear, sending],
    ] as const) {
      await eventually(`only the first SYN passes the bridge at ${link}`, async () => {
        assert.equal(await framesAt(overlay, link, action), frames);
        return true;
      });
    }
    assert.ok(await echoes(entrance, far, '10.77.62.4', 4_000_000, client));
    const datagrams = await framesAt(here, 'vxlan0', () => reaches(entrance, far, '10.77.62.4'));
    assert.match(datagrams, /in datagrams.*out datagrams/);

    // A killed daemon cannot end the lease.
    using maps = openPortMaps(here, entrancePort.index);
    const sandbox = maps?.maps.get('sandbox') ?? assert.fail('the port has no maps');
    const value = Buffer.from(sandbox.get(indexKey(0)) ?? []);
    const until = value.readBigUInt64LE(8);
    assert.ok(until > 1n && until <= process.hrtime.bigint() + 15_000_000_000n, `the lease ends at ${until}`);

    await left.driver[Symbol.asyncDispose]();
    // The underlay needs a driver to remove the containers, also after a failure.
    await using afterwards = new AsyncDisposableStack();
    afterwards.defer(async () => {
      left.driver = underlay.driverFor(left);
      await left.driver.adopt(new Set([ingressSandboxId, 'aa'.padEnd(64, '0')]));
    });
    assert.equal(await framesAt(here, 'vxlan0', toFar), slow);
    // Without a daemon, the kernel ends the lease on its own.
    for (const [remainingNs, frames] of [
      [600_000_000_000n, sending],
      [-1_000_000_000n, slow],
    ] as const) {
      value.writeBigUInt64LE(process.hrtime.bigint() + remainingNs, 8);
      sandbox.set(indexKey(0), value);
      assert.equal(await framesAt(here, 'vxlan0', toFar), frames);
    }
  });

test('with the flow cache, the SYN of an entrance skips the bridge too, and that of a task ends there', async () => {
  await using underlay = new TestUnderlay('mesh-syn', 1500, 'auto');
  const network = testNetwork(63, { ingress: true });
  const addHost = async (cachesFlows: boolean, container: ReturnType<typeof testContainer>) => {
    underlay.cachesFlows = cachesFlows;
    const { driver, namespaceDirectory, vtep } = await underlay.addHost();
    const { networkNamespace: inside } = await driver.attach(container);
    return { driver, vtep, inside, overlay: `${namespaceDirectory}/${networkNamespaceName(network.id)}` };
  };
  const entrance = (number: number) => ({ ...testContainer('ee', number, [network]), containerId: ingressSandboxId });
  const cached = await addHost(true, entrance(2));
  const uncached = await addHost(false, entrance(3));
  const task = await addHost(true, testContainer('aa', 4, [network]));

  const taken = endsTunnels ? [] : ['in SYN'];
  for (const [from, to, address, sent, received] of [
    [cached, task, '10.77.63.4', [], taken],
    [cached, uncached, '10.77.63.3', [], ['in SYN']],
    [uncached, task, '10.77.63.4', ['out SYN'], undefined],
  ] as const) {
    const synsAt = async (path: string) => {
      using overlay = NetworkNamespace.open(path);
      const frames = await framesAt(overlay, 'vxlan0', () => echoes(from.inside, to.inside, address, 100));
      return frames.split(', ').filter((kind) => kind.endsWith('SYN'));
    };
    await eventually(`${from.vtep} connects to ${to.vtep}`, async () => {
      assert.deepEqual(await synsAt(from.overlay), sent);
      if (received) assert.deepEqual(await synsAt(to.overlay), received);
      return true;
    });
  }
  using inside = NetworkNamespace.open(task.inside);
  await assert.rejects(connectTcpIn(inside, { address: '10.77.63.2', port: 80, timeoutMs: 300 }), /ETIMEDOUT/);
  // The doctor warns about rules for the tunnels' port only if connections pass none.
  assert.deepEqual(cached.driver.inspect()[0]?.fastPathHosts?.toSorted(), [uncached.vtep, task.vtep]);
  assert.deepEqual(uncached.driver.inspect()[0]?.fastPathHosts, []);
});
