/** Credentials as clients send them: base64 of Docker's AuthConfig. */
import * as z from 'zod';
import { goObject } from '../../base/text/go-json.ts';
import type { RegistryAuth } from './types.ts';

const text = z.string().default('');
const authConfig = goObject({
  username: text,
  password: text,
  auth: text,
  identitytoken: text,
  registrytoken: text,
  serveraddress: text,
}).transform(({ username, password, auth, identitytoken, registrytoken, serveraddress }): RegistryAuth => {
  // Some clients pass on the entry of config.json, which has only `auth`.
  const [, name = '', secret = ''] = /^([^:]*):(.*)$/s.exec(Buffer.from(auth, 'base64').toString()) ?? [];
  const login = username === '' ? { username: name, password: secret } : { username, password };
  const all = { ...login, identitytoken, registrytoken, serveraddress };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== ''));
});

/** dockerd continues without credentials if it cannot decode them, and clients rely on that. */
function decode<T>(schema: z.ZodType<T>, header: unknown): T | undefined {
  if (typeof header !== 'string') return undefined;
  try {
    return schema.parse(JSON.parse(Buffer.from(header, 'base64').toString('utf8')));
  } catch {
    return undefined;
  }
}

/** @param header `X-Registry-Auth`. @returns undefined if it has no credentials. */
export function decodeRegistryAuth(header: unknown): RegistryAuth | undefined {
  const auth = decode(authConfig, header);
  return auth && Object.keys(auth).length > 0 ? auth : undefined;
}

/** @param header `X-Registry-Config`. @returns credentials by registry. */
export function decodeRegistryConfig(header: unknown): Record<string, RegistryAuth> {
  return decode(z.record(z.string(), authConfig), header) ?? {};
}
