/** The life of Skein's package on two fresh servers: installation, a swarm, upgrade, reboot and removal. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { eventually, isLong } from '../../packages/skein/src/base/testing.ts';
import { buildPackage } from '../support/package.ts';
import { releasePackage } from '../support/releases.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';

/** A server with systemd that runs shell scripts. */
export interface Server {
  readonly name: string;
  readonly address: string;
  /** @returns the output. @throws Error with the output if it fails. */
  run(script: string): Promise<string>;
  /** Makes a file available as `/tmp/share/NAME`. */
  give(file: string, name: string): void;
  reboot(): Promise<void>;
}

export interface ServerFiles {
  /** The package of this checkout, and that of the last release. */
  readonly current: string;
  readonly released: string;
  /** For `docker import`. */
  readonly image: string;
}

/** An emulated processor needs longer, and would spend its time on probes that follow each other closely. */
export interface Pace {
  /** Between two probes. */
  readonly pauseMs: number;
  readonly convergenceMs: number;
  /** A machine that pauses for three heartbeats loses its tasks. */
  readonly heartbeat: string;
  /** Whether there is time to go back to the release, and to upgrade again. */
  readonly downgrades: boolean;
}

/** Writes the files to a folder. */
export async function buildServerFiles(folder: string): Promise<ServerFiles> {
  const files = { current: buildPackage(), released: releasePackage('0.5.0'), image: join(folder, 'ubuntu.tar') };
  await writeUbuntuRootfs(files.image);
  return files;
}

const web = '$(docker ps -q --filter name=^web)';
const inside = `docker exec ${web}`;
const running = "docker service ps web --filter desired-state=running --format '{{.Node}} {{.CurrentState}}'";

/** Pings an address from a container, until `answeredPings` ends it. */
const ping = (address: string): string => `set -e
container=${web}
docker exec -d $container sh -c 'exec ping -i 0.2 ${address} >/pings'
docker exec $container timeout 60 sh -c 'until grep -qs seq= /pings; do sleep 0.2; done'`;
/** Waits for one more answer, so each lost ping leaves a gap. The totals of ping would count a packet on its way as lost. */
const answeredPings = `${inside} timeout 60 sh -ec 'before=$(wc -l </pings)
until [ $(wc -l </pings) -gt $before ]; do sleep 0.2; done
killall ping; grep -o "seq=[0-9]*" /pings; rm /pings'`;

/** Sends requests to the service from a container until `failures` reads how many there were, and how many failed. */
const request = (pauseMs: number): string =>
  `docker exec -d ${web} sh -c 'while :; do timeout 30 wget -q -O /dev/null http://web/busybox || echo >>/failed; echo >>/requests; sleep ${pauseMs / 1000}; done'`;
const failures = `${inside} sh -c 'touch /failed; wc -l </requests; wc -l </failed'`;

/** The package's command-line help, and what the daemon says about its configuration. */
const help = `set -e
skein daemon --validate
zcat /usr/share/man/man8/skein.8.gz | grep -q SIGHUP
bash -c '. /usr/share/bash-completion/completions/skein; COMP_WORDS=(skein service cr); COMP_CWORD=2; _skein; echo "completes $COMPREPLY"'
if command -v dockerd >/dev/null; then docker --context skein ps; fi`;

/** Everything that Skein may leave behind. The table `skein-guard` and the chain DOCKER-USER stay until a restart. */
const remains = `
for path in /etc/skein /var/lib/skein /usr/lib/skein /run/skein /run/skein.sock; do [ ! -e $path ] || echo $path; done
ip -o link | sed 's/^[0-9]*: //; s/[:@].*//' | grep -vE '^(lo|vec0|eth0|sit0)$'
nft list tables | grep -vE 'skein-guard| filter$'
nft list ruleset | grep SKEIN
pgrep -fa '^(containerd|/usr/bin/containerd-shim|/(usr|var)/lib/skein)'
grep skein /proc/mounts
find /sys/fs/cgroup -type d -name 'skein*'
systemctl list-units --all --plain --no-legend 'skein*'`;

const install = (file: string, options = ''): string =>
  `DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ${options} /tmp/share/${file} 2>&1`;

async function untilBothTasksResolve(server: Server, { pauseMs, convergenceMs }: Pace): Promise<void> {
  let answer = '';
  await eventually(
    () => `${server.name} finds two tasks:\n${answer}`,
    async () => {
      answer = await server.run(`${inside} nslookup tasks.web`);
      return new Set(answer.match(/\b10\.0\.\d+\.\d+/g)).size === 2;
    },
    convergenceMs,
    pauseMs,
  );
}

async function untilRunning(
  manager: Server,
  names: readonly string[],
  { pauseMs, convergenceMs }: Pace,
): Promise<void> {
  let tasks = '';
  await eventually(
    () => `a task runs on each server:\n${tasks}`,
    async () => {
      tasks = await manager.run(running);
      const nodes = [...tasks.matchAll(/^(\S+) Running /gm)].map(([, node]) => node);
      return nodes.sort().join() === names.join();
    },
    convergenceMs,
    pauseMs,
  );
}

/** @param log receives a line for each step. */
export async function liveOnServers(
  [first, second]: readonly [Server, Server],
  { current, released, image }: ServerFiles,
  log: (line: string) => void,
  pace: Pace = { pauseMs: 200, convergenceMs: 180_000, heartbeat: '5s', downgrades: isLong },
): Promise<void> {
  const { pauseMs, convergenceMs, heartbeat } = pace;
  const servers = [first, second];
  const both = (script: string): Promise<string[]> => Promise.all(servers.map((server) => server.run(script)));
  for (const server of servers) {
    server.give(current, 'skein.deb');
    server.give(released, 'released.deb');
    server.give(image, 'ubuntu.tar');
  }
  await Promise.all([first.run(install('released.deb')), second.run(install('skein.deb'))]);
  for (const state of await both('systemctl is-active skein')) assert.equal(state.trim(), 'active');
  assert.match(await second.run(help), /^completes create$/m);
  log('installed');

  await first.run(`docker swarm init --advertise-addr ${first.address} --dispatcher-heartbeat ${heartbeat}`);
  const token = (await first.run('docker swarm join-token -q worker')).trim();
  await second.run(`docker swarm join --token ${token} ${first.address}:2377`);
  await both('docker import /tmp/share/ubuntu.tar ubuntu');
  await first.run('docker network create -d overlay net');
  await first.run(
    'docker service create --detach --no-resolve-image --name web --network net --publish 8080:80 --mode global --stop-signal KILL ubuntu httpd -f -h /bin',
  );
  const names = servers.map(({ name }) => name);
  await untilRunning(first, names, pace);
  for (const server of servers) {
    await untilBothTasksResolve(server, pace);
    await server.run(`${inside} wget -q -O /dev/null http://web/busybox`);
    await server.run(`busybox wget -q -O /dev/null http://${first.address}:8080/busybox`);
  }
  for (const information of await both('skein info')) {
    const [fastPath = 'no fast path'] = /Fast Path: .*/.exec(information) ?? [];
    log(fastPath);
    assert.match(fastPath, /: (tcx|clsact)$/);
  }
  log('the service answers');

  const address = async (server: Server): Promise<string> =>
    (await server.run(`docker inspect -f '{{.NetworkSettings.Networks.net.IPAddress}}' ${web}`)).trim();
  const addresses = await Promise.all([address(first), address(second)]);
  const changeVersion = async (file: string, options = '', changed = servers): Promise<void> => {
    await Promise.all([first.run(ping(addresses[1])), second.run(ping(addresses[0]))]);
    await Promise.all(changed.map((server) => server.run(install(file, options))));
    for (const output of await both(answeredPings)) {
      const answered = new Set(output.trim().split('\n'));
      assert.deepEqual(answered, new Set(Array.from(answered, (_, number) => `seq=${number}`)));
      log(`${file}: none of ${answered.size} pings was lost`);
    }
    await Promise.all(servers.map((server) => untilBothTasksResolve(server, pace)));
  };
  await first.run('docker run -d --name proxy --stop-signal KILL -v /run/skein.sock:/api.sock ubuntu sleep infinity');
  const proxy = (await first.run("docker inspect -f '{{.State.Pid}}' proxy")).trim();
  const askAsProxy = `docker -H unix:///proc/${proxy}/root/api.sock ps --format '{{.Names}}' 2>&1 || true`;
  await changeVersion('skein.deb');
  await eventually(
    'the container has the socket',
    async () => /^proxy$/m.test(await first.run(askAsProxy)),
    convergenceMs,
    pauseMs,
  );
  const status = `docker node inspect -f '{{.Status.Message}}' ${second.name}`;
  await second.run('systemctl stop skein');
  assert.doesNotMatch(await first.run(status), /restarting/);
  assert.match(await second.run('timeout 30 skein ps 2>&1 || true'), /the Skein daemon is not running/);
  await second.run('systemctl start skein');
  await first.run('systemctl restart skein');
  assert.match(await first.run(askAsProxy), /^proxy$/m);
  assert.match(
    await first.run('journalctl -u skein -o cat | grep "skeind is stopping" | tail -n 1'),
    /"isRestart":true/,
  );
  await first.run('docker rm -f proxy');
  await untilRunning(first, names, pace);
  log('the socket survived the upgrade and a restart');
  if (pace.downgrades) {
    // Only the worker: the manager has converted its store.
    await changeVersion('released.deb', '--allow-downgrades', [second]);
    await changeVersion('skein.deb', '', [second]);
  }

  await second.run(request(pauseMs));
  await first.reboot();
  await eventually(
    'the manager has its task, network and swarm again',
    async () => {
      await first.run(`${inside} timeout 5 wget -q -O /dev/null http://web/busybox`);
      return true;
    },
    convergenceMs,
    pauseMs,
  );
  await untilRunning(first, names, pace);
  const [requests, failed] = (await second.run(failures)).trim().split('\n');
  log(`the manager came back after a reboot; meanwhile, ${failed} of ${requests} requests failed`);
  assert.equal(failed, '0');

  const pid = (await second.run(`docker inspect -f '{{.State.Pid}}' ${web}`)).trim();
  const removal = await second.run(`apt-get remove -y skein 2>&1; kill -0 ${pid}`);
  assert.match(removal, /containers that keep running: 1/);
  await second.run(install('skein.deb'));
  assert.equal((await second.run(`docker inspect -f '{{.State.Pid}}' ${web}`)).trim(), pid);
  log('the container survived the removal');
  // apt removes containerd and runc before it purges, as `apt purge --autoremove skein` does.
  for (const purge of await both('apt-get purge -y skein containerd runc 2>&1')) assert.doesNotMatch(purge, /skein: /);
  assert.deepEqual(await both(remains), ['', '']);
  log('nothing remains');
}
