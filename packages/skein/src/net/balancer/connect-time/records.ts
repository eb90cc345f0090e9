/** Encodes and decodes entries of the BPF maps, as declared in connect-time.bpf.c. Numbers are in host byte order. */
import { endianness } from 'node:os';
import { formatAddress, parseAddress } from '@skein/netlink';

/** RFC 4291 section 2.5.5.2 */
const ipv4Mapped = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff);
const ADDRESS_SIZE = 16;
const COOKIE_SIZE = 8;
const INDEX_SIZE = 8;
const writeWord = endianness() === 'LE' ? 'writeBigUInt64LE' : 'writeBigUInt64BE';

/** struct address */
export function addressValue(address: string): Buffer {
  const bytes = parseAddress(address);
  return bytes.length === ADDRESS_SIZE ? Buffer.from(bytes) : Buffer.concat([ipv4Mapped, bytes]);
}

/** Decodes struct address. */
export function addressOfValue(value: Uint8Array): string {
  const isIpv4 = Buffer.from(value.subarray(0, ipv4Mapped.length)).equals(ipv4Mapped);
  return formatAddress(isIpv4 ? value.subarray(ipv4Mapped.length) : value);
}

/** struct service_key. @param namespace cookie of the network namespace. */
export const serviceKey = (namespace: bigint, virtualIp: string): Buffer =>
  Buffer.concat([words64(namespace), addressValue(virtualIp)]);

/** struct service. @param turn of connections and of datagrams. */
export const serviceValue = (tasks: number, turn: number): Buffer =>
  Buffer.from(new Uint32Array([tasks, turn, turn]).buffer);

/** Decodes the number of tasks in struct service. */
export const taskCount = (value: Uint8Array): number => new Uint32Array(value.slice().buffer)[0] ?? 0;

/** struct task_key */
export const taskKey = (namespace: bigint, virtualIp: string, index: number): Buffer =>
  taskKeyOf(serviceKey(namespace, virtualIp), index);

/** Like `taskKey`, for the many tasks of one service. @param service struct service_key */
export function taskKeyOf(service: Buffer, index: number): Buffer {
  const key = Buffer.allocUnsafe(service.length + INDEX_SIZE);
  key.set(service);
  key[writeWord](BigInt(index), service.length);
  return key;
}

/** Decodes struct service_key, which is also the beginning of struct task_key. */
export const serviceOfKey = (key: Uint8Array): { namespace: bigint; virtualIp: string } => ({
  namespace: readCookie(key),
  virtualIp: addressOfValue(key.subarray(COOKIE_SIZE, COOKIE_SIZE + ADDRESS_SIZE)),
});

/** A connection or a flow of datagrams that was balanced at the socket. */
export interface BalancedConnection {
  /** Cookie of the socket. */
  readonly cookie: bigint;
  /** Cookie of the network namespace. */
  readonly namespace: bigint;
  readonly virtualIp: string;
  /** struct address, in hexadecimal. */
  readonly task: string;
}

/** Decodes an entry of `connections` or `flows`. */
export const balancedConnection = (key: Uint8Array, value: Uint8Array): BalancedConnection => ({
  cookie: readCookie(key),
  ...serviceOfKey(value),
  task: Buffer.from(value.subarray(COOKIE_SIZE + ADDRESS_SIZE)).toString('hex'),
});

const readCookie = (value: Uint8Array): bigint => new BigUint64Array(value.slice(0, COOKIE_SIZE).buffer)[0] ?? 0n;
const words64 = (value: bigint): Buffer => Buffer.from(new BigUint64Array([value]).buffer);
