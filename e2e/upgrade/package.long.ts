/**
 * Installs the Debian package on two servers, forms a swarm, upgrades, reboots, removes and purges it. The servers have
 * systemd, but share this machine's kernel and files.
 */
import { test } from 'node:test';
import { Ethernet } from '../vm/ethernet.ts';
import { buildServerFiles, liveOnServers } from '../vm/servers.ts';

test('two servers install, upgrade and remove the package, and survive a reboot', async (context) => {
  await using ethernet = new Ethernet();
  const files = await buildServerFiles(ethernet.folder);
  const servers = await Promise.all([ethernet.bootContainer(), ethernet.bootContainer()]);
  await liveOnServers(servers, files, (line) => context.diagnostic(line));
});
