import assert from 'node:assert/strict';
import type { Socket } from 'node:dgram';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectTcpIn, NetworkNamespace, Nftables, tcpServerIn, udpSocketIn } from '@skein/netlink';
import { ingressSandboxId, networkNamespaceName, plainAddress } from '../../links/index.ts';
import { reaches, show } from '../../links/testing.ts';
import { fingerprint } from '../../nftables/fingerprint.ts';
import { type TestHost, TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import { ingressTable } from './table.ts';

const ipv6 = { subnet: 'fd00:77::/64', gateway: 'fd00:77::1' };
const subnets = [{ subnet: '10.77.9.0/24', gateway: '10.77.9.1', vni: 4105, ipv6 }];
const ingress = testNetwork(9, { ingress: true, subnets });

async function attach({ driver }: TestHost, name: string, number: number) {
  const [address, ipv6Address] = [`10.77.9.${number}`, `fd00:77::${number}`];
  const endpoints = [{ network: ingress, address: `${address}/24`, ipv6Address: `${ipv6Address}/64`, aliases: [] }];
  const id = name === 'entrance' && { containerId: ingressSandboxId };
  const container = await driver.attach({ ...testContainer(name, number, [], true), ...id, endpoints });
  return { ...container, path: container.networkNamespace, address, addresses: [address, ipv6Address] };
}
type Party = Awaited<ReturnType<typeof attach>>;

async function connects(from: Party, to: Party, address: string, timeoutMs: number): Promise<boolean> {
  using source = NetworkNamespace.open(from.path);
  using target = NetworkNamespace.open(to.path);
  await using _server = await tcpServerIn(target, { address, port: 80 }, (socket) => socket.destroy());
  try {
    (await connectTcpIn(source, { address, port: 80, timeoutMs })).destroy();
    return true;
  } catch (error) {
    assert.match(String(error), /ETIMEDOUT|timed out/);
    return false;
  }
}

for (const fastPath of ['auto', 'off'] as const)
  test(`tasks only answer on the ingress network (fast path: ${fastPath})`, async () => {
    await using underlay = new TestUnderlay(`ingress-${fastPath}`, 1500, fastPath);
    const [here, there] = [await underlay.addHost(), await underlay.addHost()];
    const [entrance, near, task] = [
      await attach(here, 'entrance', 2),
      await attach(here, 'aa', 3),
      await attach(here, 'bb', 4),
    ];
    const [farEntrance, far] = [await attach(there, 'entrance', 5), await attach(there, 'cc', 6)];
    for (const from of [entrance, farEntrance])
      for (const address of task.addresses) {
        assert.ok(await reaches(from.path, task.path, address, undefined, 53), `UDP to ${address}`);
        assert.ok(await connects(from, task, address, 10_000), `TCP to ${address}`);
      }
    const attempts = [near, far, entrance, farEntrance].flatMap((to) =>
      to.addresses.map(async (address) => {
        using source = NetworkNamespace.open(task.path);
        using target = NetworkNamespace.open(to.path);
        await using server = await udpSocketIn(target, { address, port: 53 });
        await using client = await udpSocketIn(source, { address: address.includes(':') ? '::' : '0.0.0.0', port: 0 });
        const got = once(server, 'message').then(() => true);
        client.send('knock', 53, address);
        const results = [await connects(task, to, address, 300), await Promise.race([got, false])];
        return results.includes(true) ? [address] : [];
      }),
    );
    assert.deepEqual((await Promise.all(attempts)).flat(), []);
    assert.match(show(task.path, 'busybox', 'ping', '-c1', '-W1', near.address), / 0 packets received/);
  });

test('an answer may be large, and may come after a restart of the daemon', async () => {
  await using underlay = new TestUnderlay('ingress-answers');
  const host = await underlay.addHost();
  const [entrance, task, other] = [
    await attach(host, 'entrance', 2),
    await attach(host, 'aa', 3),
    await attach(host, 'bb', 4),
  ];
  using outside = NetworkNamespace.open(entrance.path);
  using inside = NetworkNamespace.open(task.path);
  await using sockets = new AsyncDisposableStack();
  const next = (socket: Socket) => once(socket, 'message', { signal: AbortSignal.timeout(5000) });
  const flows = [];
  for (const [index, address] of task.addresses.entries()) {
    const server = sockets.use(await udpSocketIn(inside, { address, port: 53 }));
    const client = sockets.use(await udpSocketIn(outside, { address: entrance.addresses[index] ?? '', port: 0 }));
    client.send(Buffer.alloc(4000), 53, address);
    await next(server);
    flows.push({ server, client });
  }
  await host.driver[Symbol.asyncDispose]();
  host.driver = underlay.driverFor(host);
  await host.driver.adopt(new Set([entrance, task, other].map(({ containerId }) => containerId)));
  await underlay.join(host);
  await host.driver.detach(other.containerId);
  using overlay = NetworkNamespace.open(join(host.namespaceDirectory, networkNamespaceName(ingress.id)));
  using nft = Nftables.open(overlay);
  const listed = nft.list(ingressTable.table);
  const ports = listed.flatMap((each) => ('set' in each && each.set.name === 'tasks' ? (each.set.elem ?? []) : []));
  assert.equal(ports.length, 1);
  assert.equal(fingerprint(listed), fingerprint(ingressTable.objects(ports.map(String))));
  for (const { server, client } of flows) {
    server.send(Buffer.alloc(4000), client.address().port, client.address().address);
    assert.equal((await next(client))[0].length, 4000);
  }
});

test("a task cannot claim another one's address, on the ingress network or on docker_gwbridge", async () => {
  await using underlay = new TestUnderlay('ingress-claims');
  const host = await underlay.addHost();
  const [entrance, task, thief] = [
    await attach(host, 'entrance', 2),
    await attach(host, 'aa', 3),
    await attach(host, 'bb', 4),
  ];
  const gatewayAddress = plainAddress(task.gateway?.address ?? '');
  for (const [client, link, address, asker, mac] of [
    [entrance.path, 'eth0', task.address, entrance.address, task.endpoints[0]?.mac],
    [host.namespace.path, 'eth1', gatewayAddress, host.driver.gatewayNetwork()?.gateway ?? '', task.gateway?.mac],
  ] as const) {
    const claim = (...commands: string[]) => show(thief.path, 'sh', '-ec', `${commands.join(';')}; echo done`);
    const ask = `busybox arping -c1 -w1 -I ${link} -s ${address} ${asker} >/dev/null || :`;
    assert.ok(await reaches(client, task.path, address));
    // The kernel ignores a change of an entry within a second of its last one.
    await sleep(1100);
    assert.equal(claim(`ip address add ${address}/32 dev ${link}`, ask), 'done\n');
    assert.ok(await reaches(client, task.path, address, 1000), `after ARP for ${address}`);
    assert.equal(claim(`ip link set ${link} address ${mac}`, ask), 'done\n');
    assert.ok(await reaches(client, task.path, address, 1000), `after frames from ${mac}`);
  }
});
