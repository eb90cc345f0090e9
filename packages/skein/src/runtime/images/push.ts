/** `docker push`: uploads the layers that the repository does not have, then config and manifest. */

import { shortId } from '../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import { type Reference, repositoryName } from '../registry/references.ts';
import type { RegistrySettings } from '../registry/settings.ts';
import type { RegistryAuth } from '../registry/types.ts';
import { RepositoryUploader } from '../registry/uploader.ts';
import { openLease, readBlob } from './content.ts';
import type { PortableImage } from './portable.ts';
import type { PullProgress } from './types.ts';

/** @yields Docker's progress lines. @throws SkeinError in Docker's words. */
export async function* pushImage(
  containerd: Containerd,
  reference: Reference & { readonly tag: string },
  image: PortableImage,
  options: { registries: RegistrySettings; auth?: RegistryAuth; signal: AbortSignal },
): AsyncGenerator<PullProgress> {
  // The image stays complete even if somebody removes it meanwhile.
  await using lease = await openLease(containerd);
  for (const { digest: id } of image.layers)
    await containerd.leases.addResource({ id: lease.id, resource: { id, type: 'content' } });
  await using client = new RepositoryUploader(reference, options);
  yield { status: `The push refers to repository [${repositoryName(reference)}]` };
  for (const [digest, size] of new Map(image.layers.map((layer) => [layer.digest, layer.size]))) {
    yield { status: 'Pushing', id: shortId(digest), progressDetail: {} };
    const isNew = await client.upload({ digest, size }, () => readBlob(containerd, digest, options.signal));
    yield { status: isNew ? 'Pushed' : 'Layer already exists', id: shortId(digest), progressDetail: {} };
  }
  await client.upload({ digest: image.id, size: image.configBytes.length }, async function* () {
    yield image.configBytes;
  });
  const { digest, bytes } = image.manifest;
  await client.putManifest(reference.tag, image.manifest);
  yield { status: `${reference.tag}: digest: ${digest} size: ${bytes.length}` };
}
