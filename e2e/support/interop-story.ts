/**
 * One swarm of dockerd and skeind nodes. Either kind manages, and containers talk across. The checks build on each other. They
 * read what the docker command line prints. The long form has a fourth node, and each fault in both directions.
 */

import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import type { DoctorReport } from '../../packages/skein/src/observe/doctor/index.ts';
import { eventually, pingResult } from './cluster.ts';
import type { DockerdVersion } from './dockerd.ts';
import { rotateKeysAndCertificates } from './edit-store.ts';
import type { Engine } from './engines.ts';
import { GossipTap, networksTold } from './gossip-tap.ts';
import { onlyCauses } from './health.ts';
import { checkRefusals } from './interop-refusals.ts';
import { checkTraceToDockerd } from './interop-trace.ts';
import { type Member, MixedSwarm } from './mixed.ts';

/** Longer than three heartbeats: the manager gives up on the silent nodes. */
const partitionMs = 30_000;
/**
 * dockerd treats a restarted daemon as a new node: it forgets the old node's entries and waits for the new ones. A
 * restarted dockerd learns of the others with the next exchanges, one every 30 s.
 */
const restartLoss = 100;
/** A manager that restarts with new keys does not disturb the tasks' traffic, but a packet may still be lost. */
const rotationLoss = 30;
const restartMs = 70_000;
/** A dockerd that lost its manager retries with growing pauses. */
const sessionMs = 120_000;
/** Sixteen addresses. A few updates are enough to reuse one. */
const smallSubnet = '10.77.0.0/28';

/** Declares the test of one direction. */
export function testMixedSwarm(manager: Engine, dockerd: DockerdVersion): void {
  const other = manager === 'dockerd' ? 'skeind' : 'dockerd';
  test(`${other} nodes in a swarm that ${manager} manages, with dockerd ${dockerd}`, async (context) => {
    const engines = ([manager, other, manager, other] as const).slice(0, isLong ? 4 : 3);
    await using swarm = await MixedSwarm.start(`interop-${other}`, engines, { dockerd });
    const { cluster, hosts } = swarm;
    const nodes = hosts.length;
    // No server answers queries for outside names here.
    cluster.skipFinalChecks('names');
    const dockerds = hosts.filter((host) => swarm.engines.kind(host) === 'dockerd');
    const skeinds = hosts.filter((host) => swarm.engines.kind(host) === 'skeind');
    // Skein's manager restarts in the rotation of keys.
    const killsEngines = isLong || manager === 'dockerd';

    await context.test('each node is ready, with its engine version and plugins', () => {
      for (const host of hosts) {
        // A node of Skein has its own version, which `skein cluster upgrade` waits for.
        const field = dockerds.includes(host) ? '{{.Server.Version}}' : '{{.Server.Platform.Name}}';
        const [version] = swarm.must(host, ['version', '--format', field]).trim().replace('Skein ', '').split('\n');
        const inspect = (format: string): string =>
          swarm.must('node1', ['node', 'inspect', '--format', format, host]).trim();
        assert.equal(inspect('{{.Description.Engine.EngineVersion}}'), version);
        if (dockerds.includes(host)) assert.ok(version?.startsWith(`${dockerd}.`), version);
        assert.match(inspect('{{json .Description.Engine.Plugins}}'), /"Name":"overlay"/);
      }
    });

    await context.test('two overlays at once: all tasks of each reach each other by address and by name', async () => {
      swarm.must('node1', `network create -d overlay --attachable --subnet ${smallSubnet} red`);
      swarm.must('node1', 'network create -d overlay blue');
      for (const name of ['red', 'blue']) swarm.service(name, name, ['--replicas', `${nodes}`]);
      for (const name of ['red', 'blue']) {
        await swarm.converged(name, nodes);
        assert.deepEqual(
          swarm.members(name).map(({ host }) => host),
          hosts,
        );
        await swarm.everyoneTalks(name, name);
        await swarm.rowsAreExact(name);
      }
    });

    if (manager === 'skeind') {
      await context.test('the doctor checks dockerd nodes from outside, and finds nothing wrong', () => {
        const report = cluster.must('node1', `skein doctor --format json ${onlyCauses}`);
        const { findings } = JSON.parse(report) as DoctorReport;
        const expected = dockerds.map((host) => `note: ${host} (dockerd) was only checked from outside`);
        assert.deepEqual(findings.map(({ severity, subject }) => `${severity}: ${subject}`).sort(), expected);
      });
    }

    await context.test(
      'environment, mounts, secrets, configs and limits arrive; logs and exit codes come back',
      async () => {
        cluster.must('node1', swarm.engines.docker('node1', 'secret create key -'), { input: 'the secret' });
        cluster.must('node1', swarm.engines.docker('node1', 'config create settings -'), { input: 'the config' });
        const script =
          'echo "$GREETING"; cat /run/secrets/key /etc/settings; echo; echo kept > /data/file; cat /data/file; ' +
          'cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory.max 2>/dev/null; exit 3';
        swarm.must('node1', [
          ...'service create --detach --no-resolve-image --name once --restart-condition none'.split(' '),
          ...'--constraint node.hostname==node2 --secret key --config source=settings,target=/etc/settings'.split(' '),
          ...'--mount type=volume,source=data,target=/data --limit-memory 64m'.split(' '),
          ...['--env', 'GREETING=hello {{.Node.Hostname}}', 'ubuntu', 'sh', '-c', script],
        ]);
        const state = await eventually('the task ended', () => {
          const words = ['service', 'ps', '--no-trunc', '--format', '{{.CurrentState}}|{{.Error}}', 'once'];
          const line = swarm.must('node1', words).trim();
          if (!line.startsWith('Failed')) throw new Error(line);
          return line;
        });
        assert.match(state, /task: non-zero exit \(3\)/);
        const logs = await eventually('the logs are there', () => {
          const text = swarm.must('node1', 'service logs --raw once');
          return text.includes('kept') ? text : undefined;
        });
        assert.equal(logs, 'hello node2\nthe secretthe config\nkept\n67108864\n');
        swarm.must('node1', 'service rm once');
      },
    );

    await context.test('a standalone container on an attachable network reaches the tasks of both kinds', async () => {
      const [host = ''] = dockerds;
      const container = swarm.must(host, 'run -d --name plain --network red ubuntu sleep infinity').trim();
      const plain = swarm.member(host, container);
      await swarm.everyoneTalks('red', 'red', [...swarm.members('red'), plain]);
      swarm.must(host, 'rm -f plain');
      await swarm.rowsAreExact('red');
    });

    if (isLong)
      await context.test('a node without a task on a network receives nothing about it', async () => {
        const keys = swarm.gossipKeys();
        swarm.must('node1', 'network create -d overlay green');
        const id = swarm.must('node1', ['network', 'inspect', '--format', '{{.Id}}', 'green']).trim();
        const taps = hosts.map((host) => GossipTap.start(cluster.lab.host(host).networkNamespace, keys));
        swarm.service('green', 'green', [
          '--replicas',
          '2',
          '--constraint',
          'node.hostname!=node3',
          '--constraint',
          'node.hostname!=node4',
        ]);
        await swarm.converged('green', 2);
        await swarm.everyoneTalks('green', 'green');
        const heard = await Promise.all(taps.map((tap) => tap.stop()));
        const told = heard.map((messages) => networksTold(messages).has(id));
        assert.deepEqual(
          told,
          hosts.map((_, index) => index < 2),
        );
        swarm.must('node1', 'service rm green');
        // A dockerd that is killed while it stops a container keeps that container for ever. The next test kills engines.
        await eventually(
          'the dockerds have stopped their tasks',
          () => dockerds.every((host) => !swarm.must(host, 'ps -a').includes('green')) || undefined,
        );
      });

    if (manager === 'skeind') {
      await context.test('a trace judges a dockerd from outside', () => checkTraceToDockerd(swarm));
      await checkRefusals(context, swarm);
    }

    await context.test('no dockerd complains about our gossip', () => {
      for (const host of dockerds) assert.deepEqual(swarm.gossipComplaints(host), [], host);
    });

    if (killsEngines)
      await context.test(
        'kill -9 of engines of both kinds, the manager too: the others go on talking, and all agree again',
        async () => {
          await swarm.converged('red', nodes);
          const [from, to] = ['node2', 'node3'].map((host) =>
            swarm.members('red').find((member) => member.host === host),
          );
          assert.ok(from && to, 'node2 and node3 have a task each');
          // One of the two containers runs under skeind, whose containers survive the daemon.
          const skeind = swarm.engines.kind('node2') === 'skeind' ? 'node2' : 'node3';
          const ping = await startPing(swarm, from, to);
          await sleep(500);
          const restart = async (...victims: string[]): Promise<void> => {
            await Promise.all(victims.map((host) => swarm.engines.kill(host)));
            await Promise.all(victims.map((host) => swarm.engines.start(host)));
          };
          await restart(skeind, ...hosts.slice(3));
          // A node that joins later could tell the next dockerd of its own former name: see docs/internals/interop.md.
          await swarm.knowEachOther('red', hosts.slice(0, 3));
          await restart('node1');
          await swarm.allReady(nodes);
          await swarm.converged('red', nodes);
          await ping.losesAtMost(restartLoss);
          await swarm.rowsAreThere('red', restartMs);
          await swarm.everyoneTalksAcross('red', 'red');
        },
      );

    await context.test('all nodes follow a rotation of the root CA without a lost packet', async () => {
      const [from, to] = ['node2', 'node3'].map((host) => swarm.members('red').find((member) => member.host === host));
      assert.ok(from && to, 'node2 and node3 have a task each');
      const before = skeinds.map((host) => serialOf(swarm, host));
      const ping = await startPing(swarm, from, to);
      const printed = swarm.must('node1', 'swarm ca --rotate');
      await ping.losesAtMost(0);
      const shown = swarm.must('node1', ['node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.TLSStatus}}']);
      assert.equal(shown, hosts.map((host) => `${host} Ready Ready\n`).join(''));
      const root = swarm.must('node1', 'swarm ca').trim();
      assert.ok(printed.trim().endsWith(root), printed);
      await eventually('the nodes trust the new root', () => skeinds.every((host) => rootOf(swarm, host) === root));
      skeinds.forEach((host, index) => {
        assert.notEqual(serialOf(swarm, host), before[index], host);
      });
      await swarm.converged('red', nodes);
      // Former tokens contain the digest of the former root.
      swarm.token = swarm.must('node1', 'swarm join-token --quiet worker').trim();
    });

    if (manager === 'skeind') {
      await context.test('traffic survives a rotation of the gossip keys and of certificates', async () => {
        const [from, to] = ['node2', 'node3'].map((host) =>
          swarm.members('red').find((member) => member.host === host),
        );
        assert.ok(from && to);
        const before = dockerds.map((host) => serialOf(swarm, host));
        const ping = await startPing(swarm, from, to);
        // The manager does this every twelve hours, or when a node's certificate has to be replaced.
        await cluster.lab.stopDaemon('node1', 'SIGTERM');
        const keys = rotateKeysAndCertificates(cluster.lab.host('node1').paths.data);
        await swarm.engines.start('node1');
        await swarm.allReady(nodes);
        const hex = (list: Uint8Array[]) => list.map((key) => Buffer.from(key).toString('hex'));
        assert.deepEqual(hex(swarm.gossipKeys().slice(0, 2)), hex(keys.slice(1)), 'the oldest key is gone');
        await eventually('the dockerds have new certificates', () => {
          dockerds.forEach((host, index) => {
            assert.notEqual(serialOf(swarm, host), before[index], host);
          });
          return true;
        });
        swarm.must('node1', 'service update --detach --force --update-parallelism 0 blue');
        await swarm.updated('blue');
        await swarm.rowsAreThere('blue', restartMs);
        await swarm.everyoneTalksAcross('blue', 'blue');
        await ping.losesAtMost(rotationLoss);
      });
    }

    // In the gate, one direction suffices: both have both kinds of workers.
    if (isLong || manager === 'skeind')
      await context.test(
        'scaling, rolling updates and a drain: addresses that are used again leave no stale entry',
        async () => {
          const used = new Set(swarm.members('red').map(({ address }) => address));
          await swarm.scale('red', 2);
          await swarm.scale('red', nodes);
          for (const { address } of swarm.members('red')) used.add(address);
          const again = await updateUntilReuse(swarm, used);
          context.diagnostic(`used again: ${again.join(', ')}`);
          await swarm.rowsAgreeAcross('red', restartMs);
          await swarm.everyoneTalksAcross('red', 'red');
          for (const { host, container } of swarm.members('red'))
            assert.match(swarm.must(host, ['exec', container, 'env']), /^ROUND=\d$/m);

          swarm.must('node1', 'node update --availability drain node2');
          await eventually('node2 has no task', () => swarm.must('node2', 'ps -q') === '' || undefined);
          await eventually(
            'node2 has none of the networks',
            () => !/red|blue|green/.test(swarm.must('node2', 'network ls')) || undefined,
          );
          await swarm.converged('red', nodes);
          await swarm.rowsAgreeAcross('red', restartMs);
          await swarm.everyoneTalksAcross('red', 'red');
          swarm.must('node1', 'node update --availability active node2');
        },
      );

    if (isLong && manager === 'skeind') {
      await context.test('both kinds agree again after a partition of 30 s', async () => {
        swarm.cluster.setReachable(['node3', 'node4'], false);
        await sleep(partitionMs / 2);
        await eventually('the manager gives the silent nodes up', () => {
          const shown = swarm.must('node1', ['node', 'ls', '--format', '{{.Hostname}} {{.Status}}']);
          return (shown.includes('node3 Down') && shown.includes('node4 Down')) || undefined;
        });
        await sleep(partitionMs / 2);
        swarm.cluster.setReachable(['node3', 'node4'], true);
        const healed = Date.now();
        await swarm.rowsAgreeAcross('red', restartMs);
        context.diagnostic(`both kinds agree after ${Date.now() - healed} ms`);
        await swarm.everyoneTalksAcross('red', 'red');
      });
    }

    await context.test('removal leaves nothing behind, and the workers leave cleanly', async () => {
      for (const name of ['red', 'blue']) swarm.must('node1', `service rm ${name}`);
      await eventually(
        'no container is left',
        () => {
          const left = hosts
            .map((host) => `${host}: ${swarm.must(host, 'ps -a').trim()}\n`)
            .filter((listed) => listed.trim().includes('\n'));
          if (left.length > 0) throw new Error(`${left.join('')}${swarm.must('node1', 'node ls')}`);
          return true;
        },
        sessionMs,
      );
      for (const name of ['red', 'blue', ...(isLong ? ['green'] : [])])
        await eventually(
          `${name} can be removed`,
          () => cluster.run('node1', swarm.engines.docker('node1', `network rm ${name}`)).exitCode === 0 || undefined,
        );
      await eventually(
        'no host has the networks',
        () => hosts.every((host) => !/red|blue|green/.test(swarm.must(host, 'network ls'))) || undefined,
      );
      for (const host of hosts.slice(1)) assert.equal(swarm.must(host, 'swarm leave'), 'Node left the swarm.\n');
    });

    if (isLong && manager === 'skeind')
      await context.test('a dockerd with the token of another swarm does not join', () => {
        swarm.must('node4', 'swarm init --advertise-addr eth0');
        const token = swarm.must('node4', 'swarm join-token -q worker').trim();
        const joining = swarm.engines.docker('node2', `swarm join --token ${token} ${swarm.address('node1')}:2377`);
        const { stderr, exitCode } = cluster.run('node2', joining);
        assert.equal(exitCode, 1);
        assert.match(stderr, /remote CA does not match fingerprint\. Expected: [0-9a-f]{64}/);
      });
  });
}

/** Updates the service until an address is assigned a second time. @returns the reused addresses. */
async function updateUntilReuse(swarm: MixedSwarm, used: Set<string>): Promise<string[]> {
  for (let round = 1; round <= 5; round++) {
    swarm.must('node1', `service update --detach --update-parallelism 0 --env-add ROUND=${round} red`);
    await swarm.updated('red');
    await swarm.converged('red', swarm.hosts.length);
    const addresses = swarm.members('red').map(({ address }) => address);
    const again = addresses.filter((address) => used.has(address));
    if (again.length > 0) return again;
    for (const address of addresses) used.add(address);
  }
  throw new Error(`no address came round again: ${[...used].join(', ')}`);
}

/** Pings from one task to another, for longer than the allowed loss. */
async function startPing(
  swarm: MixedSwarm,
  from: Member,
  to: Member,
): Promise<{ losesAtMost(bound: number): Promise<void> }> {
  const pid = swarm.must(from.host, ['inspect', '--format', '{{.State.Pid}}', from.container]);
  const ping = await swarm.cluster.startPing(from.host, pid, to.address);
  const started = Date.now();
  return {
    losesAtMost: async (bound) => {
      await sleep(Math.max(0, started + 170 * bound - Date.now()));
      const { stdout } = await ping.stop('SIGINT');
      const { sent, lost } = pingResult(stdout);
      assert.ok(sent > 1.5 * bound, `only ${sent} pings were sent: ${stdout.slice(-300)}`);
      assert.ok(lost <= bound, `${lost} of ${sent} pings lost`);
    },
  };
}

/** Serial number of the certificate that a host's engine uses. */
function serialOf(swarm: MixedSwarm, host: string): string {
  return new X509Certificate(readFileSync(certificateFile(swarm, host, 'swarm-node.crt'))).serialNumber;
}

function rootOf(swarm: MixedSwarm, host: string): string {
  return readFileSync(certificateFile(swarm, host, 'swarm-root-ca.crt'), 'utf8').trim();
}

function certificateFile(swarm: MixedSwarm, host: string, name: string): string {
  const { data } = swarm.cluster.lab.host(host).paths;
  return join(swarm.engines.kind(host) === 'dockerd' ? join(data, 'docker') : data, 'swarm/certificates', name);
}
