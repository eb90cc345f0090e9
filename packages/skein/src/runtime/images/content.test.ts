import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createClient, createRouterTransport } from '@connectrpc/connect';
import type { Containerd } from '../containerd/client.ts';
import { Content } from '../containerd/gen/content_pb.js';
import { type Lease, writeBlob } from './content.ts';

test('a layer may take longer to download than any other call', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let received = '';
  const transport = createRouterTransport(({ rpc }) => {
    rpc(Content.method.write, async function* (requests) {
      for await (const { data } of requests) received += Buffer.from(data).toString();
      yield { digest: 'sha256:told' };
    });
  });
  const containerd = { content: createClient(Content, transport) } as unknown as Containerd;
  async function* slowly(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('first ');
    t.mock.timers.tick(6 * 3_600_000);
    yield Buffer.from('last');
  }
  const lease = { id: 'lease', options: { headers: {} } } as unknown as Lease;
  const { size, digest } = await writeBlob(containerd, lease, {}, slowly());
  assert.deepEqual([received, size, digest], ['first last', 10, 'sha256:told']);
});
