import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { flagTable, parseLine } from '../../command/flags.ts';
import { createBody, createFlags, parseDevice, portBindings } from './run-flags.ts';

const body = (...words: string[]) => {
  const { flags, args } = parseLine(words, flagTable(createFlags), false);
  const [image = '', ...command] = args;
  const context = { environment: { OWN: 'mine' } } as unknown as Parameters<typeof createBody>[0];
  return createBody(context, flags, image, command) as Record<string, never> & { HostConfig: Record<string, unknown> };
};

test('publishes ports with addresses, ranges and protocols', () => {
  assert.deepEqual(portBindings(['8080:80', '127.0.0.1:9000-9001:90-91/udp', '443', '[::1]:7:7', '5000-5010:50']), {
    '80/tcp': [{ HostIp: '', HostPort: '8080' }],
    '90/udp': [{ HostIp: '127.0.0.1', HostPort: '9000' }],
    '91/udp': [{ HostIp: '127.0.0.1', HostPort: '9001' }],
    '443/tcp': [{ HostIp: '', HostPort: '' }],
    '7/tcp': [{ HostIp: '::1', HostPort: '7' }],
    '50/tcp': [{ HostIp: '', HostPort: '5000-5010' }],
  });
  for (const wrong of ['x', '1:x', '2-1:3', '8000-8001:80-82', '99999']) {
    assert.throws(() => portBindings([wrong]), { name: 'CommandError' }, wrong);
  }
});

test('formats any set of port pairs without loss', async () => {
  const port = fc.integer({ min: 1, max: 65_535 });
  await fc.assert(
    fc.property(port, port, fc.constantFrom('tcp', 'udp', 'sctp'), (host, container, protocol) => {
      const bindings = portBindings([`${host}:${container}/${protocol}`]);
      assert.deepEqual(bindings, { [`${container}/${protocol}`]: [{ HostIp: '', HostPort: String(host) }] });
    }),
  );
});

test('converts flags to the request body; arguments after the image are the command', () => {
  const made = body('-it', '-e', 'A=b', '-e', 'OWN', '-v', '/anon', '-v', 'named:/n:ro', 'ubuntu', 'sh', '-c', 'x');
  assert.deepEqual(made.Cmd, ['sh', '-c', 'x']);
  assert.deepEqual(made.Env, ['A=b', 'OWN=mine']);
  assert.deepEqual([made.Tty, made.OpenStdin, made.StdinOnce], [true, true, true]);
  assert.deepEqual([made.Volumes, made.HostConfig.Binds], [{ '/anon': {} }, ['named:/n:ro']]);
});

test('limits of devices, and volumes of other containers', () => {
  const limits = ['--device-read-bps', '/dev/sda:1mb', '--device-write-iops', '/dev/sda:20', '--blkio-weight-device'];
  const { HostConfig } = body(...limits, '/dev/sda:200', '--volumes-from', 'other:ro', 'ubuntu');
  assert.deepEqual(HostConfig.BlkioDeviceReadBps, [{ Path: '/dev/sda', Rate: 1_048_576 }]);
  assert.deepEqual(HostConfig.BlkioDeviceWriteIOps, [{ Path: '/dev/sda', Rate: 20 }]);
  assert.deepEqual(HostConfig.BlkioWeightDevice, [{ Path: '/dev/sda', Weight: 200 }]);
  assert.deepEqual(HostConfig.VolumesFrom, ['other:ro']);
  assert.throws(() => body('--device-read-iops', 'sda:1', 'ubuntu'), /bad format for path: sda:1/);
  assert.throws(() => body('--device-read-iops', '/dev/sda:x', 'ubuntu'), /invalid rate for device/);
});

test('applies --ip and aliases to the first network; the long syntax has its own', () => {
  const made = body('--network', 'name=one,alias=x,ip=10.0.0.5', '--network', 'two', '--network-alias', 'y', 'ubuntu');
  assert.equal(made.HostConfig.NetworkMode, 'one');
  assert.deepEqual(made.NetworkingConfig, {
    EndpointsConfig: {
      one: { IPAMConfig: { IPv4Address: '10.0.0.5' }, Aliases: ['x', 'y'], MacAddress: '' },
      two: { Aliases: [], MacAddress: '' },
    },
  });
  const driver = 'driver-opt=com.docker.network.endpoint.ifname=lan0';
  const way = body('--network', `name=one,gw-priority=5,${driver}`, 'ubuntu').NetworkingConfig;
  const DriverOpts = { 'com.docker.network.endpoint.ifname': 'lan0' };
  assert.deepEqual(way, { EndpointsConfig: { one: { Aliases: [], MacAddress: '', GwPriority: 5, DriverOpts } } });
  const both = body('--network', 'one', '--ip6', 'fd00::5', '--network', 'name=two,ip6=fd00:2::5', 'ubuntu');
  assert.deepEqual(both.NetworkingConfig, {
    EndpointsConfig: {
      one: { IPAMConfig: { IPv6Address: 'fd00::5' }, Aliases: [], MacAddress: '' },
      two: { IPAMConfig: { IPv6Address: 'fd00:2::5' }, Aliases: [], MacAddress: '' },
    },
  });
});

test('parses devices with a path in the container and permissions', () => {
  const read = (text: string) => Object.values(parseDevice(text));
  assert.deepEqual(read('/dev/a'), ['/dev/a', '/dev/a', 'rwm']);
  assert.deepEqual(read('/dev/a:r'), ['/dev/a', '/dev/a', 'r']);
  assert.deepEqual(read('/dev/a:/dev/b:rw'), ['/dev/a', '/dev/b', 'rw']);
  assert.throws(() => parseDevice('/dev/a:/dev/b:x'), { message: 'bad mode specified: x' });
  assert.throws(() => parseDevice('/dev/a:b'), { message: 'b is not an absolute path' });
});

test("an empty --health-cmd keeps the image's check, and --add-host takes an IPv6 address in brackets", () => {
  const { Healthcheck, HostConfig } = body('--health-cmd=', '--add-host=six=[::1]', 'image');
  assert.doesNotMatch(JSON.stringify(Healthcheck), /Test/);
  assert.deepEqual(HostConfig.ExtraHosts, ['six:::1']);
});
