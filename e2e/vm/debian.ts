/**
 * A server under QEMU with Debian's own kernel, systemd and files, and without network access. `debian.sh` installs it.
 * Each one starts from the same disk, and keeps its changes until it is disposed.
 */
import { execFileSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { Machine } from './machine.ts';
import { qemu } from './qemu.ts';
import type { Server } from './servers.ts';

export type DebianRelease = 'bookworm' | 'trixie';

const cache = resolve(import.meta.dirname, '../../node_modules/.cache/vm');
/** On a busy machine, an installation takes more than ten minutes. */
const commandTimeoutMs = 1_800_000;

/** Installs the release's disk, unless it is there. */
export function installDebian(release: DebianRelease): void {
  execFileSync('sh', [join(import.meta.dirname, 'debian.sh'), release], { stdio: 'inherit' });
}

export class DebianServer extends Machine implements Server {
  constructor(name: string, address: string, ethernet: string, release: DebianRelease) {
    const folder = join(cache, release);
    super(name, address, ethernet, (share) => [
      ...qemu({ name, address, share, folder, parameters: commandLine(name) }),
      // Changes go to a temporary file.
      ...['-drive', `file=${join(folder, 'disk')},format=raw,if=virtio,snapshot=on`],
    ]);
  }

  override run(script: string, timeoutMs = commandTimeoutMs): Promise<string> {
    return super.run(script, timeoutMs);
  }

  async reboot(): Promise<void> {
    const booted = this.nextBoot();
    this.run('reboot').catch(() => undefined);
    await booted;
  }
}

function commandLine(name: string): string {
  const console = 'systemd.show_status=no systemd.getty_auto=no';
  // apt's own timers would lock its database.
  const timers = 'systemd.mask=apt-daily.timer systemd.mask=apt-daily-upgrade.timer';
  return `root=/dev/vda rw systemd.hostname=${name} ${console} ${timers}`;
}
