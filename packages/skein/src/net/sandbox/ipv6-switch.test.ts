import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turnsIpv6Off } from './ipv6-switch.ts';

test('a sysctl for all interfaces, or for this one, turns IPv6 off', () => {
  const place = { kind: 'bridge', networkId: 'n', request: { aliases: [], ipv4Address: '', mac: '' } } as const;
  const spec = {
    containerId: 'c',
    containerName: 'c',
    hostname: 'c',
    networks: [place],
    exposedPorts: [],
    filtersPackets: false,
  };
  const isOff = (name: string, value: string): boolean =>
    turnsIpv6Off({ ...spec, settings: { Sysctls: { [`net.ipv6.conf.${name}.disable_ipv6`]: value } } }, place, 'eth0');
  assert.deepEqual(
    [isOff('all', '1'), isOff('eth0', '1'), isOff('eth1', '1'), isOff('all', '0')],
    [true, true, false, false],
  );
});
