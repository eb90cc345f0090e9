/** `skein keeper-rebind`: replaces the mount of a dead socket in a container. It needs a process, which changes its root. */
import { fstatSync, openSync, statSync } from 'node:fs';
import koffi from 'koffi';
import { attachTree, cloneTree, detachMount } from '../../runtime/container/libc.ts';

/** linux/sched.h: CLONE_FS and CLONE_NEWNS. asm-generic/fcntl.h: O_PATH. */
const [ownRoot, mountNamespace, pathOnly] = [0x200, 0x2_0000, 0o10_000_000];

/** Ends the process, because its root is the container's afterwards. @param mode `ro` or `rw`. */
export function rebind([socketPath = '', pid = '', destination = '', mode]: readonly string[]): never {
  const libc = koffi.load(null);
  const [unshare, setns] = [libc.func('int unshare(int flags)'), libc.func('int setns(int fd, int type)')];
  const { stderr } = process;
  try {
    const tree = cloneTree(socketPath, false);
    const namespace = openSync(`/proc/${pid}/ns/mnt`, 'r');
    if (unshare(ownRoot) !== 0 || setns(namespace, mountNamespace) !== 0)
      throw new Error(`cannot enter the container: errno ${koffi.errno()}`);
    const [found, wanted] = [statSync(destination), fstatSync(tree)];
    if (found.isSocket() && (found.ino !== wanted.ino || found.dev !== wanted.dev)) {
      // The kernel mounts nothing on a removed file.
      detachMount(destination);
      attachTree(tree, openSync(destination, pathOnly), mode === 'ro' ? 'top' : 'none');
    }
  } catch (error) {
    stderr.write(String(error));
    process.exit(1);
  }
  process.exit(0);
}
