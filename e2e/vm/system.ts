/** An arm64 machine under QEMU with Debian 13's kernel and files, below a layer in memory. `system.sh` unpacks them. */
import { execFileSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Machine, systemPath } from './machine.ts';
import { qemu } from './qemu.ts';

const cache = resolve(import.meta.dirname, '../../node_modules/.cache/vm');
/** On a busy machine, the installation and the daemon's start take ten minutes. */
const commandTimeoutMs = 1_800_000;

/** @param release such as `unstable` or `trixie/arm64`. @returns the folder with its files. */
export function unpackSystem(release: string, ...kind: ['laptop'] | []): string {
  execFileSync('sh', [join(import.meta.dirname, 'system.sh'), release, ...kind], { stdio: 'inherit' });
  return join(cache, ['system', release.replace('/', '-'), ...kind].join('-'));
}

export class Arm64Machine extends Machine {
  /** @param root from `unpackSystem`. */
  constructor(name: string, address: string, ethernet: string, root: string) {
    copyFileSync(join(import.meta.dirname, 'init.sh'), join(root, 'init.sh'));
    const parameters = [
      'start=/init.sh',
      `name=${name}`,
      `address=${address}/24`,
      'checkout=/',
      'modules=/kernel/usr/lib/modules',
      `path=${systemPath}`,
    ].join(' ');
    super(name, address, ethernet, (share) => [
      ...qemu({ name, address, share, folder: join(root, 'kernel'), parameters, architecture: 'arm64' }),
      ...['-virtfs', `local,path=${root},mount_tag=host,security_model=none,readonly=on`],
      ...['-device', 'virtio-rng-pci', '-no-reboot'],
    ]);
  }

  override run(script: string, timeoutMs = commandTimeoutMs): Promise<string> {
    return super.run(script, timeoutMs);
  }
}
