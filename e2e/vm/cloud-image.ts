/** Gives a rented server the traits of Ubuntu's cloud images, from Debian's packages. It is not Ubuntu itself. */
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Container } from './container.ts';

/** Made by cloud-image.sh. */
const parts = resolve(import.meta.dirname, '../../node_modules/.cache/cloud-image');

export const user = 'admin';

/** The key of root only prints cloud-init's advice. */
const login = `useradd --create-home --shell /bin/bash --password '*' ${user}
install -d -o ${user} -m 700 /home/${user}/.ssh
install -o ${user} .ssh/authorized_keys /home/${user}/.ssh/
printf '%s\\n' 'Defaults secure_path="/usr/sbin:/usr/bin"' '${user},root ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers
sed -i 's/^/command="echo Please login as the user \\\\"${user}\\\\" rather than the user \\\\"root\\\\".;exit 142" /' .ssh/authorized_keys`;

/** Ubuntu keeps GNU's cp, mv and rm. */
const rustPrograms = `tar -xf /tmp/share/unstable.tar -C /
for name in $(/opt/unstable/bin/coreutils --list | grep -vxE 'cp|mv|rm|ln|kill|more|uptime|hostname'); do
  [ ! -e /usr/bin/$name ] || ln -sf /opt/unstable/bin/coreutils /usr/bin/$name
done
ln -sf /opt/unstable/bin/sudo /usr/bin/sudo
date --version | grep uutils
sudo --version 2>&1 | grep sudo-rs`;

/** dpkg would insist on the very version of this machine's systemd. */
const resolved = (settings: string): string => `
dpkg-deb --fsys-tarfile /tmp/share/systemd-resolved_*.deb | tar -x --keep-directory-symlink -C /
systemd-sysusers
printf '[Resolve]\\nLLMNR=no\\n${settings}\\n' >/etc/systemd/resolved.conf
systemctl daemon-reload
systemctl start systemd-resolved
rm /etc/resolv.conf
ln -s /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf`;

const firewall = `dpkg -i /tmp/share/ufw_*.deb
ufw logging off
ufw allow 22/tcp
ufw --force enable`;

const secondLink = ({ address }: Container): string => `ip link add eth1 link eth0 up type macvlan
ip address add ${address.replace(/^\d+\.\d+\.\d+/, '192.168.77')}/24 dev eth1`;

async function runWithParts(machine: Container, ...scripts: string[]): Promise<void> {
  for (const file of readdirSync(parts)) machine.give(join(parts, file), file);
  await machine.run(['set -e', ...scripts].join('\n'));
}

/** @param dnsServer the address of a machine with `serveNames`. */
export const makeCloudImage = (server: Container, dnsServer: string): Promise<void> =>
  runWithParts(server, resolved(`DNS=${dnsServer}`), firewall, secondLink(server), login, rustPrograms);

/** Lets a machine answer queries from its /etc/hosts. */
export const serveNames = (machine: Container): Promise<void> =>
  runWithParts(machine, resolved(`DNSStubListenerExtra=${machine.address}`));

/** Takes dpkg's lock as the upgrades of a first boot do, until the file `/run/upgraded` exists. */
export const beginUpgrades = (server: Container): Promise<string> =>
  server.run(`systemd-run --unit upgrades python3 -c "
import fcntl, os, time
fcntl.lockf(lock := open('/var/lib/dpkg/lock-frontend', 'w'), fcntl.LOCK_EX)
while not os.path.exists('/run/upgraded'): time.sleep(0.5)"`);
