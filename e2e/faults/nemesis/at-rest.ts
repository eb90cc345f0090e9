/** Checks the swarm after a round of faults, and measures its processes and kernel objects. */
import assert from 'node:assert/strict';
import type { ClusterVolumes, Service, SwarmNode, Task } from '../../../packages/skein/src/base/engine-api/index.ts';
import { processEntries, processFile } from '../../../packages/skein/src/base/host/processes.ts';
import { callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';
import { hostState } from '../leftovers/host-state.ts';
import type { Scene } from './actions.ts';
import { addressOf, hosts } from './application.ts';
import { processesOf } from './faults.ts';

async function get<T>({ lab }: Cluster, host: string, path: string): Promise<T> {
  const { status, body } = await callApi(lab.host(host).paths.socket, 'GET', path);
  assert.equal(status, 200, `${host} ${path}: ${JSON.stringify(body)}`);
  return body as T;
}

/** Takes back what an operator would: drains, demotions, a scaling to zero, and the further networks. */
export async function undo(cluster: Cluster): Promise<void> {
  const answers = await Promise.all(hosts.map((host) => cluster.runAsync(host, 'docker node ls')));
  const via = hosts.find((_, index) => answers[index]?.exitCode === 0) ?? assert.fail('no manager answers');
  const docker = (words: string): Promise<string> => cluster.mustAsync(via, `docker ${words}`);
  for (const { ID, Spec } of await get<SwarmNode[]>(cluster, via, '/nodes'))
    if (Spec?.Role !== 'manager' || Spec.Availability !== 'active')
      await docker(`node update --role manager --availability active ${ID}`);
  const database = await get<Service>(cluster, via, '/services/db');
  if (database.Spec?.Mode?.Replicated?.Replicas !== 1) await docker('service scale -d db=1');
  for (const kind of ['service', 'network'])
    for (const id of (await docker(`${kind} ls -qf name=tmp`)).match(/.+/g) ?? []) await docker(`${kind} rm ${id}`);
}

const addressOfTask = ({ NetworksAttachments }: Task): string =>
  NetworksAttachments?.find(({ Network }) => Network?.Spec?.Name === 'net')?.Addresses?.[0]?.split('/')[0] ?? '';

export async function assertAtRest(scene: Scene): Promise<void> {
  const { cluster, application } = scene;
  const nodes = await get<SwarmNode[]>(cluster, 'node1', '/nodes');
  const states = nodes.map(
    ({ Status, Spec, ManagerStatus }) => `${Status?.State} ${Spec?.Availability} ${ManagerStatus?.Reachability}`,
  );
  assert.deepEqual(states, Array(hosts.length).fill('ready active reachable'), 'nodes');
  // A node that is promoted during its demotion is listed as reachable before it answers again.
  await Promise.all(hosts.map((host) => get(cluster, host, '/configs')));
  const { RootRotationInProgress } = await get<{ RootRotationInProgress: boolean }>(cluster, 'node1', '/swarm');
  assert.equal(RootRotationInProgress, false, 'the rotation of the root');
  const tasks = (await get<Task[]>(cluster, 'node1', '/tasks')).filter(
    ({ DesiredState }) => DesiredState === 'running',
  );
  const services = await get<Service[]>(cluster, 'node1', '/services');
  for (const service of services) assertRuns(service, tasks);
  assert.equal(new Set(tasks.map(addressOfTask)).size, tasks.length, 'an address has two owners');
  const containers = await Promise.all(hosts.map((host) => get<{ Id: string }[]>(cluster, host, '/containers/json')));
  const wanted = tasks.map(({ Status }) => Status?.ContainerStatus?.ContainerID).sort();
  assert.deepEqual(containers.flatMap((list) => list.map(({ Id }) => Id)).sort(), wanted, 'running containers');
  const web = tasks.filter(({ ServiceID }) => ServiceID === services.find(({ Spec }) => Spec?.Name === 'web')?.ID);
  await Promise.all(hosts.map((host) => assertReaches(scene, host, tasks.map(addressOfTask), web.map(addressOfTask))));
  const { Volumes } = await get<ClusterVolumes>(cluster, 'node1', '/skein/volumes');
  const valid = Volumes.filter(({ State }) => State !== 'stale').map(({ State, Node }) => `${State} ${Node}`);
  assert.deepEqual(valid, [`current ${application.home}`], 'valid copies');
}

function assertRuns({ ID, Spec, UpdateStatus }: Service, tasks: readonly Task[]): void {
  const own = tasks.filter(({ ServiceID }) => ServiceID === ID);
  const states = own.map(({ Status }) => Status?.Err || Status?.State);
  const count = Number(Spec?.Mode?.Replicated?.Replicas ?? hosts.length);
  assert.deepEqual(states, Array(count).fill('running'), `tasks of ${Spec?.Name}: ${states}`);
  assert.doesNotMatch(UpdateStatus?.State ?? '', /^(updating|rollback_started)$/, `the update of ${Spec?.Name}`);
  if (UpdateStatus?.State?.includes('paused')) return;
  for (const task of own)
    assert.deepEqual(task.Spec?.ContainerSpec?.Env, Spec?.TaskTemplate?.ContainerSpec?.Env, `version of ${task.ID}`);
}

async function assertReaches(
  scene: Scene,
  host: string,
  all: readonly string[],
  web: readonly string[],
): Promise<void> {
  const { cluster } = scene;
  const probe = `for each in web ${web.join(' ')}; do timeout 3 wget -qO /dev/null http://$each/hostname || echo "no answer from $each"; done
    for each in ${all.join(' ')}; do ping -c1 -W2 $each >/dev/null || echo "no ping to $each"; done
    nslookup -type=a tasks.web | sed -n 's/^Address: \\([0-9.]*\\)$/\\1/p'`;
  const client = (await cluster.mustAsync(host, 'docker ps -qf name=^client')).trim();
  const seen = await cluster.mustAsync(host, ['docker', 'exec', client, 'sh', '-c', probe]);
  assert.deepEqual(seen.trim().split('\n').sort(), web.toSorted(), `from ${host}: ${seen}`);
  const page = await cluster.runAsync('outside', `curl -fsS -m 3 http://${addressOf(host)}:8080/hostname`);
  assert.equal(page.exitCode, 0, `the published port of ${host}: ${page.stderr}`);
  const counts = ['skeind', 'etcd', 'containerd', 'skein-names', 'rsync'].map(
    (name) => processesOf(scene.cluster, host, name).length,
  );
  assert.deepEqual(counts, [1, 1, 1, 1, 0], `programs of ${host}`);
}

/** @returns the links, addresses, namespaces and mounts of each host. */
export const kernelObjects = (cluster: Cluster): (readonly string[])[] =>
  hosts.flatMap((host) => {
    const { links = [], addresses = [], namespaceFiles = [], mounts = [] } = hostState(cluster, host);
    return [links, addresses, namespaceFiles, mounts].map((items) => items.map((item) => `${host}: ${item}`));
  });

/** Names change after a power cut, so only the numbers count. */
export function assertNoMoreThan(before: readonly (readonly string[])[], cluster: Cluster): void {
  for (const [index, items] of kernelObjects(cluster).entries())
    if (items.length > (before[index]?.length ?? 0)) assert.deepEqual(items, before[index]);
}

/** @returns the largest size and number of descriptors among the hosts' processes of this name. */
export function largest(scene: Scene, name: string): { megabytes: number; descriptors: number } {
  const pids = hosts.flatMap((host) => processesOf(scene.cluster, host, name));
  const kilobytes = pids.map((pid) => Number(/RssAnon:\s+(\d+)/.exec(processFile(pid, 'status'))?.[1]));
  const descriptors = Math.max(...pids.map((pid) => processEntries(pid, 'fd').length));
  return { megabytes: Math.round(Math.max(...kilobytes) / 1024), descriptors };
}
