import { registryCredentials } from '../../client/credentials.ts';
import type { Context } from '../../command/command.ts';

/** @returns headers with the credentials for the image's registry, if the user has any. */
export function credentialHeaders(context: Context, image: string): Readonly<Record<string, string>> {
  const credentials = registryCredentials(image, context.environment);
  return credentials === undefined ? {} : { 'X-Registry-Auth': credentials };
}
