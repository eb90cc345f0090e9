/** Checks the credentials of `docker login` with the registry. */
import { SkeinError } from '../../base/index.ts';
import { authorize } from './auth.ts';
import { RegistryConnection } from './connection.ts';
import { PassingError, questionPlan, retrying, statusError } from './failures.ts';
import { defaultDomain } from './references.ts';
import type { RegistrySettings } from './settings.ts';
import type { RegistryAuth } from './types.ts';

/** Host names that mean Docker Hub, which clients send as `https://index.docker.io/v1/`. */
const hubNames: ReadonlySet<string> = new Set(['', 'index.docker.io', 'registry-1.docker.io', defaultDomain]);

/** @throws SkeinError Unauthenticated if the registry rejects the credentials. */
export async function checkLogin(auth: RegistryAuth, settings: RegistrySettings, signal: AbortSignal): Promise<void> {
  const host = (auth.serveraddress ?? '').replace(/^https?:\/\//, '').replace(/\/.*$/, '');
  const domain = hubNames.has(host) ? defaultDomain : host;
  await using connection = new RegistryConnection(domain, { ...settings, mirrors: [] }, signal);
  await retrying({ ...questionPlan, signal }, () => login(connection, auth));
}

async function login(connection: RegistryConnection, auth: RegistryAuth): Promise<void> {
  const { url } = await connection.endpoint();
  let response = await connection.fetch(url);
  const challenge = response.headers.get('www-authenticate');
  if (response.status === 401 && challenge !== null) {
    await response.body?.cancel();
    const authorization = await authorize(challenge, {
      scope: '',
      auth,
      fetch: (address, request) => connection.fetch(address, request),
    });
    response = await connection.fetch(url, { headers: { authorization } });
  }
  if (response.ok) return await response.body?.cancel();
  const error = await statusError(response, url);
  if (error instanceof PassingError) throw error;
  const { status, statusText } = response;
  const reason = status === 401 ? ': unauthorized: authentication required' : ` ${statusText}`;
  const code = status === 401 || status === 403 ? 'Unauthenticated' : 'Unknown';
  throw new SkeinError(code, `login attempt to ${url} failed with status: ${status}${reason}`, { cause: error });
}
