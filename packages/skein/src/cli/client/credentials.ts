import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { CommandError } from '../command/errors.ts';
import { asObject, asText, at, type JsonObject, parseJson } from './json.ts';

/** Docker Hub's host in image names, and the key of its credentials in Docker's configuration file. */
const hub = 'docker.io';
const hubServer = 'https://index.docker.io/v1/';

/** An entry without any of these only marks that a helper has the credentials. */
const secrets = ['auth', 'password', 'identitytoken', 'registrytoken'];

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Reads the credentials for an image's registry from Docker's configuration file, which `docker login` writes.
 * @returns the value of the header `X-Registry-Auth` (base64url JSON), or undefined if there are none.
 * @throws CommandError if the file is invalid, or if a credential helper stores them.
 */
export function registryCredentials(image: string, environment: Environment): string | undefined {
  const path = join(environment.DOCKER_CONFIG || join(environment.HOME || homedir(), '.docker'), 'config.json');
  const config = readConfiguration(path);
  const registry = registryOf(image);
  const server = registry === hub ? hubServer : registry;
  const entry = Object.entries(asObject(config.auths)).find(([name]) => hostOf(name) === hostOf(server));
  const found = asObject(entry?.[1]);
  const helper = asText(at(config.credHelpers, server)) || asText(at(config.credHelpers, registry));
  const isKept = entry !== undefined && secrets.every((name) => asText(found[name]) === '');
  const keeper = helper || (isKept ? asText(config.credsStore) : '');
  if (keeper)
    throw new CommandError(
      `the credentials for ${registry} are stored by the helper docker-credential-${keeper}, which Skein does not support: remove credsStore and credHelpers from ${path} and run docker login again`,
    );
  if (!entry || isKept) return undefined;
  const json = JSON.stringify({ ...login(found, registry, path), serveraddress: server });
  // Node's base64url has no padding, which dockerd requires.
  return Buffer.from(json).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
}

function readConfiguration(path: string): JsonObject {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {};
    throw new CommandError(`cannot read ${path}: ${(error as Error).message}`, 1, { cause: error });
  }
  try {
    return asObject(parseJson(text));
  } catch (error) {
    throw new CommandError(`${path} is not valid JSON: ${(error as Error).message}`, 1, { cause: error });
  }
}

/** `auth` is the base64 of `user:password`; an identity token replaces the password. */
function login(found: JsonObject, registry: string, path: string): JsonObject {
  const text = Buffer.from(asText(found.auth), 'base64').toString('utf8');
  const colon = text.indexOf(':');
  const given = ['username', 'password', 'identitytoken', 'registrytoken'].filter((name) => asText(found[name]) !== '');
  if (colon < 1 && given.length === 0)
    throw new CommandError(`"auth" of ${registry} in ${path} is not base64 of user:password: log in again`);
  return {
    ...Object.fromEntries(given.map((name) => [name, asText(found[name])])),
    ...(colon > 0 && { username: text.slice(0, colon), password: text.slice(colon + 1).replace(/\0+$/, '') }),
  };
}

/** @returns the registry's host: the first part of the image's name if it looks like a host, else Docker Hub. */
export function registryOf(image: string): string {
  const [first = '', ...rest] = image.split('/');
  const isHost = rest.length > 0 && (/[.:]/.test(first) || first === 'localhost');
  return isHost && first !== 'index.docker.io' ? first : hub;
}

/** The keys are hosts, or URLs if an old version of Docker wrote them. */
function hostOf(name: string): string {
  return name.replace(/^https?:\/\//, '').split('/')[0] ?? '';
}
