import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../base/index.ts';
import type { Settings } from './configuration/index.ts';
import { followNameservers, stepResolverOf } from './nameservers.ts';

const stub = 'nameserver 127.0.0.53\nsearch lan\noptions edns0';
const resolverWith = (host: string, resolved: string, settings: Partial<Settings> = {}) =>
  stepResolverOf({ dns: [], 'dns-search': [], 'dns-opts': [], ...settings } as Settings, async (path) =>
    path === '/etc/resolv.conf' ? host : resolved,
  );

test("build steps get the host's DNS servers, also those behind systemd-resolved", async () => {
  for (const [host, resolved, server] of [
    [stub, 'nameserver 192.0.2.53', '192.0.2.53'],
    [stub, '', '127.0.0.53'],
    ['nameserver 127.0.0.1', 'nameserver 192.0.2.53', '127.0.0.1'],
  ] as const)
    assert.deepEqual((await resolverWith(host, resolved)).nameservers, [server]);
});

test("each DNS setting replaces its part of the host's resolver", async () => {
  assert.deepEqual(await resolverWith(stub, 'nameserver 192.0.2.53', { dns: ['192.0.2.1'], 'dns-opts': ['rotate'] }), {
    nameservers: ['192.0.2.1'],
    search: ['lan'],
    options: ['rotate'],
  });
});

test('other servers are passed on once, and a file without any changes nothing', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let [nameservers, changes] = [['192.0.2.1'], 0];
  const read = () => ({ nameservers, search: [], options: [] });
  using _following = followNameservers(read, async () => void changes++, silentLogger());
  const counts = [['192.0.2.1'], [], ['192.0.2.2'], ['192.0.2.2']].map((next) => {
    nameservers = next;
    t.mock.timers.tick(6_000);
    return changes;
  });
  assert.deepEqual(counts, [0, 0, 1, 1]);
});
