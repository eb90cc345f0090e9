/** Looks up a name as a program in the container would: at 127.0.0.11. */
import { once } from 'node:events';
import { formatAddress, NetworkNamespace, udpClientIn } from '@skein/netlink';
import { resolverAddress } from '../../net/discovery/index.ts';
import { headerSize, isResponseTo, recordType, responseCodeOf } from '../../net/discovery/message.ts';
import type { Family } from '../model/trace.ts';

const domainPort = 53;
const timeoutMs = 1_000;
const internetClass = 1;
const queryId = 0x5452;
const recursionDesired = 0x0100;

/** The answer of the container's DNS server. */
export interface NameAnswer {
  readonly addresses: readonly string[];
  /** `answered`, `not found`, `no answer`. */
  readonly outcome: 'answered' | 'not found' | 'no answer';
}

/** @param path nsfs file of the container's network namespace. */
export async function lookUp(path: string, name: string, family: Family, signal: AbortSignal): Promise<NameAnswer> {
  const type = family === 'ipv4' ? recordType.A : recordType.AAAA;
  const question = encodeQuestion(name, type);
  using namespace = NetworkNamespace.open(path);
  const socket = await udpClientIn(namespace, { address: resolverAddress, port: domainPort });
  try {
    const answered = once(socket, 'message', { signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]) });
    const header = Buffer.alloc(headerSize);
    header.writeUInt16BE(queryId, 0);
    header.writeUInt16BE(recursionDesired, 2);
    header.writeUInt16BE(1, 4);
    socket.send(Buffer.concat([header, question]));
    const [message] = (await answered) as [Buffer];
    if (!isResponseTo(message, queryId, question)) return { addresses: [], outcome: 'no answer' };
    const addresses = addressesIn(message, headerSize + question.length, type);
    if (addresses.length > 0) return { addresses, outcome: 'answered' };
    return { addresses, outcome: responseCodeOf(message) === 2 ? 'no answer' : 'not found' };
  } catch {
    signal.throwIfAborted();
    return { addresses: [], outcome: 'no answer' };
  } finally {
    socket.close();
  }
}

function encodeQuestion(name: string, type: number): Buffer {
  const labels = name.replace(/\.$/, '').split('.');
  const parts = labels.flatMap((label) => [Buffer.of(label.length), Buffer.from(label, 'latin1')]);
  return Buffer.concat([...parts, Buffer.of(0, 0, type, 0, internetClass)]);
}

/** RFC 1035 section 4.1.3. Other records, such as CNAME, are skipped. */
function addressesIn(message: Buffer, start: number, type: number): string[] {
  const found: string[] = [];
  let at = start;
  for (let left = message.readUInt16BE(6); left > 0 && at + 12 <= message.length; left--) {
    while (at < message.length && (message[at] ?? 0) !== 0 && (message[at] ?? 0) < 0xc0) at += (message[at] ?? 0) + 1;
    at += (message[at] ?? 0) >= 0xc0 ? 2 : 1;
    if (at + 10 > message.length) break;
    const [recordKind, length] = [message.readUInt16BE(at), message.readUInt16BE(at + 8)];
    const data = message.subarray(at + 10, at + 10 + length);
    if (recordKind === type && (length === 4 || length === 16)) found.push(formatAddress(data));
    at += 10 + length;
  }
  return found;
}
