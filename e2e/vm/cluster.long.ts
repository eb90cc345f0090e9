/** `skein cluster` from a laptop, on empty servers with systemd and sshd. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { commandsOf } from '../support/guide.ts';
import { releasePackage } from '../support/releases.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import type { Container } from './container.ts';
import { Ethernet } from './ethernet.ts';
import { laterPackage, rentServers } from './rented.ts';

const commandMs = 900_000;
const settleMs = 120_000;
const backup = '/var/lib/skein/swarm/before-upgrade.tar';

/** Records what ssh is told to run: its arguments, and the scripts on its input. */
const recordSsh = `cat >/usr/local/bin/ssh <<'END'
#!/bin/bash
echo "$*" >>/root/ssh.log
case "$*" in *'sh -s') exec /usr/bin/ssh "$@" < <(tee -a /root/ssh.log 2>/dev/null) ;; esac
exec /usr/bin/ssh "$@"
END
chmod +x /usr/local/bin/ssh`;

/** Opens connections to each server's published port, until the file `stop` exists. */
const load = (servers: readonly Container[]): string => `cat >load.mjs <<'END'
import { existsSync } from 'node:fs';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
const result = { answered: 0, failures: [] };
const ask = (host) => new Promise((resolve, reject) =>
  get({ host, port: 8080, path: '/hostname', agent: false, signal: AbortSignal.timeout(10_000) }, resolve).on('error', reject));
await Promise.all(${JSON.stringify(servers.map(({ address }) => address))}.map(async (host) => {
  for (; !existsSync('stop'); await sleep(20))
    await ask(host).then(text).then((body) => body ? result.answered++ : Promise.reject('empty')).catch((error) => result.failures.push(host + ' ' + error));
}));
console.log(JSON.stringify(result));
END
node load.mjs`;

function commandsOn(laptop: Container, context: TestContext) {
  async function exits(code: number, command: string): Promise<string> {
    const output = await laptop.run(`${command}; echo "exit code $?"`, commandMs);
    context.diagnostic(`$ ${command}\n${output}`);
    assert.ok(output.endsWith(`exit code ${code}\n`), `${command}\n${output}`);
    assert.doesNotMatch(output, /^\(node:\d+\)/m);
    return output;
  }
  const nodes = async (format = '{{.Status}} {{.ManagerStatus}}'): Promise<string[]> =>
    (await laptop.run(`skein node ls --format '{{.Hostname}} ${format}'`))
      .replace(/Leader|Reachable/g, 'manager')
      .trim()
      .split(/ *\n/);
  const interrupt = (command: string, line: string, delay = 0): Promise<string> =>
    exits(
      143,
      `${command} >out 2>&1 & until grep -q '${line}' out || ! kill -0 $!; do sleep 0.1; done; sleep ${delay}; kill $!; wait $!; code=$?; cat out; (exit $code)`,
    );
  return { exits, interrupt, nodes };
}

test('a laptop creates, upgrades, extends and shrinks a cluster', async (context) => {
  await using ethernet = new Ethernet();
  const { servers, laptop } = await rentServers(ethernet, 4);
  const [one, two, three, four] = servers;
  assert.ok(one && two && three && four);
  const first = [one, two, three];
  const { exits, interrupt, nodes } = commandsOn(laptop, context);
  const [create = '', add = '', remove = '', upgrade = ''] = commandsOf(
    'docs/operations/cluster.md#a-cluster-over-ssh',
    4,
  );
  /** Each step builds on the one before. */
  let hasFailed = false;
  const step = async (name: string, body: () => Promise<void>): Promise<void> => {
    if (hasFailed) return;
    hasFailed = true;
    await context.test(name, async () => {
      await body();
      hasFailed = false;
    });
  };
  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  for (const server of servers) server.give(image, 'ubuntu.tar');
  await laptop.run(recordSsh);

  const hasWireguard = (await one.run('unshare --net ip link add test type wireguard; echo $?')) === '0\n';

  await step('the checks name what is wrong, and change nothing', async () => {
    assert.match(
      await exits(1, create),
      /found no skein_VERSION_ARCHITECTURE.deb in \/root or \/root\/dist\.\n.*npm run package/,
    );
    await laptop.run('mkdir dist; mv skein.deb dist/skein_0_$(dpkg --print-architecture).deb');
    assert.match(await exits(1, 'skein cluster create node1'), /invalid host node1: use ssh:/);
    assert.match(await exits(1, `${create} --data-path udp`), /invalid --data-path "udp"/);
    assert.match(
      await exits(1, 'skein cluster create ssh://root@node1:2222'),
      /refused\n.*"ssh ssh:\/\/root@node1:2222" logs in/,
    );
    await two.run(
      "nft 'add table inet t; add chain inet t i { type filter hook input priority 0; }; add rule inet t i ip saddr 10.99.0.3 udp dport 4789 drop'",
    );
    await three.run(
      'touch /usr/bin/dockerd; chmod +x /usr/bin/dockerd; mkdir -p /var/lib/docker/swarm; touch /var/lib/docker/swarm/docker-state.json',
    );
    const closed = await exits(1, create);
    assert.match(
      closed,
      /- node3 is in a swarm of Docker.*\n {2}- node3 does not reach node2 at 10.99.0.2 on 4789\/udp\n +Open /,
    );
    await two.run('nft delete table inet t; systemd-run --unit taken busybox httpd -f -p 7946');
    await three.run('rm -r /usr/bin/dockerd /var/lib/docker');
    assert.match(await exits(1, `${create} --data-path vxlan`), /another program on node2 uses port 7946\/tcp/);
    await two.run('systemctl stop taken');
    assert.match(
      await exits(0, `${create} --dry-run`),
      hasWireguard
        ? /node3 .* joins at 10.99.0.3, as a manager\n.*WireGuard encrypts/
        : /node3 .* joins at 10.99.0.3, as a manager\n.*VXLAN on their private network/,
    );
    for (const server of first) await server.run('! command -v skein && ! test -e /var/cache/skein');
  });

  await step('hosts without a private network get WireGuard', async () => {
    for (const [index, server] of first.entries())
      await server.run(`ip address add 203.0.113.${index + 1}/24 dev eth0`);
    await three.run(
      "nft 'add table inet t; add chain inet t i { type filter hook input priority 0; }; add rule inet t i ip saddr { 10.99.0.1, 10.99.0.2 } drop'",
    );
    const plan = await exits(hasWireguard ? 0 : 1, `${create} --dry-run`);
    assert.match(plan, /node3 .* joins at 203.0.113.3, as a manager\n {2}- WireGuard encrypts/);
    assert.equal(/node1 has a kernel without WireGuard.*--data-path vxlan/.test(plan), !hasWireguard);
    assert.match(await exits(0, `${create} --dry-run --data-path vxlan`), /VXLAN on PUBLIC addresses/);
    await three.run('nft delete table inet t');
    for (const [index, server] of first.entries())
      await server.run(`ip address del 203.0.113.${index + 1}/24 dev eth0`);
  });

  await step('create continues after interruptions', async () => {
    assert.match(await interrupt(create, 'node1: installing', 3), /Run the same command to continue/);
    await interrupt(create, 'node3: joining');
    assert.match(
      await exits(0, create),
      /node2 .* has joined already.*checks passed.*The cluster has 3 nodes and 3 managers/s,
    );
    assert.deepEqual(await nodes(), ['node1 Ready manager', 'node2 Ready manager', 'node3 Ready manager']);
    for (const server of first) await server.run('! systemctl is-active etcd && systemctl is-enabled skein');
    assert.match(
      await exits(1, 'skein cluster create --dry-run ssh://root@node4'),
      /the context "cluster" leads to ssh:\/\/root@node1/,
    );
    assert.match(
      await exits(1, 'skein cluster create --name other ssh://root@node2 ssh://root@node4'),
      /in a swarm with node., node.: /,
    );
  });

  await step('upgrade unlocks the managers, and loses no request', async () => {
    for (const server of first) await server.run('skein import /tmp/share/ubuntu.tar ubuntu');
    const service = 'skein service create --quiet --no-resolve-image --network net --stop-signal KILL';
    await laptop.run(`set -e
skein swarm update --autolock
skein network create -d overlay net
${service} --name web --replicas 3 --publish 8080:80 ubuntu httpd -f -h /etc
${service} --name client --mode global ubuntu sh -c 'while :; do timeout 10 wget -q -O /dev/null http://web/hostname || echo failed; sleep 0.1; done'`);
    assert.match(await exits(0, upgrade), /All hosts run Skein \S+ already/);
    await laptop.run(laterPackage('dist/skein_1_$(dpkg --print-architecture).deb', '1'));
    const tasks = 'skein service ps --quiet web client | sort';
    const before = await laptop.run(tasks);
    const leader = /^(\S+) Leader/m.exec(
      await laptop.run("skein node ls --format '{{.Hostname}} {{.ManagerStatus}}'"),
    )?.[1];
    assert.match(await exits(0, `${upgrade} --dry-run`), new RegExp(`upgrade the manager ${leader} .*\n\nNothing`));
    const requests = laptop.run(load(first), commandMs);
    await exits(0, upgrade).finally(() => laptop.run('touch stop'));
    const { answered, failures } = JSON.parse(await requests) as { answered: number; failures: string[] };
    context.diagnostic(`${answered} requests were answered, and ${failures.length} failed`);
    assert.deepEqual(failures, []);
    assert.ok(answered > 100);
    assert.equal(await laptop.run('skein service logs client'), '');
    assert.equal(await laptop.run(tasks), before);
    for (const line of await nodes('{{.EngineVersion}}')) assert.match(line, /\.1$/);
    assert.equal(await laptop.run("find .docker -name '*.tar*'"), '');
    for (const server of first)
      assert.match(await server.run(`stat -c %a ${backup}; tar -tf ${backup}`), /^600\n.*store\.db/s);
    await laptop.run('skein swarm update --autolock=false; skein service rm client');
  });

  await step('upgrade stops at a host that does not come back', async () => {
    await laptop.run(laterPackage('broken.deb', '2', "sed -i '2i exit 1' usr/lib/skein/bin/skeind"));
    const output = await exits(1, `${upgrade} --package broken.deb`);
    const [, name] = /The upgrade has stopped at (node.), and has not touched node., node.\./.exec(output) ?? [];
    const broken = first.find((server) => server.name === name) ?? assert.fail(output);
    const healthy = first.filter((server) => server !== broken);
    for (const server of healthy) assert.match(await server.run('skein --version'), /\.1\n$/);
    const again = `skein -H ssh://root@${healthy[0]?.name} cluster upgrade --package broken.deb`;
    assert.match(await exits(1, again), new RegExp(`the daemon of ${name} does not answer`));
    await broken.run('apt-get install -y --allow-downgrades /var/cache/skein/*.1_*.deb');
    await broken.run(`tar -tf ${backup}`);
    await eventually(
      'the doctor passes again',
      () => laptop.run('skein doctor --only nodes,services'),
      settleMs,
      2_000,
    );
  });

  await step('upgrade refuses an older package, and a cluster whose doctor fails', async () => {
    assert.match(await exits(1, `${upgrade} --package /tmp/share/skein.deb`), /which is newer than the package's/);
    await laptop.run('skein service create --detach --no-resolve-image --name sick --restart-delay 1s ubuntu false');
    await eventually(
      'the doctor fails',
      async () => /FAIL/.test(await laptop.run('skein doctor --only services; true')),
      settleMs,
      2_000,
    );
    assert.match(await exits(1, `${upgrade} --package broken.deb`), /add --skip services\n.*Nothing was changed/s);
    await exits(0, `${upgrade} --package broken.deb --skip services --dry-run`);
    await laptop.run('skein service rm sick');
  });

  await step("add needs the cluster's version, and makes a worker", async () => {
    assert.match(await exits(1, `${add} --package broken.deb`), /give --package with the cluster's version/);
    assert.match(await exits(0, `${add} --dry-run`), /node4 .* joins at 10.99.0.4, as a worker/);
    await exits(0, add);
    assert.equal((await nodes())[3], 'node4 Ready');
    await four.run('skein import /tmp/share/ubuntu.tar ubuntu');
  });

  await step("remove hands over a manager's volume, role and context", async () => {
    await laptop.run(`set -e
skein service create --quiet --no-resolve-image --name db --stop-signal KILL --constraint node.hostname==node1 --mount source=data,target=/data ubuntu sleep infinity
skein service exec db sh -c 'echo precious >/data/file'
skein volume create own`);
    assert.match(await exits(1, remove), /no other node can take volume data.*these volumes: (data, )?own\./s);
    await laptop.run('skein service update --quiet --constraint-rm node.hostname==node1 db; skein volume rm own');
    assert.match(await exits(0, `${remove} --dry-run`), /move data .*make node4 a manager/s);
    await interrupt(remove, 'node4: becoming a manager', 1);
    await exits(0, remove);
    assert.deepEqual(await nodes(), ['node2 Ready manager', 'node3 Ready manager', 'node4 Ready manager']);
    assert.equal(await laptop.run('skein service exec db cat /data/file'), 'precious\n');
    assert.match(await one.run('skein info'), /Swarm: inactive/);
    await laptop.run('skein service rm db');
  });

  await step('a dead manager is removed only by force, and a new host takes its place', async () => {
    const staying = (await laptop.run("skein info --format '{{.Name}}'")).trim();
    const dead = staying === 'node3' ? two : three;
    await dead.run('ip link set eth0 down');
    await eventually(
      'it is down',
      async () => (await nodes()).includes(`${dead.name} Down Unreachable`),
      settleMs,
      2_000,
    );
    assert.match(await exits(1, `skein cluster remove --force ${staying}`), /would have no quorum/);
    assert.match(await exits(1, `skein cluster remove ${dead.name}`), /because it is down.*add --force/s);
    assert.match(await exits(0, `skein cluster remove --force ${dead.name}`), /two managers stay/);
    assert.match(await exits(0, 'skein cluster add ssh://root@node1'), /which has 3 managers/);
  });

  await step('no command line or script had a token or a key', async () => {
    const log = await laptop.run('cat ssh.log');
    assert.match(log, /apt-get install/);
    assert.doesNotMatch(log, /SWMTKN|SWMKEY/);
  });
});

test('a user with sudo installs the last release on two hosts, and upgrades it', async (context) => {
  const release = releasePackage('0.5.0');
  await using ethernet = new Ethernet();
  const { servers, laptop } = await rentServers(ethernet, 2);
  const { exits, interrupt, nodes } = commandsOn(laptop, context);
  const onAll = (script: string) => Promise.all(servers.map((server) => server.run(script)));
  await onAll("useradd -m -p '*' renter && cp -r .ssh ~renter && chown -R renter ~renter");
  laptop.give(release, 'release.deb');
  const create =
    'skein cluster create --name shop --package /tmp/share/release.deb ssh://renter@node1 ssh://renter@node2';
  assert.match(await exits(1, create), /Log in as root, or as a user who may run sudo/);
  await onAll("echo 'renter ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/renter");
  await exits(0, create);
  assert.equal(await laptop.run('skein context show'), 'shop\n');
  assert.deepEqual(await nodes(), ['node1 Ready manager', 'node2 Ready']);

  await laptop.run('skein swarm update --autolock; skein swarm unlock-key --quiet >key');
  assert.match(
    await exits(1, 'skein cluster upgrade --package skein.deb </dev/null'),
    /the only manager will be locked/,
  );
  const upgrade = 'skein cluster upgrade --package skein.deb <key';
  await interrupt(upgrade, 'node2: installing');
  const backupSum = () => servers[0]?.run(`sha256sum ${backup}`);
  const saved = await backupSum();
  // As in a context that 0.3.0 has saved.
  await laptop.run('sed -i s/SkeinManagers/Unknown/ .docker/contexts/meta/*/meta.json');
  const resumed = await exits(0, upgrade);
  assert.doesNotMatch(resumed, /node1: installing/);
  assert.match(resumed, /"shop" now knows all managers/);
  assert.equal(await backupSum(), saved);
  const version = (await laptop.run('skein --version')).trim().split(' ')[2];
  assert.deepEqual(await nodes('{{.EngineVersion}}'), [`node1 ${version}`, `node2 ${version}`]);

  await exits(0, 'skein cluster remove node1');
  assert.deepEqual(await nodes(), ['node2 Ready manager']);
});
