/**
 * Network namespaces: create, open, enter and delete them. A new namespace is bind-mounted at a path, so it outlives
 * the process.
 *
 * The kernel assigns a namespace to each *thread*. `run` moves the calling thread into the namespace, calls a function,
 * and moves the thread back. The function must be synchronous, or other code would run in the wrong namespace. Sockets
 * opened inside stay in that namespace, wherever they are used.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { hasCode, SystemError } from './errors.ts';
import {
  AF_INET,
  CLONE_NEWNET,
  MNT_DETACH,
  NSFS_MAGIC,
  SO_NETNS_COOKIE,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOL_SOCKET,
  UMOUNT_NOFOLLOW,
} from './kernel/constants.ts';
import { bindMount, getSocketOption, ioctl, moveUp, setns, socket, unmount, unshare } from './kernel/libc.ts';

/** The namespace of the calling thread; /proc/self would be that of the main thread. */
const CURRENT = '/proc/thread-self/ns/net';
const EEXIST = 17;
const EINVAL = 22;
/** After a crash, mounts may be stacked on one path. BOUNDED: this is the most that `delete` removes. */
const MAX_STACKED_MOUNTS = 16;

/** Where the thread is: in its own namespace, which stays open, or in that of the innermost `run`. */
let here: NetworkNamespace | undefined;

export class NetworkNamespace implements Disposable {
  /** Descriptor of the namespace. It keeps the namespace alive until this object is disposed. */
  readonly fd: number;
  /** Identifies the namespace: all handles of one namespace have the same inode. */
  readonly inode: bigint;
  /** The path that was opened. */
  readonly path: string;
  #open = true;

  private constructor(fd: number, path: string) {
    this.fd = fd;
    this.path = path;
    this.inode = fstatSync(fd, { bigint: true }).ino;
  }

  /** Opens the namespace of the calling thread. */
  static current(): NetworkNamespace {
    return new NetworkNamespace(moveUp(openSync(CURRENT, 'r')), CURRENT);
  }

  /**
   * Opens a namespace by any of its paths: a bind mount, /proc/<pid>/ns/net or /proc/self/fd/<fd>.
   * @throws Error with code ENOENT if the file does not exist; SystemError EINVAL if it is not a namespace.
   */
  static open(path: string): NetworkNamespace {
    const fd = moveUp(openSync(path, 'r'));
    if (isNamespaceFile(`/proc/self/fd/${fd}`)) return new NetworkNamespace(fd, path);
    closeSync(fd);
    throw new SystemError(`open network namespace ${path}`, EINVAL, 'not a namespace (nothing is mounted there)');
  }

  /** Whether a namespace is mounted at the path. */
  static exists(path: string): boolean {
    return existsSync(path) && isNamespaceFile(path);
  }

  /**
   * Creates a namespace and bind-mounts it at `path`. The file and its folder are created. An empty file, such as a
   * crash leaves, is reused. Equivalent to `ip netns add NAME`, which uses the path /run/netns/NAME.
   * @param options.loopback bring `lo` up; in a new namespace it is down.
   * @param options.from mount the namespace at this path instead of a new one, as `ip netns attach` does.
   * @throws SystemError EEXIST if a namespace is mounted at the path, or a file with content is there.
   */
  static create(path: string, options: { loopback?: boolean; from?: string | undefined } = {}): NetworkNamespace {
    using existing = options.from === undefined ? undefined : NetworkNamespace.open(options.from);
    createMountPoint(path);
    here ??= NetworkNamespace.current();
    try {
      if (existing) setns(existing.fd, CLONE_NEWNET);
      else unshare(CLONE_NEWNET);
      try {
        bindMount(CURRENT, path);
        if (options.loopback) setLoopbackUp();
      } finally {
        setns(here.fd, CLONE_NEWNET);
      }
      return NetworkNamespace.open(path);
    } catch (error) {
      NetworkNamespace.delete(path);
      throw error;
    }
  }

  /** Creates a namespace that has no path and exists until the result is disposed. */
  static temporary(): NetworkNamespace {
    here ??= NetworkNamespace.current();
    unshare(CLONE_NEWNET);
    try {
      return NetworkNamespace.current();
    } finally {
      setns(here.fd, CLONE_NEWNET);
    }
  }

  /**
   * Unmounts the namespace and removes its file. Does nothing if the path does not exist. The kernel frees the
   * namespace and its links when no process, descriptor or socket uses it any more. Equivalent to `ip netns delete
   * NAME`.
   */
  static delete(path: string): void {
    for (let mounts = 0; mounts < MAX_STACKED_MOUNTS; mounts++) {
      try {
        unmount(path, MNT_DETACH | UMOUNT_NOFOLLOW);
      } catch (error) {
        // EINVAL: no mount is left on the path.
        if (hasCode(error, 'EINVAL', 'ENOENT')) break;
        throw error;
      }
    }
    rmSync(path, { force: true });
  }

  /**
   * Calls `action` inside the namespace and returns its result. Equivalent to `nsenter --net=PATH`.
   * @throws TypeError if `action` returns a promise: code after its first `await` would run outside the namespace.
   */
  run<T>(action: () => T): T {
    if (!this.#open) throw new TypeError(`network namespace ${this.path} is disposed`);
    here ??= NetworkNamespace.current();
    const result = this.equals(here) ? action() : this.#enter(here, action);
    if (isThenable(result)) {
      throw new TypeError('NetworkNamespace.run: the action must be synchronous, it returned a promise');
    }
    return result;
  }

  #enter<T>(outer: NetworkNamespace, action: () => T): T {
    setns(this.fd, CLONE_NEWNET);
    here = this;
    try {
      return action();
    } finally {
      setns(outer.fd, CLONE_NEWNET);
      here = outer;
    }
  }

  /**
   * Returns the number by which BPF programs identify the namespace. It is unique until the next reboot. Needs Linux
   * 5.14.
   */
  cookie(): bigint {
    return this.run(() => {
      const fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
      try {
        const [cookie = 0n] = new BigUint64Array(getSocketOption(fd, SOL_SOCKET, SO_NETNS_COOKIE, 8).slice().buffer);
        return cookie;
      } finally {
        closeSync(fd);
      }
    });
  }

  /** @returns the cookies of all namespaces in which a process runs. */
  static cookiesInUse(): Set<bigint> {
    const cookies = new Map<bigint, bigint>();
    for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
      try {
        const path = `/proc/${pid}/ns/net`;
        const { ino } = statSync(path, { bigint: true });
        if (cookies.has(ino)) continue;
        using namespace = NetworkNamespace.open(path);
        cookies.set(ino, namespace.cookie());
      } catch (error) {
        // The process has ended, or is outside this process's reach.
        if (!hasCode(error, 'ENOENT', 'ESRCH', 'EACCES', 'EPERM')) throw error;
      }
    }
    return new Set(cookies.values());
  }

  /** Whether both are handles of the same namespace. */
  equals(other: NetworkNamespace): boolean {
    return this.inode === other.inode;
  }

  /** Closes the descriptor. The namespace stays if it is mounted or in use. Safe to call again. */
  [Symbol.dispose](): void {
    if (!this.#open) return;
    this.#open = false;
    closeSync(this.fd);
  }
}

const isNamespaceFile = (path: string): boolean => statfsSync(path).type === NSFS_MAGIC;

const isThenable = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function';

/** Creates the file to mount on, or reuses an empty one where nothing is mounted. */
function createMountPoint(path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  try {
    closeSync(openSync(path, 'wx', 0o444));
  } catch (error) {
    if (!hasCode(error, 'EEXIST')) throw error;
    const fd = openSync(path, 'r');
    const leftover = !isNamespaceFile(`/proc/self/fd/${fd}`) && fstatSync(fd).isFile() && fstatSync(fd).size === 0;
    closeSync(fd);
    if (!leftover) throw new SystemError(`create network namespace ${path}`, EEXIST);
  }
}

// linux/sockios.h and net/if.h: struct ifreq { char ifr_name[16]; short ifr_flags; … } is 40 bytes
const SIOCSIFFLAGS = 0x8914;
const IFREQ_SIZE = 40;
const IFREQ_FLAGS_OFFSET = 16;
const IFF_UP = 1;

/** Brings `lo` up in the namespace of the calling thread. One ioctl is cheaper than a netlink connection. */
function setLoopbackUp(): void {
  const request = new ArrayBuffer(IFREQ_SIZE);
  new Uint8Array(request).set(Buffer.from('lo'));
  new Int16Array(request, IFREQ_FLAGS_OFFSET, 1)[0] = IFF_UP;
  const fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  try {
    ioctl(fd, SIOCSIFFLAGS, new Uint8Array(request), 'bring lo up');
  } finally {
    closeSync(fd);
  }
}
