import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeBody } from '../schema.ts';
import { containerCreateBody } from './container-body.ts';
import { standaloneCreate } from './container-create.ts';

const convert = (body: Record<string, unknown>, apiVersion = 51) =>
  standaloneCreate(
    'name',
    decodeBody(containerCreateBody, { Image: 'ubuntu', ...body }, 'ContainerCreate'),
    apiVersion,
  );

test('mounts stay with the option they came by, without unset fields, and published ports are exposed', () => {
  const { hostConfig, config } = convert({
    HostConfig: {
      Binds: ['/src:/a:ro', 'named:/b'],
      Tmpfs: { '/t': 'size=64m,mode=1770' },
      VolumesFrom: ['other:ro'],
      Mounts: [
        {
          Type: 'volume',
          Source: 'v',
          Target: '/v',
          ReadOnly: true,
          BindOptions: null,
          VolumeOptions: { NoCopy: true },
        },
        { Type: 'bind', Source: '/s', Target: '/s', ReadOnly: false, BindOptions: { Propagation: '' } },
      ],
      PortBindings: { '80/tcp': [{ HostIp: '', HostPort: '8080' }] },
    },
  });
  assert.deepEqual(hostConfig.Mounts, [
    { Type: 'volume', Target: '/v', Source: 'v', ReadOnly: true, VolumeOptions: { NoCopy: true } },
    { Type: 'bind', Target: '/s', Source: '/s' },
  ]);
  assert.deepEqual(
    [hostConfig.Binds, hostConfig.Tmpfs, hostConfig.VolumesFrom],
    [['/src:/a:ro', 'named:/b'], { '/t': 'size=64m,mode=1770' }, ['other:ro']],
  );
  assert.deepEqual(config.ExposedPorts, { '80/tcp': {} });
});

test('null counts as missing, as in Go, and the settings of the network are found', () => {
  const { networks, config } = convert({
    Cmd: 'true',
    Entrypoint: null,
    Env: null,
    MacAddress: '02:42:00:00:00:01',
    HostConfig: { NetworkMode: 'shared', Binds: null },
    NetworkingConfig: {
      EndpointsConfig: { shared: { IPAMConfig: { IPv4Address: '10.7.0.9' }, Aliases: ['tool'] } },
    },
  });
  assert.deepEqual(networks.get('shared'), {
    aliases: ['tool'],
    ipv4Address: '10.7.0.9',
    ipv6Address: '',
    mac: '02:42:00:00:00:01',
  });
  assert.deepEqual([config.Cmd, config.Entrypoint, config.Env], [['true'], null, []]);
});

test('unsupported and invalid options are rejected with an explanation', () => {
  for (const host of [{ UsernsMode: 'x' }]) {
    assert.throws(() => convert({ HostConfig: host }), { code: 'Unimplemented', message: /^Skein .*\.$/ });
  }
  for (const [host, message] of [
    [{ RestartPolicy: { Name: 'sometimes' } }, /invalid restart policy: unknown policy 'sometimes'/],
    [
      { AutoRemove: true, RestartPolicy: { Name: 'always' } },
      /can't create 'AutoRemove' container with restart policy/,
    ],
    [{ Mounts: [{ Type: 'npipe', Target: '/x' }] }, /mount type unknown/],
  ] as const) {
    assert.throws(() => convert({ HostConfig: host }), { code: 'InvalidArgument', message });
  }
  const endpoint = (network: string, settings: object) => ({
    NetworkingConfig: { EndpointsConfig: { [network]: settings } },
  });
  for (const [body, message] of [
    [{ WorkingDir: 'rel' }, /working directory 'rel' is invalid, it needs to be an absolute path/],
    [endpoint('none', { IPAMConfig: { IPv4Address: '1.2.3.4' } }), /user specified IP address is supported on/],
    [endpoint('bridge', { Aliases: ['nickname'] }), /aliases are only supported for user-defined networks/],
  ] as const)
    assert.throws(() => convert(body), { code: 'InvalidArgument', message });
});

test('a health check keeps its values, its start interval only since API 1.44, and short durations are rejected', () => {
  const Healthcheck = { Test: ['CMD', 'true'], StartPeriod: 2e9, StartInterval: 1e9, Interval: 0 };
  const { Interval: _none, ...kept } = Healthcheck;
  assert.deepEqual(convert({ Healthcheck }, 44).config.Healthcheck, kept);
  assert.deepEqual(convert({ Healthcheck: { StartInterval: 1e9 } }, 43).config.Healthcheck, undefined);
  assert.deepEqual(convert({ Healthcheck: {} }).config.Healthcheck, undefined);
  const refused = (change: object, words: string) =>
    assert.throws(() => convert({ Healthcheck: { ...Healthcheck, ...change } }), { message: words });
  refused({ StartInterval: 1000 }, 'StartInterval in Healthcheck cannot be less than 1ms');
  refused({ Retries: -1 }, 'Retries in Healthcheck cannot be negative');
});

test('absent and null lists of protected paths mean the defaults, and only an empty list means none', () => {
  for (const field of ['MaskedPaths', 'ReadonlyPaths'] as const) {
    const stored = [undefined, null, [], ['/a']].map(
      (list) => convert({ HostConfig: { [field]: list } }).hostConfig[field],
    );
    assert.deepEqual(stored, [undefined, undefined, [], ['/a']]);
  }
});

test('an extra host has names and an address', () => {
  const withHost = (entry: string) => convert({ HostConfig: { ExtraHosts: [entry] } }).hostConfig.ExtraHosts;
  for (const entry of ['db cache:192.0.2.1', 'six:::1', 'host:host-gateway'])
    assert.deepEqual(withHost(entry), [entry]);
  assert.throws(() => withHost('db:192.0.2.1 bank'), { message: 'invalid IP address in add-host: "192.0.2.1 bank"' });
  assert.throws(() => withHost(':192.0.2.1'), { message: 'bad format for add-host: ":192.0.2.1"' });
});
