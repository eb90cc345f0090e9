/** The package on a server with Debian's own firewalld and needrestart, and on one whose kernel refuses Skein's BPF programs. */
import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { buildPackage } from '../support/package.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import { Ethernet } from '../vm/ethernet.ts';
import type { Server } from '../vm/servers.ts';

/** `scripts/setup.sh` downloads them. */
const neighbours = globSync(join(resolve(import.meta.dirname, '../../node_modules/.cache/neighbours'), '*.deb'));
const convergenceMs = 120_000;
const web = '--stop-signal KILL ubuntu httpd -f -h /bin';
const fetch = (address: string): string => `busybox timeout 10 busybox wget -q -O /dev/null http://${address}/busybox`;

const until = (server: Server, script: string): Promise<unknown> =>
  eventually(script, () => server.run(script).then(() => true), convergenceMs, 500);

async function install(server: Server, image: string, packages: readonly string[]): Promise<void> {
  for (const file of [image, buildPackage(), ...packages]) server.give(file, basename(file));
  await server.run(`set -e
    NEEDRESTART_SUSPEND=1 DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /tmp/share/*.deb
    docker import /tmp/share/ubuntu.tar ubuntu`);
}

test('the package lives with its neighbours', { concurrency: true }, async (context) => {
  await using ethernet = new Ethernet();
  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  const [one, two] = await Promise.all([ethernet.bootContainer(), ethernet.bootContainer()]);
  await two.run('busybox httpd -p 8000 -h /bin >/dev/null 2>&1');
  await Promise.all([
    context.test('firewalld and needrestart', async (part) => {
      await install(one, image, neighbours);
      await part.test('containers pass firewalld, also after its reload', () => checkFirewalld(one, two));
      await part.test('needrestart leaves the daemon alone', () => checkNeedrestart(one));
    }),
    context.test("without BPF, packets take the kernel's path, and no policy seems to be in force", async () => {
      await install(two, image, []);
      await checkWithoutBpf(two);
    }),
  ]);
});

async function checkFirewalld(server: Server, outside: Server): Promise<void> {
  const out = fetch(`${outside.address}:8000`);
  const inZone = async (zone: string): Promise<string[]> =>
    (await server.run(`firewall-cmd --zone=${zone} --list-interfaces`)).trim().split(' ').sort();
  await server.run(`set -e
    systemctl start firewalld
    docker network create -o com.docker.network.bridge.name=fresh0 fresh
    docker network create brief
    docker run --rm --network fresh ubuntu ${out}
    docker network rm brief
    docker swarm init --advertise-addr ${server.address}
    docker service create --detach --no-resolve-image --name web --publish 8080:80 ${web}
    docker run -d --name alone --publish 8081:80 ${web}
    busybox httpd -p 8082 -h /bin >/dev/null 2>&1`);
  const allPass = async (): Promise<void> => {
    await until(server, `docker exec alone ${out} && docker exec $(docker ps -q -f name=^web) ${out}`);
    await until(outside, `${fetch(`${server.address}:8080`)} && ${fetch(`${server.address}:8081`)}`);
  };
  await allPass();
  assert.deepEqual(await inZone('docker'), ['docker_gwbridge', 'fresh0', 'skein0']);
  await assert.rejects(outside.run(fetch(`${server.address}:8082`)), /No route to host/);

  assert.doesNotMatch(await server.run('nft list tables; skein info'), /skein-\w+-closed|every packet/);

  // The user's choice stays.
  await server.run('firewall-cmd --permanent --zone=internal --add-interface=fresh+ && firewall-cmd --reload');
  await allPass();
  assert.deepEqual(await inZone('docker'), ['docker_gwbridge', 'skein0']);
  await assert.rejects(server.run(`docker run --rm --network fresh ubuntu ${out}`), /No route to host/);
  assert.match(await server.run('skein doctor --only ports'), /passed/);
}

async function checkNeedrestart(server: Server): Promise<void> {
  const pid = 'systemctl show --property MainPID skein';
  const before = await server.run(pid);
  // As an upgrade does.
  await server.run('file=$(readlink -f /usr/lib/*/libnftables.so.1); cp $file $file.new; mv $file.new $file');
  assert.match(await server.run('needrestart -l -r a'), /deferred:\n(?: .*\n)* systemctl restart skein\.service\n/);
  assert.equal(await server.run(pid), before);
  await server.run('rm /etc/needrestart/conf.d/skein.conf; needrestart -l -r a');
  assert.notEqual(await server.run(pid), before);
}

async function checkWithoutBpf(server: Server): Promise<void> {
  const inClient = 'docker exec $(docker ps -q -f name=^client)';
  const create = 'docker service create --detach --no-resolve-image --network net';
  // No verifier accepts a program without the instruction `exit`.
  await server.run(`set -e
    perl -0777 -pi -e 's/\\x95\\0{7}/\\xff\\0\\0\\0\\0\\0\\0\\0/g' /var/lib/skein/program/dist/*.bpf.o
    systemctl restart skein
    docker swarm init --advertise-addr ${server.address}
    docker network create -d overlay net
    ${create} --name web --publish 8080:80 ${web}
    ${create} --name client ${web}`);
  await until(server, `${inClient} ${fetch('web')} && ${fetch(`${server.address}:8080`)}`);

  const information = await server.run('skein info');
  assert.match(information, /Fast Path: off \(BPF_PROG_LOAD skein_\w+: EINVAL, the verifier says: .+\)$/m);
  const log = await server.run('journalctl -u skein -o cat');
  const doctor = (await server.run('skein doctor --only host || true')).replace(/\s+/g, ' ');
  for (const consequence of [
    "packets take the kernel's path",
    'nftables leads queries',
    'cannot enforce policy labels',
  ])
    for (const text of [information, log, doctor]) assert.ok(text.includes(consequence), `${consequence}\n${text}`);

  for (const label of ['skein.policy.from=nobody', 'skein.policy.egress=none'])
    await assert.rejects(
      server.run(`docker service update --detach --label-add ${label} web`),
      /cannot enforce skein\.policy\..*some nodes do not support it/,
    );
  await server.run(`set -e
    docker network create -d overlay --label skein.policy.from=client guarded
    docker service create --detach --no-resolve-image --network guarded --name database ${web}`);
  await until(server, "docker service ps --no-trunc database | grep 'Pending.*skein.policy.from'");
}
