import { CommandError } from '../../base/command-error.ts';
import type { RegistryAuth } from '../../base/engine-api/index.ts';
import { asObject, asText, type JsonObject, parseJson } from '../../base/text/json.ts';
import { CredentialHelper, type Login } from './credential-helper.ts';
import { type Environment, readSettings, settingsPath, writeSettings } from './settings.ts';

/** Docker Hub's host in image names, and the key of its credentials in Docker's configuration file. */
const hub = 'docker.io';
const hubServer = 'https://index.docker.io/v1/';

/** Has `auths` as the file does, and takes precedence over the file and its helpers. */
const authVariable = 'DOCKER_AUTH_CONFIG';

/** An entry without any of these only marks that a helper has the credentials. */
const secrets = ['auth', 'password', 'identitytoken', 'registrytoken'];

/**
 * @returns the value of the header `X-Registry-Auth` (base64url JSON) for an image's registry, or undefined if the user
 * has no credentials for it. @throws CommandError if the file is invalid, or if a credential helper fails.
 */
export function registryCredentials(image: string, environment: Environment): string | undefined {
  const serveraddress = serverOf(registryOf(image));
  const found = new CredentialStore(environment).get(serveraddress);
  if (!found) return undefined;
  // Node's base64url has no padding, which dockerd requires.
  const base64 = Buffer.from(JSON.stringify({ ...found, serveraddress })).toString('base64');
  return base64.replaceAll('+', '-').replaceAll('/', '_');
}

/** @param address a registry's host or URL; empty for Docker Hub. @returns the key of its credentials. */
export function serverOf(address: string): string {
  const host = hostOf(address);
  return address === '' || [hub, 'index.docker.io', 'registry-1.docker.io'].includes(host) ? hubServer : host;
}

/** The credentials in Docker's configuration file, and in the helpers that it names. All methods throw CommandError. */
export class CredentialStore {
  readonly #environment: Environment;
  readonly #path: string;

  constructor(environment: Environment) {
    this.#environment = environment;
    this.#path = settingsPath(environment, 'config.json');
  }

  get(server: string): RegistryAuth | undefined {
    const given = entryOf(this.#givenLogins(), server);
    if (given) return login(given, server, authVariable);
    const { entry, own, general } = this.#read(server);
    if (own) return own.get(server);
    if (entry && secrets.some((name) => asText(entry[name]) !== '')) return login(entry, server, this.#path);
    if (entry) return general?.get(server);
    try {
      return general?.get(server);
    } catch (error) {
      // Nobody has logged in here, and a public image must not need a helper that works.
      if (error instanceof CommandError) return undefined;
      throw error;
    }
  }

  /** @returns the file's path if the secret went into the file. That happens without a credential helper. */
  save(server: string, credentials: Login): string | undefined {
    const { config, others, own, general } = this.#read(server);
    const helper = own ?? general;
    helper?.store(server, credentials);
    const { username, password, identitytoken } = credentials;
    const auth = Buffer.from(`${username}:${password}`).toString('base64');
    const entry = helper ? {} : { auth, ...(identitytoken && { identitytoken }) };
    writeSettings(this.#path, { ...config, auths: { ...others, [server]: entry } });
    return helper ? undefined : this.#path;
  }

  /** @returns whether there were credentials. */
  erase(server: string): boolean {
    const { config, entry, others, own, general } = this.#read(server);
    const wasHelped = (own ?? general)?.erase(server) ?? false;
    if (entry) writeSettings(this.#path, { ...config, auths: others });
    return wasHelped || entry !== undefined;
  }

  #givenLogins(): JsonObject {
    try {
      return asObject(asObject(parseJson(this.#environment[authVariable] || '{}')).auths);
    } catch {
      // The parser's message would quote a password.
      throw new CommandError(`${authVariable} is not valid JSON: correct or unset it`);
    }
  }

  #read(server: string) {
    const config = readSettings(this.#path);
    const entries = Object.entries(asObject(config.auths));
    const helper = (name: string) => (name ? new CredentialHelper(name, this.#environment) : undefined);
    const named = (key: string) => asText(asObject(config.credHelpers)[key]);
    return {
      config,
      entry: entryOf(asObject(config.auths), server),
      others: Object.fromEntries(entries.filter(([name]) => hostOf(name) !== hostOf(server))),
      own: helper(named(server) || (server === hubServer ? named(hub) : '')),
      general: helper(asText(config.credsStore)),
    };
  }
}

/** The exact key comes first: `docker login` leaves a stale one under a URL in the file. */
function entryOf(auths: JsonObject, server: string): JsonObject | undefined {
  const keys = Object.keys(auths).filter((name) => hostOf(name) === hostOf(server));
  const key = keys.includes(server) ? server : keys[0];
  return key === undefined ? undefined : asObject(auths[key]);
}

/** `auth` is the base64 of `user:password`; an identity token replaces the password. */
function login(found: JsonObject, registry: string, path: string): RegistryAuth {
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
