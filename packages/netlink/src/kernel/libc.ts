/**
 * Calls into the C library. Each function succeeds or throws a SystemError. All run synchronously on the calling
 * thread. Never use koffi's `.async` here: `setns` and `unshare` change only the thread that calls them.
 */
import { closeSync } from 'node:fs';
import koffi from 'koffi';
import { hasCode, SystemError } from '../errors.ts';
import { littleEndian } from '../wire/struct.ts';
import { F_DUPFD_CLOEXEC, MSG_DONTWAIT, O_CLOEXEC, SO_RCVBUF, SO_RCVBUFFORCE, SOL_SOCKET } from './constants.ts';

const libc = koffi.load(null);
const c = {
  socket: libc.func('int socket(int domain, int type, int protocol)'),
  bind: libc.func('int bind(int fd, const void *address, uint32_t length)'),
  connect: libc.func('int connect(int fd, const void *address, uint32_t length)'),
  listen: libc.func('int listen(int fd, int backlog)'),
  setsockopt: libc.func('int setsockopt(int fd, int level, int name, const void *value, uint32_t length)'),
  getsockopt: libc.func('int getsockopt(int fd, int level, int name, void *value, void *length)'),
  // ssize_t is int64_t on 64-bit Linux; koffi does not know the name.
  send: libc.func('int64_t send(int fd, const void *data, size_t length, int flags)'),
  sendto: libc.func('int64_t sendto(int fd, const void *data, size_t length, int flags, void *address, uint32_t size)'),
  recv: libc.func('int64_t recv(int fd, void *buffer, size_t length, int flags)'),
  recvfrom: libc.func('int64_t recvfrom(int fd, void *buffer, size_t length, int flags, void *address, void *size)'),
  recvmmsg: libc.func('int recvmmsg(int fd, void *headers, uint32_t count, int flags, void *timeout)'),
  sendmmsg: libc.func('int sendmmsg(int fd, void *headers, uint32_t count, int flags)'),
  poll: libc.func('int poll(void *fds, unsigned long count, int timeout)'),
  dup3: libc.func('int dup3(int from, int to, int flags)'),
  // Variadic in C; declared here for F_DUPFD_CLOEXEC.
  fcntl: libc.func('int fcntl(int fd, int command, int argument)'),
  ioctl: libc.func('int ioctl(int fd, unsigned long request, void *argument)'),
  getpagesize: libc.func('int getpagesize()'),
  mmap: libc.func('void *mmap(void *address, size_t length, int protection, int flags, int fd, int64_t offset)'),
  munmap: libc.func('int munmap(void *address, size_t length)'),
  setns: libc.func('int setns(int fd, int type)'),
  unshare: libc.func('int unshare(int flags)'),
  mount: libc.func(
    'int mount(const char *source, const char *target, const char *type, unsigned long flags, void *data)',
  ),
  umount2: libc.func('int umount2(const char *target, int flags)'),
  // Variadic in C; declared here for bpf(2), which the C library does not wrap.
  syscall: libc.func('int64_t syscall(int64_t number, int64_t command, void *attributes, uint64_t size)'),
  // The same for pidfd_open(2) and pidfd_getfd(2).
  syscallOfNumbers: libc.func('int64_t syscall(int64_t number, int64_t first, int64_t second, int64_t third)'),
};

const EINTR = 4;
const mallocTrim = optional('int malloc_trim(size_t pad)');

function optional(prototype: string): ((argument: number) => number) | undefined {
  try {
    return libc.func(prototype);
  } catch {
    return undefined;
  }
}

/** Repeats a call that a signal interrupts. @throws SystemError if the result is negative. */
function must(operation: string, call: () => number): number {
  for (;;) {
    const result = call();
    if (result >= 0) return result;
    const errno = koffi.errno();
    if (errno !== EINTR) throw new SystemError(operation, errno);
  }
}

export function socket(domain: number, type: number, protocol: number): number {
  return moveUp(must('socket', () => c.socket(domain, type, protocol)));
}

/** Lower numbers are kept free for libraries that use select(2), which ends at FD_SETSIZE. */
const FIRST_HIGH_DESCRIPTOR = 1024;

/**
 * Moves a descriptor to a high number.
 * @returns the new number, or `fd` itself if RLIMIT_NOFILE allows no high number.
 */
export function moveUp(fd: number): number {
  const high = c.fcntl(fd, F_DUPFD_CLOEXEC, FIRST_HIGH_DESCRIPTOR);
  if (high < 0) return fd;
  closeSync(fd);
  return high;
}

/** Returns freed memory to the kernel. Does nothing if the C library is not glibc. */
export function returnFreedMemory(): void {
  mallocTrim?.(0);
}

export function bind(fd: number, address: Uint8Array, operation = 'bind'): void {
  must(operation, () => c.bind(fd, address, address.length));
}

export function connect(fd: number, address: Uint8Array, operation = 'connect'): void {
  must(operation, () => c.connect(fd, address, address.length));
}

export function listen(fd: number, backlog: number): void {
  must('listen', () => c.listen(fd, backlog));
}

/** Sets an option. A number is passed as a C int. */
export function setSocketOption(fd: number, level: number, name: number, value: number | Uint8Array): void {
  const bytes = typeof value === 'number' ? new Uint8Array(new Int32Array([value]).buffer) : value;
  must(`setsockopt ${level}/${name}`, () => c.setsockopt(fd, level, name, bytes, bytes.length));
}

/** Sets the size of the receive buffer. Exceeding net.core.rmem_max needs CAP_NET_ADMIN. */
export function setReceiveBuffer(fd: number, bytes: number): void {
  try {
    setSocketOption(fd, SOL_SOCKET, SO_RCVBUFFORCE, bytes);
  } catch (error) {
    if (!hasCode(error, 'EPERM')) throw error;
    setSocketOption(fd, SOL_SOCKET, SO_RCVBUF, bytes);
  }
}

/** Reads an option. @param room its size in bytes, or a buffer that has the question. */
export function getSocketOption(fd: number, level: number, name: number, room: number | Uint8Array): Uint8Array {
  const value = typeof room === 'number' ? new Uint8Array(room) : room;
  const length = new Uint32Array([value.length]);
  must(`getsockopt ${level}/${name}`, () => c.getsockopt(fd, level, name, value, length));
  return value.subarray(0, length[0]);
}

export function send(fd: number, data: Uint8Array, flags = 0): number {
  return must('send', () => c.send(fd, data, data.length, flags));
}

export function sendTo(fd: number, data: Uint8Array, to: Uint8Array, operation = 'sendto'): number {
  return must(operation, () => c.sendto(fd, data, data.length, 0, to, to.length));
}

/** Receives one datagram and returns its length. With MSG_TRUNC in `flags`, that may exceed the buffer. */
export function receive(fd: number, buffer: Uint8Array, flags = 0): number {
  return must('recv', () => c.recv(fd, buffer, buffer.length, flags));
}

/** Like `receive`, and writes the sender's sockaddr into `address`. */
export function receiveFrom(fd: number, buffer: Uint8Array, flags: number, address: Uint8Array): number {
  const size = new Uint32Array([address.length]);
  return must('recvfrom', () => c.recvfrom(fd, buffer, buffer.length, flags, address, size));
}

/** Calls poll(2) for one descriptor. Returns the events that are ready, or 0 after the timeout. */
export function poll(fd: number, events: number, timeoutMs: number): number {
  return pollEach([fd], events, timeoutMs)[0] ?? 0;
}

/** Like `poll`, for several descriptors. */
export function pollEach(fds: readonly number[], events: number, timeoutMs: number): number[] {
  // struct pollfd { int fd; short events; short revents; }
  const entries = Buffer.allocUnsafe(8 * fds.length);
  const view = new DataView(entries.buffer, entries.byteOffset);
  for (const [index, fd] of fds.entries()) {
    view.setInt32(8 * index, fd, littleEndian);
    view.setInt16(8 * index + 4, events, littleEndian);
  }
  must('poll', () => c.poll(entries, fds.length, timeoutMs));
  return fds.map((_, index) => view.getInt16(8 * index + 6, littleEndian));
}

/** Returns another descriptor of the same open file. Child processes do not inherit it. */
export function duplicate(fd: number): number {
  return moveUp(must('dup', () => c.fcntl(fd, F_DUPFD_CLOEXEC, 0)));
}

/** Makes `to` refer to the same open file as `from`. Child processes do not inherit it. */
export function duplicateTo(from: number, to: number): void {
  must('dup3', () => c.dup3(from, to, O_CLOEXEC));
}

export function ioctl(fd: number, request: number, argument: Uint8Array, operation: string): void {
  must(operation, () => c.ioctl(fd, request, argument));
}

export function setns(fd: number, type: number): void {
  must('setns', () => c.setns(fd, type));
}

export function unshare(flags: number): void {
  must('unshare', () => c.unshare(flags));
}

export function bindMount(source: string, target: string): void {
  must(`mount --bind ${source} ${target}`, () => c.mount(source, target, 'none', MS_BIND, null));
}

export function unmount(target: string, flags: number): void {
  must(`umount ${target}`, () => c.umount2(target, flags));
}

/** Calls bpf(2). The kernel may write into `attributes`. */
export function bpf(command: number, attributes: Uint8Array, operation: string): number {
  const number = bpfNumbers[process.arch];
  if (number === undefined) throw new SystemError(operation, ENOSYS);
  return must(operation, () => Number(c.syscall(number, command, attributes, attributes.length)));
}

/** Duplicates a descriptor of another process. @throws SystemError ESRCH or EBADF if it is gone. */
export function duplicateFrom(pid: number, fd: number): number {
  const process = must('pidfd_open', () => Number(c.syscallOfNumbers(PIDFD_OPEN, pid, 0, 0)));
  try {
    return must('pidfd_getfd', () => Number(c.syscallOfNumbers(PIDFD_GETFD, process, fd, 0)));
  } finally {
    closeSync(process);
  }
}

/** Never waits. @returns 0 also after an error: the socket's owner gets a lasting one with its next single call. */
export function receiveMany(fd: number, headers: Uint8Array, count: number): number {
  return Math.max(0, c.recvmmsg(fd, headers, count, MSG_DONTWAIT, null));
}

/** Never waits. @returns how many datagrams were sent. The caller learns the reason by sending the next one alone. */
export function sendMany(fd: number, headers: Uint8Array, count: number): number {
  return Math.max(0, c.sendmmsg(fd, headers, count, MSG_DONTWAIT));
}

export const pageSize = (): number => c.getpagesize();

/** PROT_READ and PROT_WRITE, MAP_SHARED and MAP_FAILED, sys/mman.h */
const protections = { read: 1, write: 3 } as const;
const MAP_SHARED = 1;
const MAP_FAILED = 2n ** 64n - 1n;

/** Shares memory with a descriptor. Using the bytes after their disposal kills the process. */
export function mapMemory(
  fd: number,
  offset: number,
  length: number,
  access: keyof typeof protections,
): Disposable & { readonly bytes: ArrayBuffer } {
  const start: unknown = c.mmap(null, length, protections[access], MAP_SHARED, fd, offset);
  if (BigInt.asUintN(64, koffi.address(start)) === MAP_FAILED) throw new SystemError('mmap', koffi.errno());
  return {
    bytes: koffi.view(start, length),
    [Symbol.dispose]: () => void must('munmap', () => c.munmap(start, length)),
  };
}

/** Returns the memory address of a buffer, for structs that contain pointers. */
export function address(bytes: Uint8Array): bigint {
  return BigInt(koffi.address(bytes));
}

/** asm/unistd.h: __NR_bpf by process.arch */
const bpfNumbers: Readonly<Record<string, number>> = { x64: 321, arm64: 280, riscv64: 280 };
/** The same on all architectures (asm-generic/unistd.h). */
const PIDFD_OPEN = 434;
const PIDFD_GETFD = 438;
const ENOSYS = 38;

/** linux/mount.h */
const MS_BIND = 0x1000;

/** Runs the steps that set a new descriptor up, and closes it if they fail. */
export function closeOnError<T>(fd: number, action: () => T): T {
  try {
    return action();
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}
