/** Services and containers that use every kind of stored state. All releases can run them. */
import assert from 'node:assert/strict';
import { type Cluster, eventually } from './cluster.ts';
import { changeVersion, EchoConnection, patienceMs, shell, type Version } from './upgrade.ts';

const server = "--stop-signal KILL ubuntu sh -c 'echo started; exec nc -ll -p 7 -e cat'";
/** Expands to the host's task. */
export const task = '$(docker ps -q --filter name=^echo)';
const port = { mesh: 7000, task: 7001, bridged: 7002, attached: 7003, stopped: 7004 } as const;

/** The long heartbeat keeps the tasks of a daemon that restarts slowly on a busy machine. */
const inSwarm = `
docker swarm update --dispatcher-heartbeat 1m
docker network create -d overlay --attachable net
echo a-secret-text | docker secret create word -
echo a-config-text | docker config create setting -
docker service create --detach --no-resolve-image --name echo --mode global --restart-delay 1s --network net \\
  --secret word --config setting -p ${port.mesh}:7 -p mode=host,published=${port.task},target=7 -p mode=host,target=7 ${server}`;

const onHost = `
docker network create --label kept=yes user
docker run -d --name bridged --restart always --network user -p ${port.bridged}:7 -v data:/data ${server}
docker run -d --name attached --restart always --network net --network-alias on-$(hostname) -p ${port.attached}:7 ${server}
docker run -d --name stopped --network user -p ${port.stopped}:7 -v data:/data:ro -v /anonymous --tmpfs /memory ${server}
docker exec bridged sh -c 'echo in-a-volume >/data/file'
docker exec stopped sh -c 'echo anonymous >/anonymous/file; echo in-the-root >/file'
docker stop stopped`;

export async function startWorkload(cluster: Cluster, hosts = cluster.lab.hosts()): Promise<void> {
  shell(cluster, 'node1', inSwarm);
  for (const { name } of hosts) shell(cluster, name, onHost);
  for (const { name } of hosts) await assertServes(cluster, name);
}

const addressOf = (cluster: Cluster, host: string): string =>
  cluster.lab.hosts().find(({ name }) => name === host)?.address ?? '';

/** Waits until new connections work: by name, to the virtual IP and to all published ports. */
export async function assertServes(cluster: Cluster, host: string): Promise<void> {
  const echoes = (target: string): string => `echo hello | timeout 5 busybox nc ${target} | grep hello`;
  const inside = (container: string, name: string): string => `docker exec ${container} sh -c '${echoes(`${name} 7`)}'`;
  const published = [port.mesh, port.task, port.bridged, port.attached];
  const probes = [
    [host, inside(task, 'echo')],
    [host, inside(task, `on-${host}`)],
    ['node1', inside('attached', `on-${host}`)],
    [host, inside('attached', 'echo')],
    [host, inside('bridged', 'bridged')],
    ...published.map((number) => ['outside', echoes(`${addressOf(cluster, host)} ${number}`)] as const),
  ] as const;
  for (const [from, probe] of probes)
    await eventually(`${from}$ ${probe}`, () => shell(cluster, from, probe) === 'hello', patienceMs);
}

/** Checks secrets, configs, volumes and logs, and that the stopped container starts with its files, network and port. */
export function assertKeepsData(cluster: Cluster, host: string): void {
  const script = `
docker exec ${task} cat /run/secrets/word /setting
docker logs stopped | head -1
docker network inspect -f '{{.Labels.kept}}' user
docker start stopped
docker exec stopped sh -c 'cat /data/file /anonymous/file /file; echo hello | nc bridged 7'
echo published | busybox nc 127.0.0.1 ${port.stopped}
docker stop stopped >/dev/null`;
  assert.equal(
    shell(cluster, host, script).replaceAll('\n', ' '),
    'a-secret-text a-config-text started yes stopped in-a-volume anonymous in-the-root hello published',
  );
}

/** @returns the processes, ports, links and addresses of the running containers. A new link would have another index. */
export const runningState = (cluster: Cluster, host: string): string =>
  shell(
    cluster,
    host,
    `docker inspect -f '{{.State.Pid}} {{.Name}}' $(docker ps -q) | sort | while read pid name; do
      echo "$pid $name"
      docker port "$name" | grep -v :: | sort
      nsenter --target=$pid --net sh -c 'ip -o link | cut -d " " -f 1,2; ip -br address; ip route'
    done`,
  );

/** Connects node1 to node2 over the overlay and to the virtual IP, and the outside to each published port of node2. */
export async function openConnections(cluster: Cluster): Promise<() => Promise<void>> {
  const pid = shell(cluster, 'node1', `docker inspect -f '{{.State.Pid}}' ${task}`);
  const peer = shell(cluster, 'node2', `docker inspect -f '{{.NetworkSettings.Networks.net.IPAddress}}' ${task}`);
  const [virtualIp = ''] = /\b10\.[\d.]+/.exec(shell(cluster, 'node1', `docker exec ${task} nslookup echo`)) ?? [];
  const connections = [
    ...[peer, virtualIp].map((address) => new EchoConnection(cluster, 'node1', address, 7, pid)),
    ...[port.mesh, port.task, port.bridged, port.attached].map(
      (number) => new EchoConnection(cluster, 'outside', addressOf(cluster, 'node2'), number),
    ),
  ];
  const assertOpen = async (): Promise<void> => void (await Promise.all(connections.map((each) => each.assertOpen())));
  await assertOpen();
  return assertOpen;
}

function allManage(cluster: Cluster, host: string): Promise<true> {
  const whole = cluster.lab.hosts().map((_, index) => (index === 0 ? 'Leader' : 'Reachable'));
  const managers = "docker node ls --format '{{.ManagerStatus}}' | sort | xargs";
  return eventually(`${host} sees all managers`, () => shell(cluster, host, managers) === whole.join(' '), patienceMs);
}

/**
 * Opens connections in a swarm whose hosts are all managers.
 * @returns a function that changes a host's version, and asserts that the managers, the workload and the connections stay.
 */
export async function watchManagers(cluster: Cluster): Promise<(host: string, version: Version) => Promise<void>> {
  const hosts = cluster.lab.hosts().map(({ name }) => name);
  const assertConnected = await openConnections(cluster);
  let writes = 0;
  return async (host, version) => {
    const before = runningState(cluster, host);
    await changeVersion(cluster, host, version);
    await allManage(cluster, host);
    const name = `write-${++writes}`;
    shell(cluster, host, `echo text | docker config create ${name} -`);
    for (const reader of hosts) assert.equal(shell(cluster, reader, 'docker config ls | grep -c write-'), `${writes}`);
    await assertServes(cluster, host);
    await assertConnected();
    assert.equal(runningState(cluster, host), before);
    assertKeepsData(cluster, host);
  };
}

/** Replaces the service's tasks, which get the stored secret and config from the manager. */
export async function assertServiceUpdates(cluster: Cluster): Promise<void> {
  shell(cluster, 'node1', 'docker service update --detach --update-parallelism 0 --env-add UPDATED=yes echo');
  const read = `docker exec ${task} sh -c 'echo $UPDATED $(cat /run/secrets/word /setting)'`;
  for (const { name } of cluster.lab.hosts()) {
    const isUpdated = (): boolean => shell(cluster, name, read) === 'yes a-secret-text a-config-text';
    await eventually(`${name} has a new task`, isUpdated, patienceMs);
    await assertServes(cluster, name);
  }
}
