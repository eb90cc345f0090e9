/** The hardware of test machines that run under QEMU. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Some machines have /dev/kvm without a processor for it. Then QEMU emulates one, which is slow. */
export const accelerator = /\b(vmx|svm)\b/.test(readFileSync('/proc/cpuinfo', 'utf8')) ? 'kvm' : 'tcg';
/** Linux 6.12 crashes on two emulated processors. An old model costs less than `max`. */
const architectures = {
  amd64: { command: ['qemu-system-x86_64', '-accel', accelerator, '-cpu', 'Nehalem'], console: 'ttyS0' },
  arm64: { command: ['qemu-system-aarch64', '-machine', 'virt', '-cpu', 'neoverse-n1'], console: 'ttyAMA0' },
} as const;
const hardware = ['-m', '2048', '-nodefaults', '-display', 'none'];
const commonParameters = [
  'net.ifnames=0 loglevel=1 panic=-1',
  // QEMU translates a program again for each address at which it is loaded.
  'norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests',
  // If this machine is busy, the emulated one stands still at times.
  'no_timer_check nowatchdog tsc=reliable',
].join(' ');

interface QemuOptions {
  /** Also the name of the tap device. */
  readonly name: string;
  readonly address: string;
  readonly share: string;
  /** Contains `vmlinuz` and `initrd.img`. */
  readonly folder: string;
  /** For the kernel's command line. */
  readonly parameters: string;
  readonly architecture?: keyof typeof architectures;
}

/** @returns the command of a machine that still lacks its root file system. */
export function qemu({ name, address, share, folder, parameters, architecture = 'amd64' }: QemuOptions): string[] {
  const { command, console } = architectures[architecture];
  const hardwareAddress = `52:54:00:00:00:${address.split('.').at(-1)?.padStart(2, '0')}`;
  return [
    ...command,
    ...hardware,
    ...['-serial', 'stdio'],
    ...['-kernel', join(folder, 'vmlinuz'), '-initrd', join(folder, 'initrd.img')],
    ...['-append', `${commonParameters} console=${console} ${parameters}`],
    ...['-virtfs', `local,path=${share},mount_tag=share,security_model=none`],
    ...['-netdev', `tap,id=net,ifname=${name},script=no,downscript=no`],
    ...['-device', `virtio-net-pci,netdev=net,mac=${hardwareAddress},romfile=`],
  ];
}
