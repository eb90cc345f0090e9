/**
 * dockerd's own virtual IPs and routing mesh need IPVS. So dockerd runs on Debian's kernel in a test machine, which is slow.
 * Everything else runs in a lab: Skein manages the swarm from node1, and `outside` is the client of published ports.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, eventually } from '../support/cluster.ts';
import { unpacked } from '../support/dockerd.ts';
import { StockKernelMachine } from './stock-kernel.ts';

const addresses = { node1: '172.31.1.5', machine: '172.31.1.50' } as const;
const patienceMs = 400_000;
/** Between two attempts, so that dockerd gets the emulated processor. */
const pauseMs = 1000;
/** Each start of the docker command takes seconds under emulation. */
const curl = 'curl --silent --show-error --fail-with-body --unix-socket /run/docker.sock';
/** A server that answers with its hostname and its client's address. */
const server = `mkdir /cgi-bin; echo '#!/bin/sh
echo; echo $HOSTNAME $REMOTE_ADDR' >/cgi-bin/who; chmod +x /cgi-bin/who; exec httpd -f -p 0.0.0.0:80`;

test("dockerd's virtual IPs and mesh lead to Skein's tasks, and Skein's to dockerd's", async (context) => {
  await using cluster = await Cluster.start('ipvs', 1, { managers: 1 });
  // The machine is gone by then.
  cluster.skipFinalChecks();
  cluster.must('underlay', 'ip tuntap add machine mode tap');
  cluster.must('underlay', 'ip link set machine master underlay0 up');
  await using machine = new StockKernelMachine(
    'machine',
    addresses.machine,
    cluster.lab.host('underlay').networkNamespace,
  );
  await machine.booted;
  // An emulated machine may pause for longer than the usual heartbeats allow.
  cluster.must('node1', 'docker swarm update --dispatcher-heartbeat 1m');
  const token = cluster.must('node1', 'docker swarm join-token -q worker').trim();
  const join = { ListenAddr: '0.0.0.0:2377', RemoteAddrs: [`${addresses.node1}:2377`], JoinToken: token };
  await machine.run(`set -e
    ip route add default via 172.31.1.1
    # Pulls fail at once without a name server.
    rm -f /etc/resolv.conf; echo nameserver 127.0.0.1 >/etc/resolv.conf
    PATH=${unpacked}/sbin:${unpacked}/bin:$PATH
    await() { until "$@"; do kill -0 $! || { cat /tmp/share/engine.log; exit 1; }; sleep 1; done; }
    # dockerd would give a containerd of its own only 15 s to start.
    printf 'version = 2\\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]' >/tmp/containerd.toml
    containerd --config /tmp/containerd.toml >>/tmp/share/engine.log 2>&1 &
    await test -S /run/containerd/containerd.sock
    dockerd --containerd /run/containerd/containerd.sock --bridge none >>/tmp/share/engine.log 2>&1 &
    await ${curl} http://docker/_ping
    mkdir -p /tmp/image/bin; cd /tmp/image/bin; cp /bin/busybox .
    for applet in sh mkdir chmod httpd; do ln -s busybox $applet; done
    tar -C .. -c . | ${curl} --data-binary @- -H content-type:application/x-tar 'http://docker/images/create?fromSrc=-&repo=ubuntu'
    ${curl} --json '${JSON.stringify(join)}' http://docker/swarm/join`);

  cluster.must('node1', 'docker network create -d overlay net');
  const create = (name: string, host: string, options: string): string =>
    cluster.must('node1', [
      ...`docker service create --detach --no-resolve-image --name ${name} --network net ${options}`.split(' '),
      ...['--constraint', `node.hostname==${host}`, '--hostname', `${name}{{.Task.Slot}}`, '--stop-grace-period=1s'],
      ...['ubuntu', 'sh', '-c', server],
    ]);
  create('skein', 'node1', '--replicas 2 --publish 8081:80');
  create('docker', 'machine', '--publish 8082:80');
  // Questions to the machine would slow it down, so the manager is asked.
  const stateOf = (service: string) =>
    cluster.must('node1', `docker service ps --format {{.CurrentState}}{{.Error}} ${service}`);
  await eventually(
    "dockerd's task runs",
    async () => {
      await sleep(pauseMs);
      assert.match(stateOf('docker'), /^Running/);
      return true;
    },
    patienceMs,
  );
  const virtualIpOf = (service: string): string => {
    const shown = cluster.must('node1', ['docker', 'service', 'inspect', '--format', '{{json .Endpoint}}', service]);
    return /10\.0\.1\.\d+/.exec(shown)?.[0] ?? assert.fail(`${service} has no virtual IP: ${shown}`);
  };
  const fourTimes = (target: string): string =>
    `for turn in 1 2 3 4; do busybox timeout 30 busybox wget -qO- http://${target}/cgi-bin/who || exit 1; done`;
  const inDockerdsTask = (script: string) =>
    machine.run(`nsenter --net --target $(pgrep -o -x httpd) sh -c '${script}'`);
  const outside = async (script: string) => cluster.must('outside', ['sh', '-c', script]);
  /** Waits until exactly these servers answer, and see a client with such an address. */
  const assertAnswers = (ask: () => Promise<string>, servers: readonly string[], client: RegExp) =>
    eventually(
      `answers of ${servers}`,
      async () => {
        await sleep(pauseMs);
        const answers = (await ask())
          .trim()
          .split('\n')
          .map((line) => line.split(' '));
        assert.deepEqual([...new Set(answers.map(([name]) => name))].sort(), servers);
        for (const [, seen = ''] of answers) assert.match(seen, client);
        return true;
      },
      patienceMs,
    );
  const [onOverlay, onIngress] = [/^10\.0\.1\.\d+$/, /^10\.0\.0\.\d+$/];
  const askDockerdsVirtualIp = () => inDockerdsTask(fourTimes(virtualIpOf('skein')));
  const askDockerdsMesh = () => outside(fourTimes(`${addresses.machine}:8081`));

  await context.test("dockerd's virtual IP balances between Skein's tasks", async () => {
    await assertAnswers(askDockerdsVirtualIp, ['skein1', 'skein2'], onOverlay);
    const tables = 'for file in /run/docker/netns/lb_*; do nsenter --net=$file cat /proc/net/ip_vs; done';
    assert.equal((await machine.run(tables)).match(/Masq/g)?.length, 3, 'IPVS has all tasks');
  });

  await context.test(
    "Skein's tasks answer both meshes: dockerd's masquerades, and Skein's keeps the client's address",
    async () => {
      await assertAnswers(askDockerdsMesh, ['skein1', 'skein2'], onIngress);
      await assertAnswers(() => outside(fourTimes(`${addresses.node1}:8081`)), ['skein1', 'skein2'], /^172\.31\.1\.1$/);
    },
  );

  await context.test("Skein's virtual IP and mesh lead to dockerd's task", async () => {
    const task = cluster.must('node1', 'docker ps -q --filter name=skein.1').trim();
    const askByName = async () => cluster.must('node1', ['docker', 'exec', task, 'sh', '-c', fourTimes('docker')]);
    await assertAnswers(askByName, ['docker1'], onOverlay);
    await assertAnswers(() => outside(fourTimes(`${addresses.node1}:8082`)), ['docker1'], onIngress);
  });

  await context.test('dockerd stops using a task that Skein removes', async () => {
    cluster.must('node1', 'docker service scale --detach skein=1');
    const left = await eventually(
      'one task is left',
      () => {
        const names = cluster.must('node1', 'docker ps --format {{.Names}}');
        return /^skein\.(\d)\.\w+\n$/.exec(names)?.[1];
      },
      patienceMs,
    );
    await assertAnswers(askDockerdsVirtualIp, [`skein${left}`], onOverlay);
    await assertAnswers(askDockerdsMesh, [`skein${left}`], onIngress);
  });
});
