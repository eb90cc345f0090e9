import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NetworkNamespace, Nftables } from '@skein/netlink';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import { portsOf } from './ports.ts';

test('a firewall does not matter for ports that are published on 127.0.0.1', () => {
  using host = NetworkNamespace.temporary();
  using nft = Nftables.open(host);
  nft.runText('table ip filter { chain FORWARD { type filter hook forward priority 0; policy drop; }; }');
  const droppedAt = (hostAddress: string) => {
    const port = { protocol: 'tcp', containerPort: 80, hostAddress, hostPort: 8080, isHeld: true };
    const container = { name: 'web', ports: [port] } as unknown as ContainerReport;
    return portsOf(host, { published: new Map(), blocked: [] }, [container], 4789).drops.map((drop) => drop.port);
  };
  assert.deepEqual([droppedAt('0.0.0.0'), droppedAt('127.0.0.1')], [[8080], []]);
});
