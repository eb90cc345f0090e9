import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestNamespaces } from '../../../../netlink/src/testing.ts';
import { SkeinError, silentLogger } from '../../base/index.ts';
import { Reservations } from '../balancer/index.ts';
import { HostPorts, ipv4OnlyPorts, type PortRequest, type PortUser, requestedPorts } from './host-ports.ts';

test('port bindings may have addresses and ranges; publish-all adds the exposed ports', () => {
  const bindings = {
    '80/tcp': [
      { HostIp: '', HostPort: '8080' },
      { HostIp: '127.0.0.1', HostPort: '' },
    ],
    '53/udp': [{ HostIp: '', HostPort: '5300-5310' }],
    '81/tcp': [
      { HostIp: '::', HostPort: '8081' },
      { HostIp: '', HostPort: '8081' },
      { HostIp: 'fd00:0::1', HostPort: '8082' },
    ],
    '7/sctp': null,
  };
  const request = (protocol: string, containerPort: number, hostAddress: string, first: number, last = first) => ({
    protocol,
    containerPort,
    hostAddress,
    firstHostPort: first,
    lastHostPort: last,
  });
  assert.deepEqual(requestedPorts(bindings, ['80/tcp', '443/tcp'], true), [
    request('tcp', 80, '0.0.0.0', 8080),
    request('tcp', 80, '127.0.0.1', 0),
    request('udp', 53, '0.0.0.0', 5300, 5310),
    request('tcp', 81, '0.0.0.0', 8081),
    request('tcp', 81, 'fd00::1', 8082),
    request('tcp', 443, '0.0.0.0', 0),
  ]);
});

test('of the stored ports at 0.0.0.0, only those whose binding names it are limited to IPv4', () => {
  const bindings = [
    ['', ''],
    ['0.0.0.0', ''],
    ['0.0.0.0', '8080-8090'],
    ['0.0.0.0', '81'],
    ['::', '81'],
  ].map(([HostIp = '', HostPort = '']) => ({ HostIp, HostPort }));
  const stored = [40000, 40001, 8081, 81].map(
    (hostPort) => ({ protocol: 'tcp', containerPort: 80, hostAddress: '0.0.0.0', hostPort }) as const,
  );
  const limited = ipv4OnlyPorts(stored, requestedPorts({ '80/tcp': bindings }, [], false));
  assert.deepEqual([...limited], stored.slice(1, 3));
});

test('invalid ports are rejected with a clear message', () => {
  const binding = (HostPort: string, HostIp = '') => ({ '80/tcp': [{ HostIp, HostPort }] });
  assert.throws(() => requestedPorts(binding('70000'), [], false), /invalid port specification: "70000"/);
  assert.throws(() => requestedPorts(binding('x'), [], false), SkeinError);
  assert.throws(() => requestedPorts({ '80/icmp': [] }, [], false), /Invalid protocol: icmp/);
  assert.throws(() => requestedPorts(binding('80', 'here'), [], false), /invalid IP address: here/);
});

test('a port is reserved until it is released; a range gives the first free port; errors name the holder', async () => {
  using namespaces = new TestNamespaces('ports');
  const [host] = namespaces.pair('left', 'right');
  using reservations = new Reservations(host, { logger: silentLogger() });
  const ports = new HostPorts(reservations);
  const user = (name: string): PortUser => ({ containerId: name, name, kind: 'container' });
  const request: PortRequest = {
    protocol: 'tcp',
    containerPort: 80,
    hostAddress: '0.0.0.0',
    firstHostPort: 8080,
    lastHostPort: 8081,
  };
  const first = await ports.hold(request, user('one'));
  const second = await ports.hold(request, user('two'));
  assert.deepEqual([first.hostPort, second.hostPort], [8080, 8081]);
  await assert.rejects(
    ports.hold(request, user('three')),
    /Bind for 0\.0\.0\.0:8081 failed: port is already allocated: it is held by container two/,
  );
  await assert.rejects(
    ports.hold({ ...request, containerPort: 81, lastHostPort: 8080 }, user('one')),
    /Bind for 0\.0\.0\.0:8080 failed: port is already allocated: it is held by container one/,
    'two ports of a container cannot share a port of the host',
  );
  const local = { ...request, hostAddress: '127.0.0.1', lastHostPort: 8080 };
  await assert.rejects(ports.hold(local, user('three')), /it is held by container one/, 'one address of all');
  ports.release(first);
  assert.equal((await ports.hold(local, user('three'))).hostPort, 8080);
  const other = { ...local, hostAddress: '10.99.0.1' };
  assert.equal(
    (await ports.hold(other, user('four'))).hostAddress,
    '10.99.0.1',
    'the same port is free at another address',
  );
  await assert.rejects(
    ports.hold({ ...local, hostAddress: '10.55.0.1' }, user('five')),
    /the host has no such address/,
  );
});
