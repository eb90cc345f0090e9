/**
 * A program that makes the attempts on its standard input, and prints their answers. It runs on the tasks' host, because
 * virtual IPs are translated only for that host's processes.
 */
import { once } from 'node:events';
import { json, text } from 'node:stream/consumers';
import { connectTcpIn, NetworkNamespace, udpClientIn } from '@skein/netlink';

export interface Attempt {
  /** The client's namespace. */
  readonly path: string;
  readonly protocol: 'tcp' | 'udp';
  readonly address: string;
  readonly port: number;
  /** The content of its datagram. */
  readonly id: string;
}

const timeoutMs = 700;

/** @returns '' if there is none. */
async function answerTo({ path, protocol, address, port, id }: Attempt): Promise<string> {
  using namespace = NetworkNamespace.open(path);
  try {
    if (protocol === 'tcp') return await text(await connectTcpIn(namespace, { address, port, timeoutMs }));
    await using socket = await udpClientIn(namespace, { address, port });
    socket.send(id);
    return String((await once(socket, 'message', { signal: AbortSignal.timeout(timeoutMs) }))[0]);
  } catch (error) {
    if (!/ECONNRE|ETIMEDOUT|UNREACH|EACCES|EPERM|EADDRNOTAVAIL|AbortError/.test(String(error))) throw error;
    return '';
  }
}

const answers: Record<string, string> = {};
for (const attempts of Map.groupBy((await json(process.stdin)) as Attempt[], ({ path }) => path).values())
  await Promise.all(attempts.map(async (attempt) => Object.assign(answers, { [attempt.id]: await answerTo(attempt) })));
process.stdout.write(JSON.stringify(answers));
