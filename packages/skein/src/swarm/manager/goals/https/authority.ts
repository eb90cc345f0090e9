/** The steps of an order at an ACME authority (RFC 8555). Each is a request of its own, so another leader can continue. */
import { createSecureContext, getCACertificates } from 'node:tls';
import { type AcmeAccount, AcmeClient, AcmeOrder, CryptoKeyUtils } from '@fishballpkg/acme';
import undici from 'undici';
import * as z from 'zod';
import { printable } from '../../../../base/index.ts';
import { createNameRequest } from '../../../identity/index.ts';
import { type Authority, type AuthorityOptions, type OrderState, Refusal } from './types.ts';

const limits = { headersTimeout: 30_000, bodyTimeout: 30_000, maxResponseSize: 1024 ** 2 } as const;
const longestText = 500;
/** A wrong header must not stop the orders for good. Let's Encrypt's longest limits last a week. */
const longestRetryMs = 7 * 24 * 3_600_000;

const problemShape = z.object({ type: z.string().default(''), detail: z.string().default('') });
const accountShape = z.object({ contact: z.array(z.string()).nullish() });
const orderShape = z.object({ status: z.string(), finalize: z.string(), error: problemShape.nullish() });
const challengeShape = z.object({ status: z.string(), error: problemShape.nullish() });

const textOf = ({ type, detail }: z.output<typeof problemShape>): string =>
  printable(detail || type).slice(0, longestText);

/** The library takes the body of an error for the object that it has asked for, and drops the header Retry-After. */
function throwRefusals(client: AcmeClient): void {
  const send = client.jwsFetch.bind(client);
  client.jwsFetch = async (...request) => {
    const response = await send(...request);
    if (response.ok) return response;
    const header = response.headers.get('retry-after') ?? '';
    const retryMs = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now();
    const text = `the authority answered: ${textOf(problemShape.parse(await response.json()))}`;
    const isFinal = response.status < 500 && response.status !== 429;
    throw new Refusal(text, isFinal, retryMs > 0 ? Math.min(retryMs, longestRetryMs) : undefined);
  };
}

/** Finds or creates the account. The connections end when the signal aborts. */
export async function openAuthority(options: AuthorityOptions, signal: AbortSignal): Promise<Authority> {
  const { settings, accountKey, proxies } = options;
  const ca = [...getCACertificates('system'), ...getCACertificates('bundled'), settings.authorityRoot].filter(Boolean);
  const tls = { secureContext: createSecureContext({ ca }) };
  const agent = new undici.EnvHttpProxyAgent({ ...proxies, ...limits, connect: tls, requestTls: tls });
  signal.throwIfAborted();
  signal.addEventListener('abort', () => void agent.destroy(), { once: true });
  // The library calls the global `fetch`, which nothing else in the daemon uses.
  undici.setGlobalDispatcher(agent);
  const client = await AcmeClient.init(settings.authority).catch((error: unknown) => {
    if (!(error instanceof SyntaxError)) throw error;
  });
  if (!client?.directory?.newOrder) throw new Error('that address is not an ACME directory');
  throwRefusals(client);
  const account = await register(client, accountKey, settings.contact);
  const orderAt = (url: string) => AcmeOrder.init({ account, url });
  return {
    begin: async (name) => (await account.createOrder({ domains: [name] })).url,
    advance: async ({ url, key }) => advance(await orderAt(url), key),
  };
}

/** The library's own call would create a new key, but the proxies already answer challenges for this one. */
async function register(client: AcmeClient, key: string, email: string): Promise<AcmeAccount> {
  const keyPair = await CryptoKeyUtils.importKeyPairFromPemPrivateKey(key);
  const { crv, kty, x, y } = await crypto.subtle.exportKey('jwk', keyPair.publicKey);
  const contact = email ? [`mailto:${email}`] : [];
  const response = await client.jwsFetch(client.directory.newAccount, {
    privateKey: keyPair.privateKey,
    protected: { jwk: { crv, kty, x, y } },
    payload: { termsOfServiceAgreed: true, contact },
  });
  const known = accountShape.parse(await response.json()).contact ?? [];
  const account = await client.login({ keyPair });
  if (known.join() !== contact.join()) await account.update({ emails: email ? [email] : [] });
  return account;
}

async function advance(order: AcmeOrder, key: string): Promise<OrderState> {
  const { status, finalize, error } = orderShape.parse(await order.fetch());
  if (status === 'valid') return { chain: await order.getCertificate() };
  if (status === 'processing') return {};
  if (status === 'ready') {
    // The library's own call would create a key that is stored nowhere when the authority issues its certificate.
    const keyPair = await CryptoKeyUtils.importKeyPairFromPemPrivateKey(key);
    const csr = (await createNameRequest(order.domains[0] ?? '', keyPair)).toString('base64url');
    await (await order.account.jwsFetch(finalize, { payload: { csr } })).body?.cancel();
    return {};
  }
  const challenge = order.authorizations[0]?.findChallenge('http-01');
  if (challenge === undefined) throw new Refusal('the authority offers no challenge over HTTP for this name', true);
  const tried = challengeShape.parse(await challenge.fetch());
  if (tried.error && tried.status === 'invalid') return { invalid: textOf(tried.error) };
  if (status !== 'pending')
    throw new Refusal(`the order is ${printable(status)}${error ? `: ${textOf(error)}` : ''}`, true);
  return tried.status === 'pending' ? { submit: async () => void (await challenge.submit()) } : {};
}
