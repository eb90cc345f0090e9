/** Installs the Debian package on fresh servers, forms a swarm, upgrades, reboots, removes and purges it. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { installDebian } from './debian.ts';
import { Ethernet } from './ethernet.ts';
import { buildServerFiles, liveOnServers } from './servers.ts';

/** Users get a compressed package, too. An emulated server unpacks it faster than it reads a plain one from the shared folder. */
function compress(file: string, folder: string): string {
  const tree = mkdtempSync(join(folder, 'package-'));
  execFileSync('dpkg-deb', ['--raw-extract', file, tree]);
  execFileSync('dpkg-deb', ['-Zzstd', '-z1', '--build', tree, `${tree}.deb`]);
  return `${tree}.deb`;
}

test('a Debian 12 manager and a Debian 13 worker live with the package', async () => {
  installDebian('bookworm');
  installDebian('trixie');
  await using ethernet = new Ethernet();
  const { folder } = ethernet;
  const { current, released, image } = await buildServerFiles(folder);
  const files = { current: compress(current, folder), released: compress(released, folder), image };
  const servers = await Promise.all([ethernet.bootDebian('bookworm'), ethernet.bootDebian('trixie')]);
  // Diagnostics would appear only at the end.
  const log = (line: string): void => console.log(`${Math.round(process.uptime())} s: ${line}`);
  for (const server of servers)
    log((await server.run('cat /etc/debian_version; uname -r; containerd --version')).trim().replaceAll('\n', ', '));
  try {
    const pace = { pauseMs: 3000, convergenceMs: 600_000, heartbeat: '30s', downgrades: false };
    await liveOnServers(servers, files, log, pace);
  } catch (error) {
    // The disks are gone after the test.
    const logs = 'journalctl -u skein -o short-monotonic -n 150; tail -n 20 /run/skein/keeper/keeper.log';
    for (const server of servers) log(`${server.name}:\n${await server.run(logs, 60_000).catch(String)}`);
    throw error;
  }
});
