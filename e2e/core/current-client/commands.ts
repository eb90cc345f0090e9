/** Everyday commands. They follow the story, whose service `test` still runs. */
import assert from 'node:assert/strict';
import { type Cluster, eventually } from '../../support/cluster.ts';
import { shopWithPort } from '../../support/readme-shop.ts';
import { part } from '../parts.ts';

/** A line for the shell, and what it has to print. */
type Step = readonly [line: string, output?: RegExp];

async function play(cluster: Cluster, steps: readonly Step[]): Promise<void> {
  for (const [line, output] of steps) {
    // Without a shell, a command is typed again if the object has changed under it.
    const words = /[|'$<>&]/.test(line) ? ['bash', '-o', 'pipefail', '-c', line] : line;
    const printed = await cluster.mustAsync('node1', words);
    if (output) assert.match(printed.trim(), output, `${line}\n${printed}`);
  }
}

export const stack = part("the README's stack is deployed, changed and removed", async ({ cluster }) => {
  const file = shopWithPort();
  const deploy = (input: string) =>
    cluster.mustAsync('node1', 'docker stack deploy --detach --resolve-image never -c - shop', { input });
  const hasReplicas = (count: number) =>
    eventually(
      `web has ${count} tasks`,
      async () => {
        const services = await cluster.mustAsync('node1', 'docker stack services shop');
        return new RegExp(`shop_cache .* 1/1 .*\n.*shop_web .* ${count}/${count} `).test(services);
      },
      120_000,
    );
  for (const host of ['node1', 'node2']) {
    await cluster.mustAsync(host, 'docker create --name server ubuntu httpd -f -h /etc');
    for (const image of ['nginx', 'redis'])
      await cluster.mustAsync(host, ['docker', 'commit', '--change', 'STOPSIGNAL KILL', 'server', image]);
  }
  assert.match(await deploy(file), /Creating service shop_web/);
  await hasReplicas(3);
  const page = () => cluster.mustAsync('node1', 'curl --silent --fail --max-time 5 http://172.31.1.6/group');
  assert.match(await eventually('the published port answers', page), /^root:/);
  assert.match(await deploy(file.replace('replicas: 3', 'replicas: 1')), /Updating service shop_web/);
  await hasReplicas(1);
  await play(cluster, [
    ['docker stack ls', /^shop +2\b/m],
    ['docker stack ps shop', /shop_cache\.1 +redis:latest +node\d +Running/],
    ['docker stack rm shop', /Removing service shop_web/],
  ]);
});

export const containers = part('containers, networks and volumes', ({ cluster }) =>
  play(cluster, [
    ['docker network create --subnet 172.29.0.0/24 local'],
    ['docker volume create data', /^data$/],
    ['echo in | docker run --rm -i --network local -v data:/data ubuntu tee /data/file', /^in$/],
    ["docker run -d --name box --stop-signal KILL -p 8080:80 -v data:/data ubuntu sh -c 'echo up; exec sleep 999'"],
    ['docker exec box cat /data/file', /^in$/],
    ['docker cp box:/data/file - | docker cp - box:/tmp'],
    ['docker diff box', /^A \/tmp\/file$/m],
    ['docker logs --timestamps --tail 5 --since 1h box', /Z up$/],
    ['docker ps --filter name=box', /Up .*0\.0\.0\.0:8080->80\/tcp/],
    ['docker port box 80', /^0\.0\.0\.0:8080/],
    ['docker top box', /sleep 999/],
    ['docker stats --no-stream box', / box +[\d.]+% /],
    ['docker network connect --ip 172.29.0.9 --alias other local box'],
    ['docker inspect --format {{.NetworkSettings.Networks.local.IPAddress}} box', /^172\.29\.0\.9$/],
    ['docker network disconnect local box'],
    ['docker update --pids-limit 50 --restart on-failure box'],
    ['docker inspect --format {{.HostConfig.PidsLimit}},{{.HostConfig.RestartPolicy.Name}} box', /^50,on-failure$/],
    ...['pause', 'unpause', 'restart', 'stop'].map((verb): Step => [`docker ${verb} box`, /^box$/]),
    ['docker wait box', /^137$/],
    ['docker events --since 1h --until 0s --filter container=box', /container create .*container start /s],
    ['docker rename box crate'],
    ['docker rm crate', /^crate$/],
    ['docker volume ls', /^local +data$/m],
    ['docker volume rm data', /^data$/],
    ['docker network rm local', /^local$/],
  ]),
);

export const images = part('images', ({ cluster }) =>
  play(cluster, [
    ["printf 'FROM ubuntu\\nLABEL built=yes\\n' | DOCKER_BUILDKIT=0 docker build -q -t built -", /^sha256:/],
    ['docker tag built copy'],
    ['docker save copy | docker load', /^Loaded image: copy:latest$/],
    ['docker image inspect --format {{.Config.Labels.built}} copy', /^yes$/],
    ['docker history copy', /LABEL built/],
    // U means that a container uses the image.
    ['docker images', /^copy:latest .*B *$[\s\S]*^ubuntu:latest .* U *$/m],
    ['docker rmi copy', /^Untagged: copy:latest$/],
    ['docker system df', /^Images +[1-9]\d* +[1-9]/m],
    ['docker image prune --all --force --filter label=built', /^untagged: built:latest$/m],
  ]),
);

export const swarm = part('services, nodes and the swarm', async ({ cluster, alone }) => {
  const job = '--mode replicated-job --no-resolve-image --name job';
  await play(cluster, [
    ['docker info', /Swarm: active/],
    [`docker service create --quiet ${job} ubuntu echo done`],
    ['docker service logs --raw job', /^done$/],
    ['docker service update --detach --label-add kind=job job', /^job$/],
    ['docker service rm job', /^job$/],
    ['docker service scale --detach test=1', /^test scaled to 1$/],
    ['docker service rollback --detach test', /^test$/],
    ['docker service ls --filter name=test', / \d\/2 /],
    ['docker node update --label-add zone=a --availability active node2', /^node2$/],
    ['docker node inspect --pretty node2', /zone=a/],
    ['docker swarm update --task-history-limit 3', /^Swarm updated\.$/],
    ['docker swarm join-token --rotate --quiet worker', /^SWMTKN-1-/],
  ]);
  await alone();
  await play(cluster, [['docker system prune --force', /^Total reclaimed space/m]]);
});
