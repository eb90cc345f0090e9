/** Failures of the managers' etcd. They need three managers, and play one at a time. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { findEtcd } from '../../../packages/skein/src/swarm/replication/index.ts';
import { callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';
import { dataRoot } from './own-disk.ts';
import type { Failure } from './play.ts';

export const managers = ['node1', 'node2', 'node3'] as const;
const program = findEtcd() ?? assert.fail('etcd is not installed');

export const logOf = (cluster: Cluster, host: string): string => readFileSync(cluster.lab.host(host).paths.log, 'utf8');

/** Creates a config of 400 kB. @returns whether the managers have confirmed it. */
export async function createConfig(cluster: Cluster, name: string): Promise<boolean> {
  const config = { Name: name, Data: randomBytes(400_000).toString('base64') };
  return (await callApi(cluster.lab.host('node1').paths.socket, 'POST', '/configs/create', config)).status === 201;
}

/** Resolves when each manager takes a change, and all are reachable. */
export async function untilManaged(cluster: Cluster): Promise<void> {
  for (const host of managers)
    await until(`${host} takes a change`, () =>
      cluster.mustAsync(host, `docker node update --label-add a=${Date.now()} ${host}`),
    );
  await until('all managers are reachable', async () =>
    /^(?:Ready (?:Leader|Reachable)\n){3}$/.test(
      await cluster.mustAsync('node1', ['docker', 'node', 'ls', '--format', '{{.Status}} {{.ManagerStatus}}']),
    ),
  );
}

export async function setQuota(cluster: Cluster, quota: string): Promise<void> {
  for (const host of managers) {
    cluster.must(host, 'tee /run/daemon.json', { input: JSON.stringify({ 'swarm-etcd-quota': quota }) });
    await cluster.lab.stopDaemon(host, 'SIGTERM');
    await cluster.lab.startDaemon(host);
  }
  await untilManaged(cluster);
}

export function signalEtcd(cluster: Cluster, host: string, signal: NodeJS.Signals): void {
  process.kill(Number(cluster.must(host, `cat ${dataRoot(cluster, host)}/swarm/manager/etcd/pid`)), signal);
}

/** Needs a quota of a few megabytes. */
export const quotaReached: Failure = {
  name: 'etcd reaches its quota',
  finding: /^etcd has reached its quota: its database on node\d has [\d.]+MiB of 8MiB/,
  async cause(cluster) {
    for (let number = 0; await createConfig(cluster, `data-${number}`); number++) assert.ok(number < 100);
    return {
      follow: (remedy) => setQuota(cluster, /"swarm-etcd-quota": "(\w+)"/.exec(remedy)?.[1] ?? assert.fail(remedy)),
      recovered: () => untilManaged(cluster),
    };
  },
};

/** Only node3 sees the replacement. Taking it away stands for installing the package again. */
function replacedProgram(name: string, replace: string, finding: RegExp, remedy: RegExp): Failure {
  return {
    name,
    finding,
    async cause(cluster) {
      cluster.must('node3', ['sh', '-c', `${replace} && mount --bind /run/other-etcd ${program}`]);
      // The daemon's own count may go on from the failure before.
      const ends = (): number => logOf(cluster, 'node3').match(/etcd has ended and is started again/g)?.length ?? 0;
      const before = ends();
      signalEtcd(cluster, 'node3', 'SIGKILL');
      await until('etcd has ended five times', () => ends() >= before + 5);
      return {
        follow(advice) {
          assert.match(advice, remedy);
          return cluster.mustAsync('node3', `umount ${program}`);
        },
        async recovered() {
          await untilManaged(cluster);
          assert.doesNotMatch(logOf(cluster, 'node3'), /cannot start with its data/);
        },
      };
    },
  };
}

export const etcdDown: readonly Failure[] = [
  replacedProgram(
    'the etcd of one manager is down',
    'touch /run/other-etcd',
    /^the etcd of manager node3 is down: skeind finds no program etcd/,
    /^on node3: apt-get install --reinstall etcd-server/,
  ),
  replacedProgram(
    'the etcd of one manager crashes',
    `printf '#!/bin/sh\\necho "panic: illegal instruction" >&2; exit 2' >/run/other-etcd && chmod +x /run/other-etcd`,
    /^the etcd of manager node3 is down: .* exit code 2: panic: illegal instruction/,
    /^on node3: remove the cause/,
  ),
  {
    name: 'the etcd of one manager is frozen',
    finding: /^the etcd of manager node3 is down: a signal has stopped process \d+/,
    async cause(cluster) {
      signalEtcd(cluster, 'node3', 'SIGSTOP');
      return { recovered: () => untilManaged(cluster) };
    },
  },
];
