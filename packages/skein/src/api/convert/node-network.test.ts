import assert from 'node:assert/strict';
import { test } from 'node:test';
import { idleSettings, networkCreateBody, withIpv6 } from './node-network.ts';

test('a warning names the settings of a network that have no effect', () => {
  const Options = { parent: 'eth0', 'com.docker.network.bridge.enable_icc': 'false' };
  const body = withIpv6(networkCreateBody.parse({ Options, IPAM: { Config: [{ Subnet: 'fd00::/64' }] } }));
  assert.equal(
    idleSettings(body, 'bridge'),
    'The option parent has no effect on a bridge network. The subnet fd00::/64 is not used without --ipv6.',
  );
  assert.match(
    idleSettings({ ...body, EnableIPv6: true }, 'macvlan'),
    /^The option \S+enable_icc has no effect[^.]+\.$/,
  );
});
