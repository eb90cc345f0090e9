import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RouteSocket } from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { eventually } from '../../../base/testing.ts';
import { AddressWatch } from './address-watch.ts';

/** Less than the time between two checks without a notification. */
const timeoutMs = 20_000;

test('addresses that come and go are noticed before the audit', async () => {
  using namespaces = new TestNamespaces('addresses');
  const host = namespaces.create('host');
  using route = RouteSocket.open(host);
  const floating = { index: 1, address: '192.0.2.7', prefixLength: 32 };
  let hasIt: boolean | undefined;
  const check = (): void => {
    hasIt = route.addresses.list().some(({ address }) => address === floating.address);
  };
  using _watch = new AddressWatch(host, check, assert.ifError);
  route.addresses.add(floating);
  await eventually('the address is seen', () => hasIt === true, timeoutMs);
  route.addresses.delete(floating);
  await eventually('the address is gone', () => hasIt === false, timeoutMs);
});
