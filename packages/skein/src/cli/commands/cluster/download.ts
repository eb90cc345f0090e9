/** Downloads a file that will run as root. Like curl, it uses the proxy of the environment, and the system's authorities. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { CommandError } from '../../../base/command-error.ts';
import { errorText } from '../../../base/errors.ts';
import { withTimeout } from '../../../base/time/clock.ts';
import type { Context } from '../../command/command.ts';

const downloadMs = 30 * 60_000;
const silenceMs = 60_000;
const maximumBytes = 512 * 1024 * 1024;
const maximumRedirects = 10;

export type Downloader = Pick<Context, 'environment' | 'signal'>;

/** The server has no such file. */
export class NotFound extends CommandError {}

/** @throws CommandError */
export async function download(url: string, { environment, signal }: Downloader): Promise<Buffer> {
  let status: number | undefined;
  try {
    const response = await follow(new URL(url), { environment, signal: withTimeout(signal, downloadMs) });
    status = response.statusCode;
    if (status === 200) return await bodyOf(response);
    response.destroy();
    throw new Error(`the server answered with status ${status}`);
  } catch (cause) {
    signal.throwIfAborted();
    // OpenSSL's own words for this only name a line of its source.
    const lacksTls = cause instanceof Error && 'code' in cause && cause.code === 'EPROTO';
    const reason = lacksTls ? 'the TLS handshake has failed: check that this port serves HTTPS' : errorText(cause);
    throw new (status === 404 ? NotFound : CommandError)(`cannot download ${url}: ${reason}`, 1, { cause });
  }
}

async function follow(first: URL, downloader: Downloader): Promise<IncomingMessage> {
  for (let url = first, redirects = 0; redirects <= maximumRedirects; redirects++) {
    const response = await request(url, downloader);
    const { statusCode = 0, headers } = response;
    if (statusCode < 300 || statusCode >= 400 || headers.location === undefined) return response;
    response.destroy();
    url = new URL(headers.location, url);
  }
  throw new Error(`the server redirects more than ${maximumRedirects} times`);
}

async function request(url: URL, { environment, signal }: Downloader): Promise<IncomingMessage> {
  const isLocal = url.protocol === 'http:' && ['localhost', '127.0.0.1', '[::1]'].includes(url.hostname);
  if (url.protocol !== 'https:' && !isLocal) throw new Error('use https://, because the package runs as root');
  // Every command would start later if this file imported them.
  const [http, https, { getCACertificates }] = await Promise.all([
    import('node:http'),
    import('node:https'),
    import('node:tls'),
  ]);
  const options = { signal, timeout: silenceMs };
  const ca = isLocal ? [] : [...getCACertificates('system'), ...getCACertificates('default')];
  const sent = isLocal
    ? http.get(url, { ...options, agent: false })
    : https.get(url, { ...options, ca, agent: new https.Agent({ proxyEnv: environment, timeout: silenceMs }) });
  let response: IncomingMessage | undefined;
  sent.on('timeout', () => (response ?? sent).destroy(new Error(`the server was silent for ${silenceMs / 1000} s`)));
  [response] = (await once(sent, 'response')) as [IncomingMessage];
  // A later error would otherwise end the process.
  sent.on('error', (error) => response?.destroy(error));
  return response;
}

async function bodyOf(response: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > maximumBytes) throw new Error('the file is too large for a package');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
