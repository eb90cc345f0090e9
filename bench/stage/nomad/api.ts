/** A client for Nomad's HTTP API, which listens only inside the lab. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { connectTcpIn, NetworkNamespace } from '@skein/netlink';

const port = 4646;
const timeoutMs = 60_000;

/**
 * @param namespacePath the network namespace of the agent's host.
 * @returns the parsed answer, or undefined if it is empty.
 * @throws Error with the answer unless the request succeeds.
 */
export async function callNomad<T>(namespacePath: string, method: string, path: string, body?: object): Promise<T> {
  const signal = AbortSignal.timeout(timeoutMs);
  using namespace = NetworkNamespace.open(namespacePath);
  const socket = await connectTcpIn(namespace, { address: '127.0.0.1', port, signal });
  const call = request({ method, path: `/v1${path}`, signal, createConnection: () => socket });
  call.end(body && JSON.stringify(body));
  const [response] = (await once(call, 'response')) as [IncomingMessage];
  // A failure after the headers has to end the reading below.
  call.on('error', (error) => response.destroy(error));
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(`Nomad: ${method} ${path}: ${response.statusCode} ${answer}`);
  return (answer === '' ? undefined : JSON.parse(answer)) as T;
}
