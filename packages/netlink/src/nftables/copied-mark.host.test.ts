import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { udpSocketIn } from '../sockets.ts';
import { TestNamespaces } from '../testing.ts';
import { copiedMark } from './copied-mark.ts';
import { Nftables } from './nftables.ts';

const namespaces = new TestNamespaces('copied-mark');
after(() => namespaces[Symbol.dispose]());

test('a mark that a rule copies from a packet has the expected value', async () => {
  const namespace = namespaces.create('host');
  using nft = Nftables.open(namespace);
  const expected = copiedMark(Buffer.from([127, 0, 0, 1]));
  nft.runText(`table ip t { chain c { type filter hook input priority 0
    meta mark set @nh,96,32
    meta mark ${expected} counter
  }
  }
  `);
  const socket = await udpSocketIn(namespace, { address: '127.0.0.1', port: 0 });
  try {
    const received = once(socket, 'message', { signal: AbortSignal.timeout(10_000) });
    socket.send('hello', socket.address().port, '127.0.0.1');
    await received;
    assert.match(nft.runText('list ruleset'), /counter packets 1 /);
  } finally {
    socket.close();
  }
});
