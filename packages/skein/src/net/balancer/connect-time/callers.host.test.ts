/** Servers see some clients under their virtual IP. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connectTcpIn, RouteSocket } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { greeting, TestCgroup, TestSegment } from '../testing.ts';
import { openConnectTime } from './index.ts';

const skip = TestCgroup.root === undefined && 'this host has no cgroups of version 2';
const port = 8000;

const families = [
  { name: 'IPv4', listens: '0.0.0.0', subnet: '10.88.0.' },
  { name: 'IPv6', listens: '::', subnet: 'fd88::' },
];

for (const { name, listens, subnet } of families)
  test(`${name}: a server sees a caller under its virtual IP, also while no daemon runs`, { skip }, async () => {
    await using segment = new TestSegment(`callers-${name.toLowerCase()}`);
    segment.enterCgroup();
    for (const [host, last] of Object.entries({ app: 5, proxy: 11, other: 12 })) {
      using route = RouteSocket.open(segment.add(host, `10.88.0.${last}`));
      const index = route.links.get('eth0')?.index ?? 0;
      route.addresses.add({ index, address: `fd88::${last}`, prefixLength: 64, skipDuplicateDetection: true });
    }
    await using _app = await segment.serveAt('app', listens, port);
    await using _proxy = await segment.serveAt('proxy', listens, port);
    const [virtualIp, app, proxy, other] = [`${subnet}2`, `${subnet}5`, `${subnet}11`, `${subnet}12`];
    const ask = (from: string) => greeting(segment.get(from), app, port);
    const open = () => openConnectTime({ mode: 'auto', cgroup: segment.cgroup?.path }, silentLogger());
    const [namespace, services] = [segment.get('app'), new Map([[virtualIp, [proxy]]])];
    const callers = new Map([[proxy, virtualIp]]);
    {
      using first = open();
      assert.ok(first.apply(namespace, services, 0, callers));
    }
    assert.equal(await ask('proxy'), `app ${virtualIp}`);
    assert.equal(await ask('other'), `app ${other}`);
    for (const address of [proxy, virtualIp]) {
      const connection = await connectTcpIn(namespace, { address, port });
      const { remoteAddress } = connection;
      connection.destroy();
      assert.equal(remoteAddress, address, 'a client sees the address that it has named');
    }

    using next = open();
    assert.deepEqual(next.callers(namespace), callers);
    assert.ok(next.apply(namespace, services, 0, new Map([[other, virtualIp]])));
    assert.equal(await ask('proxy'), `app ${proxy}`);
    assert.equal(await ask('other'), `app ${virtualIp}`);
    next.forget(namespace);
    assert.equal(await ask('other'), `app ${other}`);
  });
