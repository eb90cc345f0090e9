/** Looks up the names of the label skein.https, and visits their addresses as a client outside would. */
import { Resolver } from 'node:dns/promises';
import { request } from 'node:http';
import { connect } from 'node:tls';
import { errorText } from '../../base/index.ts';
import { proxyHeader } from '../../base/labels/index.ts';
import { type Control, findProxy, httpsStatus, labelsOf, thumbprintOf } from '../../swarm/manager/index.ts';
import type { NodeQueries } from '../../swarm/rpc/index.ts';
import { skippedChecks } from '../../swarm/spec/index.ts';
import type { HttpsFacts, PublicNameFacts } from '../model/facts.ts';

const lookup = { timeout: 1_500, tries: 1 } as const;
const visitMs = 2_000;
const mostAddresses = 64;

type Visit = PublicNameFacts['addresses'][number];

export async function httpsFacts(
  { store }: Pick<Control, 'store'>,
  queries: Pick<NodeQueries, 'ask'>,
  signal: AbortSignal,
): Promise<HttpsFacts | undefined> {
  if (store.view(findProxy) === undefined) return undefined;
  const { Settings: _, ...status } = await httpsStatus(store, queries, signal);
  const Routes = store.view((tx) =>
    status.Routes.filter(({ ServiceID }) => !skippedChecks(labelsOf(tx.get('service', ServiceID))).includes('https')),
  );
  const names = new Set(Routes.flatMap(({ Name }) => (Name.startsWith('*') ? [] : Name)));
  return { status: { ...status, Routes }, names: await publicNameFacts([...names], store.view(thumbprintOf)) };
}

/** @param thumbprint tells this swarm's proxy from every other server. */
async function publicNameFacts(names: readonly string[], thumbprint: string): Promise<PublicNameFacts[]> {
  // /etc/hosts often gives a server's own name a local address.
  const resolver = new Resolver(lookup);
  const visits = new Map<string, Promise<Visit>>();
  const visit = (address: string, name: string): Promise<Visit>[] => {
    if (!visits.has(address) && visits.size < mostAddresses)
      visits.set(address, visitAddress(address, name, thumbprint));
    const found = visits.get(address);
    return found === undefined ? [] : [found];
  };
  return await Promise.all(
    names.map(async (name) => {
      const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
      const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : [])).sort();
      const codes = answers.flatMap((answer) => (answer.status === 'rejected' ? String(answer.reason?.code) : []));
      const lookupError = found.length === 0 && codes.find((code) => code !== 'ENOTFOUND' && code !== 'ENODATA');
      const addresses = await Promise.all(found.flatMap((address) => visit(address, name)));
      return { name, isUnknown: found.length === 0 && !lookupError, ...(lookupError && { lookupError }), addresses };
    }),
  );
}

async function visitAddress(address: string, name: string, thumbprint: string): Promise<Visit> {
  const [http, httpsError] = await Promise.all([askChallenge(address, name, thumbprint), greet(address, name)]);
  return { address, ...http, ...(httpsError && { httpsError }) };
}

const codeOf = (error: NodeJS.ErrnoException): string =>
  error.name === 'AbortError' ? 'ETIMEDOUT' : (error.code ?? errorText(error));

/** Caddy logs a warning for each GET of a challenge that it has not ordered itself. */
function askChallenge(host: string, name: string, thumbprint: string): Promise<Omit<Visit, 'address'>> {
  const options = { host, method: 'HEAD', path: '/.well-known/acme-challenge/doctor', headers: { host: name } };
  return new Promise((resolve) => {
    request({ ...options, agent: false, signal: AbortSignal.timeout(visitMs) }, (response) => {
      const { statusCode, headers } = response.resume();
      const otherServer = `status ${statusCode}${headers.server ? ` of ${headers.server.slice(0, 40)}` : ''}`;
      resolve(headers[proxyHeader] === thumbprint ? {} : { otherServer });
    })
      .on('error', (error) => resolve({ httpError: codeOf(error) }))
      .end();
  });
}

/** @returns the error of a connection to port 443. A refused handshake does not count, because the name may lack a certificate. */
function greet(host: string, servername: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host, port: 443, servername, rejectUnauthorized: false, timeout: visitMs });
    const end = (error?: string): void => {
      resolve(error);
      socket.destroy();
    };
    socket.once('secureConnect', () => end()).once('timeout', () => end('ETIMEDOUT'));
    socket.on('error', (error: NodeJS.ErrnoException) => end(error.syscall === 'connect' ? codeOf(error) : undefined));
  });
}
