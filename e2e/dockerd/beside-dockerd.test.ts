/** Skein's package on a server where dockerd runs, whose firewall drops what it does not know. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually, isLong } from '../../packages/skein/src/base/testing.ts';
import { unpacked } from '../support/dockerd.ts';
import { buildPackage } from '../support/package.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import { Ethernet } from '../vm/ethernet.ts';

async function runBeside(version: '20.10' | '26.1'): Promise<void> {
  await using ethernet = new Ethernet();
  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  const [server, outside] = await Promise.all([ethernet.bootContainer(), ethernet.bootContainer()]);
  server.give(buildPackage(), 'skein.deb');
  server.give(image, 'ubuntu.tar');
  // Skein uses the installed containerd, so only dockerd's own programs are replaced.
  for (const program of version === '26.1' ? ['dockerd', 'docker-proxy'] : []) {
    server.give(join(unpacked, 'sbin', program), program);
    await server.run(`ln -sf /tmp/share/${program} /usr/sbin/`);
  }
  await server.run('systemctl start docker && apt-get install -y --no-install-recommends /tmp/share/skein.deb');
  const running = await server.run("docker --context default version --format '{{.Server.Version}}'");
  assert.ok(running.startsWith(`${version}.`), running);
  const ports = { default: 8081, skein: 8082 };
  for (const [context, port] of Object.entries(ports)) {
    await server.run(`docker --context ${context} import /tmp/share/ubuntu.tar ubuntu`);
    const container = `--name web --publish ${port}:80 --stop-signal KILL ubuntu httpd -f -h /bin`;
    await server.run(`docker --context ${context} run --detach --restart always ${container}`);
  }
  const assertConnected = async (): Promise<void> => {
    assert.match(await server.run('iptables -S FORWARD'), /^-P FORWARD DROP$/m);
    for (const [context, port] of Object.entries(ports)) {
      await eventually(`port ${port} answers`, async () => {
        await outside.run(`timeout 3 busybox wget -q -O /dev/null http://${server.address}:${port}/busybox`);
        return true;
      });
      await server.run(`docker --context ${context} exec web ping -c 1 -W 3 ${outside.address}`);
    }
  };
  await assertConnected();
  await server.run('systemctl restart docker');
  await assertConnected();
  await server.run('apt-get purge -y skein');
  assert.doesNotMatch(await server.run('iptables -S'), /SKEIN/);
}

for (const version of isLong ? (['26.1', '20.10'] as const) : (['26.1'] as const))
  test(`containers of Skein and of dockerd ${version} reach the outside and answer it, also after dockerd restarts`, () =>
    runBeside(version));
