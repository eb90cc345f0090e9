/** Observes the defaults of a swarm from outside, so that tests can compare it with a new one. It has the hosts node1 and node2. */
import assert from 'node:assert/strict';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { patienceMs } from '../support/upgrade.ts';

/** Runs a script in which `skein` is this command. @returns its output and its errors. */
export const script = async (cluster: Cluster, host: string, text: string, skein = skeinBinary): Promise<string> =>
  (await cluster.mustAsync(host, ['sh', '-ec', `exec 2>&1; skein() { ${skein} "$@"; }; ${text}`])).trim();

const shop = `services:
  db:
    image: ubuntu
    command: sleep 9999
    stop_signal: SIGKILL
    volumes: [data:/data]
    deploy: { placement: { constraints: [node.hostname==node2] } }
volumes: { data: {} }`;

/** @param deploy such as `docker stack deploy`. */
export const deployShop = (deploy: string): string =>
  `echo 'version: "3.9"\n${shop}' | ${deploy} --resolve-image never -c - shop`;

export const createNotes =
  'docker service create --detach --no-resolve-image --name notes --stop-signal KILL --mount source=notes,target=/notes ubuntu sleep 9999';

export const untilRunning = (cluster: Cluster, ...services: string[]) =>
  eventually(
    `${services} run`,
    async () => {
      const listed = await script(cluster, 'node1', "docker service ls --format '{{.Name}} {{.Replicas}}'");
      return services.every((name) => new RegExp(`^${name} ([1-9])/\\1$`, 'm').test(listed));
    },
    patienceMs,
    500,
  );

const ofHost = `
root=$(docker info -f {{.DockerRootDir}})
docker info -f '{{.Driver}} {{.Warnings}}'
skein info | grep -c 'Flow Cache: off' || true
docker version -f {{.Server.Version}}
id=$(docker run -d --network none --stop-signal KILL ubuntu sleep 600)
docker inspect -f '{{json .HostConfig.LogConfig}}' $id
echo cgroup $(grep -c docker-$id /proc/$(docker inspect -f {{.State.Pid}} $id)/cgroup | sed 's/^[1-9].*/docker/')
test -e $root/image/skein/layerdb/mounts/$id && echo has a layer file
docker rm -f $id >/dev/null
docker run --rm -v $root:/x:ro,rprivate ubuntu true 2>&1 | grep -o 'must use either propagation' || true
curl -s -m 20 -o /dev/null -w '%{http_code}\\n' --unix-socket /run/docker.sock http://a/skein/facts`;

/** Each change is undone, and stops no task. */
const ofSwarm = `
skein info | grep '^  volumes:'
docker service inspect -f '{{index .Spec.Labels "skein.stack.writers"}}' shop_db
skein service scale --detach shop_db=2 2>&1 | grep -o 'shop_db.2 .*: lower the replicas'
until docker service ps --no-trunc shop_db | grep -q 'shop_db.2.*second writer'; do sleep 0.2; done
docker service scale --detach shop_db=1
skein service update --detach --no-resolve-image --update-order start-first notes 2>&1 | grep -o 'the old task of notes stops first'
skein service update --no-resolve-image --image missing notes >/dev/null 2>&1 || echo refused
docker service ps -f desired-state=running --format '{{.CurrentState}}' notes | cut -d ' ' -f 1
skein service rollback --quiet notes`;

export interface Answers {
  readonly hosts: string[];
  readonly swarm: string;
}

export async function answersOf(cluster: Cluster): Promise<Answers> {
  const hosts = await Promise.all(['node1', 'node2'].map((host) => script(cluster, host, ofHost)));
  return { hosts, swarm: await script(cluster, 'node1', ofSwarm) };
}

export async function answersOfNewSwarm(name: string, deploy: string): Promise<Answers> {
  await using cluster = await Cluster.start(name, 2, { managers: 1 });
  await script(cluster, 'node1', `${deployShop(deploy)}; ${createNotes}`);
  await untilRunning(cluster, 'shop_db', 'notes');
  const answers = await answersOf(cluster);
  assert.match(answers.swarm, /volumes: wait\nrevision=1 replicas=1 services=shop_db.*has to wait.*refused\nRunning/s);
  return answers;
}
