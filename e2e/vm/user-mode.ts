/**
 * A real Linux kernel that runs as a process (user-mode Linux). It boots in two seconds and has one processor. Its root is
 * this machine's file system under a layer in memory, so everything installed here is available, and no change survives.
 * `kernel.sh` builds the kernel.
 */
import { join, resolve } from 'node:path';
import { Machine, systemPath } from './machine.ts';

const root = resolve(import.meta.dirname, '../..');
/** The kernel that `kernel.sh` builds. */
const kernel = join(root, `node_modules/.cache/vm/linux-${process.env.SKEIN_VM_KERNEL ?? '6.12'}`);

/** The machine's processes end with its kernel. */
const withoutOrphans = [
  ...['unshare', '--pid', '--fork', '--mount-proc', '--kill-child'],
  // The first process of a namespace ignores signals, so it must not be the kernel, which ends itself with one.
  ...['sh', '-c', '"$@"; exit', 'sh'],
];

/** io_uring corrupts memory under user-mode Linux. The variable is for kernels before 6.6, which lack the setting. */
const withoutIoUring = ['sysctl.kernel.io_uring_disabled=2', 'UV_USE_IO_URING=0'];

export class UserModeMachine extends Machine {
  constructor(name: string, address: string, ethernet: string) {
    super(name, address, ethernet, (share) => [
      ...withoutOrphans,
      kernel,
      'mem=3000M',
      'rootfstype=hostfs',
      'rootflags=/',
      'ro',
      `init=${join(import.meta.dirname, 'init.sh')}`,
      `name=${name}`,
      `address=${address}/24`,
      `checkout=${root}`,
      `share=${share}`,
      `path=${join(root, 'packages/skein/bin')}:${systemPath}`,
      ...withoutIoUring,
      `vec0:transport=tap,ifname=${name}`,
      'con=null',
      'con0=fd:0,fd:1',
      'quiet',
    ]);
  }
}
