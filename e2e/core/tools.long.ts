/** Other people's programs, on a manager and a worker. Traefik and Prometheus get only the socket of skein.socket. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { currentCompose } from '../support/compose.ts';
import { condaProgram } from '../support/conda.ts';

const [traefik, tofu] = [condaProgram('traefik'), condaProgram('tofu')];
const patienceMs = 90_000;
const readSocket = 'unix:///run/skein/api/read.sock';

const netdataSettings = (directory: string): string => `[global]
run as user = root
memory mode = ram
[directories]
${['cache', 'lib', 'log'].map((name) => `${name} = ${directory}`).join('\n')}
[web]
bind to = 127.0.0.1
[health]
enabled = no
[ml]
enabled = no
[plugins]
enable running new plugins = no
${['proc', 'diskspace', 'tc', 'apps', 'statsd', 'timex', 'idlejitter'].map((name) => `${name} = no`).join('\n')}`;

const watched = `services:
  app:
    build: .
    command: sleep 9999
    stop_signal: KILL
    develop: {watch: [{action: sync, path: pages, target: /pages}, {action: sync+restart, path: settings, target: /settings}]}`;

const resources = (word: string): string => `terraform {
  required_providers {
    docker = { source = "registry.terraform.io/hashicorp/docker" }
  }
}
resource "docker_network" "net" {
  name   = "tofu"
  driver = "overlay"
}
resource "docker_service" "app" {
  name = "tofu"
  task_spec {
    container_spec {
      image       = "ubuntu:latest"
      args        = ["sleep", "9999"]
      env         = { WORD = "${word}" }
      stop_signal = "KILL"
    }
    networks_advanced { id = docker_network.net.id }
  }
}
resource "docker_container" "plain" {
  name         = "tofu"
  image        = var.image
  command      = ["sleep", "9999"]
  network_mode = "bridge"
  ports {
    internal = 80
    external = 8183
    ip       = "0.0.0.0"
  }
}
variable "image" {}`;

test('tools', { skip: traefik.skip || tofu.skip || currentCompose.skip }, async (t) => {
  await using cluster = await Cluster.start('tools', 2, { managers: 1 });
  // No server answers queries for outside names here.
  cluster.skipFinalChecks('names');
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-tools-'));
  const write = (name: string, text: string) => {
    mkdirSync(dirname(join(directory.path, name)), { recursive: true });
    writeFileSync(join(directory.path, name), text);
  };
  const words = (line: string) => ['env', '-C', directory.path, 'sh', '-ec', `exec 2>&1; ${line}`];
  const script = (host: string, line: string) => cluster.mustAsync(host, words(line), { timeoutMs: patienceMs });
  const until = (host: string, line: string, pattern: RegExp) =>
    eventually(line, async () => assert.match(await script(host, line), pattern) ?? true, patienceMs, 1000);
  const running = (host: string, line: string) => {
    const program = cluster.start(host, words(`exec ${line}`));
    return { [Symbol.asyncDispose]: async () => void (await program.stop()) };
  };
  await script(
    'node1',
    `docker network create -d overlay front
    docker service create -q --no-resolve-image --name web --network front --stop-signal KILL --constraint node.role==worker \\
      --container-label skein.socket=read --label traefik.http.services.web.loadbalancer.server.port=80 ubuntu sleep 9999`,
  );

  await t.test('Traefik finds a service from a worker', async () => {
    await using _ = running(
      'node2',
      `env -u DOCKER_HOST ${traefik.path} --api.insecure --global.checkNewVersion=false --providers.swarm.endpoint=${readSocket}`,
    );
    await until('node2', 'curl -s 127.0.0.1:8080/api/http/services/web@swarm', /"url":"http:\/\/10\.0\.\d+\.\d+:80"/);
  });

  await t.test('Prometheus finds nodes, services and tasks from a worker', async () => {
    const jobs = ['nodes', 'services', 'tasks'].map((role) => ({
      job_name: role,
      dockerswarm_sd_configs: [{ host: readSocket, role }],
    }));
    write('prometheus.yml', JSON.stringify({ scrape_configs: jobs }));
    await using _ = running(
      'node2',
      'prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090',
    );
    const pools = "curl -s 127.0.0.1:9090/api/v1/targets | jq -c '[.data.activeTargets[].scrapePool] | unique'";
    await until('node2', pools, /\["nodes","services","tasks"\]/);
  });

  await t.test("Netdata shows a container's name", async () => {
    write('netdata/netdata.conf', netdataSettings(join(directory.path, 'netdata')));
    await using _ = running('node2', 'env DO_NOT_TRACK=1 netdata -D -c netdata/netdata.conf');
    await until(
      'node2',
      'curl -s 127.0.0.1:19999/api/v1/charts | grep -o "cgroup_web[^\\"]*" | head -n 1',
      /^cgroup_web.1.\w{25}/,
    );
  });

  await t.test('compose watch copies, deletes and restarts', async () => {
    for (const file of ['pages/a', 'settings/a']) write(`watch/${file}`, 'first');
    write('watch/compose.yaml', watched);
    write('watch/Dockerfile', 'FROM ubuntu\nCOPY pages /pages\n');
    const compose = `${currentCompose.path} -f watch/compose.yaml`;
    await using _ = running('node1', `env DOCKER_BUILDKIT=0 ${compose} up --watch >watch.log 2>&1`);
    await until('node1', 'cat watch.log', /Watch enabled/);
    const inside = 'docker exec watch-app-1 sh -c "cat /pages/* /settings/* 2>/dev/null; echo ."';
    write('watch/settings/a', 'second');
    await until('node1', 'cat watch.log', /restarted/);
    write('watch/pages/b', 'third');
    await until('node1', inside, /^firstthirdsecond\./);
    rmSync(join(directory.path, 'watch/pages/a'));
    await until('node1', inside, /^thirdsecond\./);
    assert.doesNotMatch(await script('node1', 'cat watch.log'), /error|warn/i);
  });

  await t.test('OpenTofu creates, finds no drift, updates and destroys', async () => {
    const run = (line: string) =>
      script(
        'node1',
        `TF_VAR_image=$(docker image inspect -f {{.Id}} ubuntu) ${tofu.path} -chdir=tofu ${line} -no-color`,
      );
    write('tofu/main.tf', resources('first'));
    await run(`init -plugin-dir=${join(tofu.path, '../../plugins')}`);
    await run('apply -auto-approve');
    assert.match(await run('plan'), /No changes/);
    write('tofu/main.tf', resources('second'));
    assert.match(await run('apply -auto-approve'), /0 added, 1 changed, 0 destroyed/);
    assert.match(await run('destroy -auto-approve'), /3 destroyed/);
  });
});
