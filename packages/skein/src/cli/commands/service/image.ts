import { CommandError } from '../../../base/command-error.ts';
import { asList, asObject, asText, at, type JsonObject } from '../../../base/json.ts';
import { registryCredentials } from '../../client/credentials.ts';
import type { Context } from '../../command/command.ts';
import { inside } from './scalars.ts';

/** @returns headers with the credentials for the image's registry, if the user has any. */
export function credentialHeaders(context: Context, image: string): Readonly<Record<string, string>> {
  const credentials = registryCredentials(image, context.environment);
  return credentials === undefined ? {} : { 'X-Registry-Auth': credentials };
}

/** The warning if the registry cannot be reached (Docker's client: digestWarning). */
function digestWarning(image: string): string {
  return [
    `image ${image} could not be accessed on a registry to record`,
    `its digest. Each node will access ${image} independently,`,
    'possibly leading to different nodes running different',
    'versions of the image.\n',
  ].join('\n');
}

/**
 * Resolves the image's digest and platforms through the daemon and pins the spec to them, so that all nodes run the
 * same image.
 * @param onLocal gets the image's ID if it was built or loaded on a manager.
 * @returns a warning if the registry cannot be reached; the service is created anyway.
 */
export async function resolveDigest(
  context: Context,
  spec: JsonObject,
  headers: Readonly<Record<string, string>>,
  onLocal?: (id: string) => void,
): Promise<string[]> {
  const container = inside(spec, 'TaskTemplate', 'ContainerSpec');
  const image = asText(container.Image);
  try {
    const found = await context.client.json(
      'GET',
      `/distribution/${image.split('/').map(encodeURIComponent).join('/')}/json`,
      { headers, query: { local: 'true' } },
    );
    const digest = asText(at(found, 'Descriptor', 'digest'));
    if (digest && !image.includes('@')) container.Image = `${image}@${digest}`;
    const id = asText(at(found, 'Descriptor', 'annotations', 'skein.image-id'));
    if (id) onLocal?.(id);
    const platforms = asList(at(found, 'Platforms')).map(asObject);
    if (platforms.length > 0) {
      inside(spec, 'TaskTemplate', 'Placement').Platforms = platforms.map((platform) => ({
        Architecture: asText(platform.architecture),
        OS: asText(platform.os),
      }));
    }
    return [];
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return [digestWarning(image)];
  }
}
