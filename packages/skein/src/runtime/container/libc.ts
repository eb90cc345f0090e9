/** System calls that Node does not provide. */
import { closeSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import koffi from 'koffi';

const library = koffi.load(null);
const functions = {
  mkfifo: library.func('int mkfifo(const char *path, uint32_t mode)'),
  fcntl: library.func('int fcntl(int file, int command, int argument)'),
  lgetxattr: library.func('long lgetxattr(const char *path, const char *name, void *value, size_t size)'),
  mount: library.func(
    'int mount(const char *source, const char *target, const char *type, ulong flags, const char *data)',
  ),
  inotify_init1: library.func('int inotify_init1(int flags)'),
  inotify_add_watch: library.func('int inotify_add_watch(int instance, const char *path, uint32_t mask)'),
  umount2: library.func('int umount2(const char *target, int flags)'),
  // glibc exports mknodat only since 2.33, and the others since 2.36. syscall(2) takes each number as a long.
  mknodat: library.func('long syscall(long number, long directory, const char *path, long mode, long device)'),
  open_tree: library.func('long syscall(long number, long directory, const char *path, long flags)'),
  move_mount: library.func(
    'long syscall(long number, long source, const char *sourcePath, long target, const char *targetPath, long flags)',
  ),
  mount_setattr: library.func(
    'long syscall(long number, long directory, const char *path, long flags, void *attributes, size_t size)',
  ),
};
/** asm-generic/unistd.h. x64 has its own numbers for older calls (asm/unistd_64.h). */
const numbers = {
  mknodat: process.arch === 'x64' ? 259 : 33,
  open_tree: 428,
  move_mount: 429,
  mount_setattr: 442,
} as const;

/** sys/mount.h. */
export const mountFlags = { readOnly: 1, noSetuid: 2, noDevices: 4 } as const;
const detach = 2;
const noFollow = 8;

/** @throws Error with the system's code. */
export function mkfifo(path: string, mode: number): void {
  check(functions.mkfifo(path, mode), `mkfifo ${path}`);
}

/** linux/fcntl.h: F_SETPIPE_SZ. */
const setPipeSize = 1031;

/** Asks for a larger pipe. If the kernel refuses, the pipe keeps its size. */
export function widenPipe(pipe: number, bytes: number): void {
  functions.fcntl(pipe, setPipeSize, bytes);
}

/** @param mode with the file's type. @throws Error with the system's code. */
export function mknod(path: string, mode: number, major: number, minor: number): void {
  // The kernel's numbers have 12 and 20 bits (linux/kdev_t.h: new_encode_dev).
  const device = ((minor & 0xff) | ((major & 0xfff) << 8) | ((minor & 0xfff00) << 12)) >>> 0;
  check(functions.mknodat(numbers.mknodat, currentDirectory, path, mode, device), `mknod ${path}`);
}

/** @returns whether a directory of a layer hides those below it (kernel Documentation/filesystems/overlayfs.rst). */
export function isOpaque(path: string): boolean {
  const value = Buffer.alloc(1);
  return functions.lgetxattr(path, 'trusted.overlay.opaque', value, value.length) === 1 && value.toString() === 'y';
}

/** @throws Error with the system's code. */
export function mount(type: string, target: string, flags: number, options: string): void {
  check(functions.mount(type, target, type, flags, options), `mount ${type} at ${target}`);
}

/** Detaches a mount from the file tree. Open files in it stay usable, and it ends with the last of them. */
export function detachMount(target: string): void {
  check(functions.umount2(target, detach | noFollow), `umount ${target}`);
}

/** linux/fcntl.h and linux/mount.h. */
const currentDirectory = -100;
const [emptyPath, recursive] = [0x1000, 0x8000];
const [cloneFlag, closeOnExec] = [1, 0x80000];
/** MOVE_MOUNT_F_EMPTY_PATH and MOVE_MOUNT_T_EMPTY_PATH. */
const betweenOpenFiles = 0x4 | 0x40;
const [readOnlyAttribute, privatePropagation] = [1n, BigInt(1 << 18)];

/** @returns an open copy of a mount, outside the file tree. It ends when it is closed, unless it is attached. */
export function cloneTree(path: string, withMountsBelow: boolean): number {
  const flags = cloneFlag | closeOnExec | (withMountsBelow ? recursive : 0);
  const tree = functions.open_tree(numbers.open_tree, currentDirectory, path, flags);
  check(Math.min(tree, 0), `open_tree ${path}`);
  return tree;
}

/** Mounts a copy made by `cloneTree` at an open file or directory, without propagation. */
export function attachTree(tree: number, target: number, readOnly: 'none' | 'top' | 'recursive'): void {
  setAttributes(tree, '', emptyPath | recursive, 0n, privatePropagation);
  if (readOnly !== 'none')
    setAttributes(tree, '', emptyPath | (readOnly === 'recursive' ? recursive : 0), readOnlyAttribute, 0n);
  check(functions.move_mount(numbers.move_mount, tree, '', target, '', betweenOpenFiles), 'move_mount');
}

/** Makes a mount read-only, but not those below it. */
export function makeReadOnly(path: string): void {
  setAttributes(currentDirectory, path, 0, readOnlyAttribute, 0n);
}

/** Keeps later mounts below a mount from propagating, also to copies of it. */
export function makePrivate(path: string): void {
  setAttributes(currentDirectory, path, 0, 0n, privatePropagation);
}

function setAttributes(directory: number, path: string, flags: number, set: bigint, propagation: bigint): void {
  // struct mount_attr: attributes to set and to clear, propagation, user namespace.
  const attributes = new BigUint64Array([set, 0n, propagation, 0n]);
  const size = attributes.byteLength;
  check(functions.mount_setattr(numbers.mount_setattr, directory, path, flags, attributes, size), 'mount_setattr');
}

/** sys/inotify.h: IN_DELETE_SELF. */
const deletion = 0x400;

/** @returns a new instance of inotify with one watch. Node's own is shared. @throws Error with the system's code. */
export function watchDirectory(path: string): number {
  const instance = functions.inotify_init1(closeOnExec);
  check(Math.min(instance, 0), 'inotify_init1');
  try {
    check(Math.min(functions.inotify_add_watch(instance, path, deletion), 0), `inotify_add_watch ${path}`);
    return instance;
  } catch (error) {
    closeSync(instance);
    throw error;
  }
}

function check(result: number, what: string): void {
  if (result === 0) return;
  const code = getSystemErrorName(-koffi.errno());
  throw Object.assign(new Error(`${what}: ${code}`), { code });
}
