import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PeerInfo } from '@skein/gossip';
import { announcementOf, queriedNodes } from './announcement.ts';

const peer = (name: string, address: string, state: PeerInfo['state'], meta = ''): PeerInfo => {
  return { name, address, state, meta, networks: [], returned: [] };
};

test('a node that restarted or got another address is listed once', () => {
  const [one, two] = [announcementOf('one', 'node1'), announcementOf('two', 'node2')];
  const nodes = queriedNodes(
    [
      peer('a', '10.0.0.1:7946', 'failed', one),
      peer('b', '10.0.0.1:7946', 'alive', one),
      peer('c', '10.0.0.2:7946', 'failed', two),
      peer('d', '10.0.0.9:7946', 'alive', two),
      peer('dockerd', '10.0.0.3:7946', 'failed'),
      peer('gone', '10.0.0.4:7946', 'left', announcementOf('four', 'node4')),
    ],
    7946,
  );
  assert.deepEqual(
    nodes.map(({ address, alive }) => `${address} ${alive}`),
    ['10.0.0.1 true', '10.0.0.9 true', '10.0.0.3 false'],
  );
});
