import assert from 'node:assert/strict';
import { syncBuiltinESMExports } from 'node:module';
import os, { type NetworkInterfaceInfo } from 'node:os';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { partOf } from '../../base/testing.ts';
import {
  addressProblem,
  withChangedAddress,
  withCurrentAddress,
  withLinks,
  withReplacedAddress,
} from './current-address.ts';
import type { MembershipState } from './state.ts';

const host = (...addresses: string[]) => ({
  eth0: addresses.map((address) => partOf<NetworkInterfaceInfo>({ address, family: 'IPv4', internal: false })),
});
const member = (advertise: string, dataPath = advertise, listen = '0.0.0.0'): MembershipState => ({
  role: 'worker',
  addresses: { listen: { host: listen, port: 2377 }, advertise: { host: advertise, port: 4000 }, dataPath },
  managers: ['10.0.0.1:2377'],
});
const none = { advertiseAddress: '', dataPathAddress: '', managerAddress: '' };

test('an address that the host had is lost, and one behind NAT is not', () => {
  const state = withLinks(member('10.0.0.2', '10.1.0.2'), host('10.0.0.2', '10.1.0.2'));
  assert.equal(addressProblem(state, host('10.0.0.2', '10.1.0.2')), '');
  assert.match(addressProblem(state, host('10.1.0.2')), /10\.0\.0\.2, .* readdress --advertise-addr/);
  assert.match(addressProblem(state, host('10.0.0.2')), /10\.1\.0\.2, .* readdress --data-path-addr/);
  assert.equal(withLinks(state, host()), state, 'a restart does not forget it');
  const confirmed = withChangedAddress(state, { ...none, advertiseAddress: '10.0.0.2' }, false, host('10.1.0.2'));
  assert.equal(addressProblem(confirmed, host('10.1.0.2')), '');
  assert.equal(addressProblem(withLinks(member('192.0.2.7'), host('10.0.0.2')), host('10.0.0.3')), '');
});

test('a new address keeps the port and a separate data path, and moves what was at the former one', () => {
  const change = (state: MembershipState, given: object) =>
    withChangedAddress(state, { ...none, ...given }, false, host('10.0.0.3'));
  const moved = change(member('10.0.0.2', '10.0.0.2', '10.0.0.2'), { advertiseAddress: 'eth0' });
  assert.deepEqual(moved, { ...member('10.0.0.3', '10.0.0.3', '10.0.0.3'), choosesAddress: true });
  const separate = change(member('10.0.0.2', '10.1.0.2'), { advertiseAddress: '192.0.2.7' });
  assert.deepEqual(separate, { ...member('192.0.2.7', '10.1.0.2'), choosesAddress: false });
  assert.deepEqual(change(member('10.0.0.3'), { managerAddress: '10.0.0.9' }).managers, [
    '10.0.0.9:2377',
    '10.0.0.1:2377',
  ]);
});

test('a private node of a plain swarm follows no public address, while it runs or when it starts', async (t) => {
  const interfaces = t.mock.method(os, 'networkInterfaces');
  syncBuiltinESMExports();
  t.after(() => {
    interfaces.mock.restore();
    syncBuiltinESMExports();
  });
  // A start waits for the former address.
  let now = 0;
  t.mock.method(performance, 'now', () => (now += 60_000));
  for (const [from, to, mayBePublic, expected] of [
    ['10.0.0.2', '10.0.0.3', false, '10.0.0.3'],
    ['10.0.0.2', '203.0.113.3', false, '10.0.0.2'],
    ['10.0.0.2', '203.0.113.3', true, '203.0.113.3'],
    ['203.0.113.2', '203.0.113.3', false, '203.0.113.3'],
  ] as const) {
    const state = withLinks({ ...member(from), managers: [], choosesAddress: true }, host(from));
    interfaces.mock.mockImplementation(() => host(to));
    const running = (await withReplacedAddress(state, mayBePublic)) ?? state;
    const started = await withCurrentAddress(state, mayBePublic, silentLogger(), t.signal);
    assert.deepEqual([running.addresses.dataPath, started.addresses.dataPath], [expected, expected]);
  }
});

test('addresses that cannot work are refused', () => {
  const refused = (state: MembershipState, given: object, message: RegExp, usesWireguard = false) =>
    assert.throws(() => withChangedAddress(state, { ...none, ...given }, usesWireguard, host('10.0.0.3')), {
      code: 'InvalidArgument',
      message,
    });
  refused(member('10.0.0.2'), { advertiseAddress: 'nothing' }, /must be a non-zero IP address/);
  refused(member('10.0.0.2'), { advertiseAddress: 'fd00::2' }, /data path uses IPv4/);
  refused(member('10.0.0.2', '10.0.0.2', '10.0.0.2'), { advertiseAddress: '10.0.0.4' }, /not an address of this host/);
  refused(member('10.0.0.2'), { dataPathAddress: '10.0.0.3' }, /with WireGuard/, true);
});
