import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code, ConnectError, createClient, createRouterTransport } from '@connectrpc/connect';
import { EventBus } from '../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import { Content } from '../containerd/gen/content_pb.js';
import { Images } from '../containerd/gen/images_pb.js';
import { digestOf } from '../registry/manifest.ts';
import { defaultRegistrySettings } from '../registry/settings.ts';
import { ImageStore } from './images.ts';
import { imageIdLabel } from './record.ts';

test('an image that is removed while images are listed is left out', async () => {
  const config = Buffer.from('{"os":"linux","architecture":"amd64","rootfs":{"type":"layers","diff_ids":[]}}');
  const [kept, removed] = [digestOf(config), `sha256:${'0'.repeat(64)}`];
  const transport = createRouterTransport(({ rpc }) => {
    rpc(Images.method.list, () => ({
      images: [kept, removed].map((name) => ({ name, labels: { [imageIdLabel]: name }, target: { digest: name } })),
    }));
    rpc(Content.method.read, async function* ({ digest }) {
      if (digest === removed) throw new ConnectError(`content ${digest}: not found`, Code.NotFound);
      yield { data: config };
    });
  });
  const containerd = { content: createClient(Content, transport), images: createClient(Images, transport) };
  const images = new ImageStore(
    containerd as unknown as Containerd,
    new EventBus(),
    () => [],
    () => defaultRegistrySettings,
  );
  const ids = (found: readonly { readonly Id: string }[]): string[] => found.map(({ Id }) => Id);
  assert.deepEqual(ids(await images.list({})), [kept]);
  assert.deepEqual(ids((await images.usage()).images), [kept]);
});
