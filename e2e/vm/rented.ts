/** Empty servers as a hosting company hands them over, with systemd and sshd, and a laptop that can log in to them as root. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { buildPackage } from '../support/package.ts';
import type { Container } from './container.ts';
import type { Ethernet } from './ethernet.ts';
import type { Server } from './servers.ts';

const root = resolve(import.meta.dirname, '../..');
const client = join(root, 'packages/skein');
/** Made by rented.sh. */
const archive = join(root, 'node_modules/.cache/rented');

export interface Rented {
  /** node1, node2 and so on. They have no Skein, Docker, containerd, runc or etcd, but apt can install the last three. */
  readonly servers: readonly Container[];
  /** It has `skein` without native code, and this checkout's Debian package as `/root/skein.deb`. */
  readonly laptop: Container;
}

/** A machine begins with this machine's files, among them its keys, its sources for apt and perhaps a docker command. */
const forget = `rm -rf /root/.ssh /root/.docker /etc/ssh/ssh_host_* /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*
rm -f /usr/local/bin/docker*
mkdir -m 700 /root/.ssh
: >/etc/resolv.conf`;

/** Without the triggers of manual pages and the like, dpkg is much faster. */
const empty = `: >/var/lib/dpkg/triggers/File
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/test
dpkg --purge --force-depends docker.io docker-cli containerd runc etcd-server
mkdir -p /var/lib/apt/lists/partial
echo 'deb [trusted=yes] file:/tmp/share ./' >/etc/apt/sources.list`;

/** The machines take the next addresses of the Ethernet, the laptop last. */
export async function rentServers(ethernet: Ethernet, count: number): Promise<Rented> {
  const servers = await bootEmptyServers(ethernet, count);
  return { servers, laptop: await bootLaptop(ethernet, servers) };
}

export async function bootEmptyServers(ethernet: Ethernet, count: number): Promise<Container[]> {
  const servers = await Promise.all(Array.from({ length: count }, () => ethernet.bootContainer()));
  for (const server of servers) for (const file of readdirSync(archive)) server.give(join(archive, file), file);
  await Promise.all(servers.map((server) => server.run(`set -e\n${empty}`)));
  return servers;
}

export async function bootLaptop(ethernet: Ethernet, servers: readonly Server[]): Promise<Container> {
  const debianPackage = buildPackage();
  const laptop = await ethernet.bootContainer('laptop');
  await giveAccess(laptop, servers);
  laptop.give(debianPackage, 'skein.deb');
  await laptop.run('cp /tmp/share/skein.deb .');
  await installClient(laptop, ethernet.folder);
  return laptop;
}

/** Starts sshd on the servers, with a key in the laptop's `/root/.ssh`. */
export async function giveAccess(laptop: Container, servers: readonly Server[]): Promise<void> {
  const machines = [...servers, laptop];
  const hosts = ['127.0.0.1 localhost', ...machines.map(({ address, name }) => `${address} ${name}`)].join('\n');
  await Promise.all(machines.map((machine) => machine.run(`set -e\n${forget}\necho '${hosts}' >/etc/hosts`)));
  const key = await laptop.run("ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519 && cat .ssh/id_ed25519.pub");
  const knownHosts = await Promise.all(servers.map((server) => handOver(server, key.trim())));
  await laptop.run(`echo '${knownHosts.join('\n')}' >.ssh/known_hosts`);
}

/** @returns the server's line for known_hosts. */
async function handOver(server: Server, key: string): Promise<string> {
  await server.run(`set -e
echo '${key}' >.ssh/authorized_keys
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
systemctl enable --now ssh.service`);
  return `${server.name},${server.address} ${(await server.run('cat /etc/ssh/ssh_host_ed25519_key.pub')).trim()}`;
}

/** Lays the command out as npm does where no optional package is available. */
async function installClient(laptop: Container, folder: string): Promise<void> {
  const { bin } = JSON.parse(readFileSync(join(client, 'package.json'), 'utf8')) as { bin: { skein: string } };
  const tarball = join(folder, 'client.tar');
  execFileSync('tar', ['-cf', tarball, '--exclude=*.map', '-C', client, 'bin', 'dist', 'package.json']);
  laptop.give(tarball, 'client.tar');
  laptop.give(process.execPath, 'node');
  await laptop.run(`set -e
mkdir /opt/skein
tar -xf /tmp/share/client.tar -C /opt/skein
ln -sf /tmp/share/node /usr/local/bin/node
ln -sf /opt/skein/${bin.skein} /usr/local/bin/skein`);
}

/** @returns a script for the laptop that makes a later package from this checkout's. @param change a script that runs in its files. */
export const laterPackage = (file: string, suffix: string, change = ''): string => `set -e
rm -rf tree; dpkg-deb --raw-extract /tmp/share/skein.deb tree; cd tree
version=$(skein --version | cut -d ' ' -f 3)
sed -i '/^Version:/s/$/.${suffix}/' DEBIAN/control
grep -rlF "$version" usr/lib/skein/dist | xargs sed -i "s/$version/&.${suffix}/g"
${change}
cd ..; dpkg-deb -Znone --build tree ${file}; rm -rf tree`;
