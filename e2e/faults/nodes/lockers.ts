/** Services whose tasks each hold an exclusive lock on their volume, and requests that replace these tasks. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Cluster } from '../../support/cluster.ts';
import { layerOf, programFiles, writeImages, writeLayer } from '../../support/images.ts';
import { until } from '../../support/patience.ts';
import { writeUbuntuRootfs } from '../../support/ubuntu.ts';

/** Acts like a database: it locks its volume and takes a while to stop. It logs when the lock is taken. */
const database = `
exec 9>/data/lock
flock -n 9 || { echo "$(hostname) at $(date +%T)" >>/data/contested; flock 9; }
trap "sleep 3; exit 0" TERM
sleep 100000 & wait`;
const roaming = 2;
const options = {
  pinned: '--constraint=node.hostname==node2',
  roaming: `--replicas=${roaming}`,
  everywhere: '--mode=global',
} as const;
type Locker = keyof typeof options;
export const lockers = Object.keys(options) as Locker[];

const hostsOf = ({ lab }: Cluster): string[] => lab.hosts().map(({ name }) => name);

/** Gives all hosts an image `ubuntu` with flock(1), which its busybox lacks, and starts the services. */
export async function startLockers(cluster: Cluster): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-lockers-'));
  const [rootfs, archive] = [join(directory.path, 'rootfs.tar'), join(directory.path, 'images.tar')];
  await writeUbuntuRootfs(rootfs);
  const flock = await writeLayer(join(directory.path, 'flock.tar'), programFiles('/usr/bin/flock'));
  const config = { Env: ['PATH=/usr/bin:/bin'] };
  await writeImages(archive, [{ name: 'ubuntu:latest', layers: [await layerOf(rootfs), flock], config }]);
  await Promise.all(hostsOf(cluster).map((host) => cluster.mustAsync(host, ['docker', 'load', '--input', archive])));
  for (const name of lockers) createService(cluster, name);
  await allRun(cluster);
}

function createService(cluster: Cluster, name: Locker): void {
  cluster.must('node1', [
    ...['docker', 'service', 'create', '--detach', '--quiet', '--no-resolve-image', `--name=${name}`],
    options[name],
    ...[
      `--mount=type=volume,source=${name}-{{.Task.Slot}},target=/data`,
      '--stop-grace-period=20s',
      '--container-label=locker',
      // Failovers are the subject.
      ...(name === 'roaming' ? ['--label=skein.volumes=follow'] : []),
    ],
    ...['ubuntu', 'sh', '-c', database],
  ]);
}

/** Requests that users may make during an outage. Each of them replaces tasks. */
export const requests = {
  'a forced update': (cluster: Cluster, name: Locker) => {
    cluster.must('node1', ['docker', 'service', 'update', '--detach', '--quiet', '--force', name]);
  },
  'removal and creation': (cluster: Cluster, name: Locker) => {
    cluster.must('node1', ['docker', 'service', 'rm', name]);
    createService(cluster, name);
  },
  'scaling to none and back': (cluster: Cluster) => {
    for (const count of [0, roaming])
      cluster.must('node1', ['docker', 'service', 'scale', '--detach', `roaming=${count}`]);
  },
};

/** Waits until each service has its tasks, each task its container, and no other container is left running. */
export async function allRun(cluster: Cluster): Promise<void> {
  const hosts = hostsOf(cluster);
  const list =
    '--filter=desired-state=running --no-trunc --format={{.Node}}/{{.Name}}.{{.ID}}/{{.CurrentState}}/{{.Error}}';
  await until('every service runs', () => {
    const listed = cluster.must('node1', `docker service ps ${list} ${lockers.join(' ')}`);
    const tasks = listed.match(/^.*(?=\/Running )/gm) ?? [];
    assert.equal(tasks.length, 1 + roaming + hosts.length, listed);
    const containers = hosts.flatMap(
      (host) => cluster.must(host, `docker ps --format=${host}/{{.Names}} --filter=label=locker`).match(/.+/g) ?? [],
    );
    assert.deepEqual(containers.sort(), tasks.sort());
    return true;
  });
}

/** @returns the databases' log entries about taken locks, '' if there are none. */
export function contested(cluster: Cluster): string {
  return hostsOf(cluster)
    .map((host) => {
      const volumes = cluster.must(host, 'docker volume ls --quiet').split('\n').filter(Boolean);
      if (volumes.length === 0) return '';
      const folders = cluster.must(host, ['docker', 'volume', 'inspect', '--format={{.Mountpoint}}', ...volumes]);
      const files = folders
        .split('\n')
        .filter(Boolean)
        .map((folder) => `${folder}/contested`);
      const { stdout } = cluster.run(host, ['grep', '--no-messages', '', ...files]);
      return stdout === '' ? '' : `${host}: ${stdout}`;
    })
    .join('');
}
