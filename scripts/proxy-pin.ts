/** `npm run check:proxy`: fails unless the HTTPS proxy's default image is the newest one in its registry. A release runs it. */
import { defaultProxyImage } from '../packages/skein/src/base/containers/proxy-image.ts';
import { naturalOrder } from '../packages/skein/src/base/text/natural-order.ts';
import { RepositoryClient } from '../packages/skein/src/runtime/registry/client.ts';
import { parseReference } from '../packages/skein/src/runtime/registry/references.ts';
import { resolveReference } from '../packages/skein/src/runtime/registry/resolve.ts';
import { defaultRegistrySettings, type RegistrySettings } from '../packages/skein/src/runtime/registry/settings.ts';

const stable = /^\d+\.\d+\.\d+-alpine$/;

/** @param architectures those that have a package. @returns why the pin has to change, or undefined. */
export async function pinProblem(
  pinned: string,
  architectures: readonly string[],
  registries: RegistrySettings,
): Promise<string | undefined> {
  const name = pinned.replace(/:[^:/]+@.*/, '');
  await using client = new RepositoryClient(parseReference(name), { registries });
  const tag = (await client.tags())
    .filter((each) => stable.test(each))
    .sort(naturalOrder)
    .at(-1);
  if (tag === undefined) return `${name} has no tag like ${stable}`;
  const { descriptor, platforms } = await resolveReference(parseReference(`${name}:${tag}`), registries);
  // A new tag gets its architectures one after the other.
  const missing = architectures.filter((each) => !platforms.some(({ architecture }) => architecture === each));
  if (missing.length > 0) return `${name}:${tag} has no image for ${missing.join(' and ')} yet: try again later`;
  const newest = `${name}:${tag}@${String(descriptor.digest)}`;
  return newest === pinned ? undefined : `pin ${newest}, as docs/internals/releasing.md describes`;
}

if (import.meta.main) {
  const { HTTPS_PROXY: httpsProxy, NO_PROXY: noProxy } = process.env;
  const registries = { ...defaultRegistrySettings, httpsProxy, noProxy };
  const problem = await pinProblem(defaultProxyImage.pinned, ['amd64', 'arm64'], registries);
  console.log(problem ?? `${defaultProxyImage.pinned} is the newest image`);
  process.exitCode = problem === undefined ? 0 : 1;
}
