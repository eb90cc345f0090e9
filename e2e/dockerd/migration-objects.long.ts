/** Images, volumes, networks and standalone containers move from a real dockerd to Skein and back, also after kill -9. */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { type DockerdVersion, dockerdSocket, startDockerd } from '../support/dockerd.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';

const host = 'node1';
const digest = `sha256:${'5'.repeat(64)}`;
let cluster: Cluster;
let data: string;
let dockerdPid: number;

type Docker = (command: string, ...more: string[]) => string;
const client =
  (socket: string): Docker =>
  (command, ...more) =>
    cluster.must(host, ['docker', '-H', socket, ...command.split(' '), ...more]).trim();
const docker = client(dockerdSocket);
const skein = client('unix:///run/skein.sock');

function post(socket: string, path: string, body: object): void {
  cluster.must(host, [
    'curl',
    '--fail',
    '--unix-socket',
    socket,
    '--json',
    JSON.stringify(body),
    `http://engine${path}`,
  ]);
}

function runSteps(names: string, killAt = '') {
  const script = [process.execPath, '--conditions=source', join(import.meta.dirname, '../support/objects-steps.ts')];
  return cluster.run(host, ['env', `KILL_AT=${killAt}`, ...script, data, ...names.split(' ')]);
}

/** Kills the steps when they report `killAt`, and repeats them. */
function steps(names: string, killAt = ''): string {
  if (killAt !== '') {
    const { stdout, stderr, exitCode } = runSteps(names, killAt);
    assert.ok(exitCode !== 0 && stdout.includes(killAt), stdout + stderr);
  }
  const { stdout, stderr, exitCode } = runSteps(names);
  assert.equal(exitCode, 0, stdout + stderr);
  assert.doesNotMatch(stdout, /warning/);
  return stdout;
}

async function stop(): Promise<void> {
  process.kill(dockerdPid, 'SIGTERM');
  await eventually('dockerd ends', () => (existsSync(`/proc/${dockerdPid}/exe`) ? undefined : true), 60_000);
}

function deleteBridges(): void {
  for (const [, name = ''] of cluster.must(host, 'ip -o link show type bridge').matchAll(/^\d+: ([^:]+):/gm))
    cluster.must(host, ['ip', 'link', 'delete', name]);
}

const lines = (text: string): string[] =>
  text
    .split('\n')
    .map((line) => line.trim())
    .sort();

/** The facts about an engine's objects that a move must keep. */
function facts(engine: Docker): Record<string, string[]> {
  const container = [
    '{{.Name}} {{.State.Running}} {{.State.Paused}} {{if not .HostConfig.AutoRemove}}{{.Config.Image}}{{end}} {{.Config.User}} {{.Config.Env}} {{.Path}} {{.Args}}',
    '{{.Config.Labels}} {{.HostConfig.RestartPolicy.Name}} {{.HostConfig.Memory}} {{.HostConfig.AutoRemove}}',
    '{{.HostConfig.PortBindings}} {{range $name, $_ := .NetworkSettings.Networks}}{{$name}} {{end}}',
    '{{$own := .Name}}{{range .Mounts}}\n{{$own}} {{.Type}} {{.Name}} {{.Destination}} {{.RW}}{{end}}',
  ];
  const network = '{{.Name}} {{.Driver}} {{.Internal}} {{.Labels}} {{.Options}} {{(index .IPAM.Config 0).Subnet}}';
  const networks = engine('network ls -q --filter type=custom --filter scope=local').split('\n');
  return {
    // Without a policy, one dockerd shows "no" and the other nothing.
    containers: lines(
      engine('inspect --format', container.join(' '), ...lines(engine('ps -aq'))).replaceAll('] no ', ']  '),
    ),
    volumes: lines(
      engine('volume inspect --format', '{{.Name}} {{.Labels}} {{.Options}}', ...lines(engine('volume ls -q'))),
    ),
    networks: lines(engine('network inspect --format', network, ...networks)),
    tags: lines(engine('images --filter reference=*:* --format', '{{.Repository}}:{{.Tag}} {{.ID}}')).filter(
      (line) => !line.includes('<none>'),
    ),
  };
}

const shell = (engine: Docker, name: string, script: string): string => engine(`exec ${name} sh -c`, script);
const idle = '--stop-signal KILL ubuntu sleep infinity';

function assertWorks(engine: Docker): void {
  assert.equal(
    shell(engine, 'db', 'cat /data/rows /anonymous/file /changed /bound/file'),
    'named\nanonymous\nown\nbound',
  );
  assert.equal(shell(engine, 'db', 'ls /bin/nslookup 2>/dev/null || echo deleted'), 'deleted');
  assert.equal(shell(engine, 'once', 'cat /scratch/file /changed'), 'scratch\nonce');
  assert.match(shell(engine, 'web', 'ping -c1 database && ping -c1 linked && cat /data/rows'), /10\.77\.0\.9.*named/s);
  assert.match(shell(engine, 'sidecar', 'cat /sys/class/net/*/address'), /02:00:00:00:00:42/);
  assert.match(engine('logs db'), /^started\nstarted/);
  assert.match(engine('inspect --format {{.NetworkSettings.Networks.mesh.IPAddress}} meshed'), /^10\.88\.0\.50$/);
}

function describeObjects(version: DockerdVersion): void {
  async function start(): Promise<void> {
    dockerdPid = await startDockerd(cluster, host, { version });
  }

  let expected: ReturnType<typeof facts>;
  let stoppedId: string;

  before(async () => {
    cluster = await Cluster.start('objects', 1, { daemons: false });
    data = cluster.lab.host(host).paths.data;
    await start();
    await cluster.importUbuntu([host], () => ['docker', '-H', dockerdSocket]);
    // No registry is at hand, so dockerd is told that it has pulled the image.
    const id = docker('inspect --format {{.Id}} ubuntu');
    await stop();
    const path = join(data, 'docker/image/overlay2/repositories.json');
    const names = { 'ubuntu:latest': id, [`ubuntu@${digest}`]: id };
    assert.match(readFileSync(path, 'utf8'), /ubuntu:latest/);
    writeFileSync(path, JSON.stringify({ Repositories: { ubuntu: names } }));
    await start();
    makeSwarm(docker);
    docker('network create --subnet 10.77.0.0/24 --label com.docker.compose.network=front front');
    docker('network create --internal --opt com.docker.network.driver.mtu=1400 rear');
    docker('network create doomed');
    docker('volume create --label kind=rows rows');
    docker('volume create doomed');
    cluster.must(host, ['mkdir', join(data, 'bound')]);
    docker(`volume create --opt type=none --opt o=bind --opt device=${data}/bound bound`);
    docker(
      'run -d --name db --network front --ip 10.77.0.9 --network-alias database --restart always -e PASSWORD=secret --memory 64m',
      ...'-v rows:/data -v /anonymous -v bound:/bound --label com.docker.compose.service=db --stop-signal KILL'.split(
        ' ',
      ),
      ...['ubuntu', 'sh', '-c', 'echo started; exec sleep infinity'],
    );
    shell(docker, 'db', 'echo named >/data/rows; echo anonymous >/anonymous/file; echo own >/changed');
    shell(docker, 'db', 'echo bound >/bound/file; rm /bin/nslookup');
    docker(`run -d --name web --network front --link db:linked --volumes-from db:ro -p 8080:80 ${idle}`);
    docker('network connect rear web');
    // Today's client cannot give dockerd 20.10 a MAC address.
    post('/run/docker.sock', '/v1.41/containers/create?name=plain', {
      ...{ Image: 'ubuntu', Cmd: ['sleep', 'infinity'], StopSignal: 'KILL', MacAddress: '02:00:00:00:00:42' },
      HostConfig: { RestartPolicy: { Name: 'unless-stopped' } },
    });
    docker('start plain');
    docker(`run -d --name sidecar --network container:plain ${idle}`);
    docker(`run -d --name paused --link plain:other --user 7 ${idle}`);
    docker('pause paused');
    docker(`run -d --name once --rm --mount target=/scratch ${idle}`);
    shell(docker, 'once', 'echo scratch >/scratch/file; echo once >/changed');
    docker(`run -d --name meshed --network mesh --ip 10.88.0.50 ${idle}`);
    docker('run --name stopped --network host ubuntu true');
    docker('create --name doomed ubuntu true');
    stoppedId = docker('inspect --format {{.Id}} stopped');
    await cluster.lab.startDaemon(host);
  });
  after(() => cluster[Symbol.asyncDispose]());

  function makeSwarm(engine: Docker): void {
    engine('swarm init --advertise-addr eth0');
    engine('network create -d overlay --attachable --subnet 10.88.0.0/24 mesh');
  }

  it('are listed with what Skein would refuse or do differently', () => {
    docker('create --name gpu --gpus all ubuntu true');
    const report = JSON.parse(steps('check'));
    docker('rm gpu');
    assert.deepEqual(report.changed, ['db', 'once']);
    assert.equal(report.bip, '172.17.0.1/16');
    assert.ok(report.bytes > 1e6, `${report.bytes} bytes`);
    const texts = report.findings.map(({ blocks, text }: { blocks: boolean; text: string }) => `${blocks} ${text}`);
    assert.match(
      texts.join('\n'),
      /^false container paused: its links .*\nfalse container once: it has --rm.*\ntrue container gpu: CDI device nvidia.com\/gpu=all: .*nvidia-ctk.*$/,
    );
  });

  it('arrive in Skein as they were', async () => {
    expected = facts(docker);
    const printed = steps('copyImages stopContainers', 'saving the changed files of container db');
    assert.ok(!existsSync(join(data, 'new-installation')), 'a host that is taken over gets no new defaults');
    assert.match(printed, /copying the changed files of container db/);
    docker('swarm leave --force');
    await stop();
    deleteBridges();
    steps('moveVolumes createObjects', 'creating container web');
    makeSwarm(skein);
    steps('startContainers');
    assert.deepEqual(facts(skein), expected);
    assertWorks(skein);
    assert.equal(skein(`run --rm --pull never --network none ubuntu:1@${digest} echo found`), 'found');
    assert.equal(readFileSync(join(data, 'docker/volumes/rows/_data/rows'), 'utf8'), 'named\n');
  });

  it('return with the changes that were made under Skein', async () => {
    for (const kind of ['container', 'network', 'volume']) skein(`${kind} rm doomed`);
    shell(skein, 'db', 'echo later >/later');
    skein('commit db snapshot:1');
    post('/run/skein.sock', '/skein/images/snapshot:1/digests', { Digests: [`snapshot@${digest}`] });
    skein('update --restart on-failure plain');
    skein('network create --subnet 10.78.0.0/24 --label a=b fresh');
    skein('volume create --label made=later fresh');
    skein(`volume create --opt type=none --opt o=bind --opt device=${data}/bound rebound`);
    skein('run -d --name fresh --network fresh -v fresh:/fresh -v rebound:/bound snapshot:1 sleep infinity');
    shell(skein, 'fresh', 'echo fresh >/fresh/file');
    expected = facts(skein);
    steps('leaveSkein', 'saving the changed files of container db');
    assert.equal(skein('ps -aq'), '');
    skein('swarm leave --force');
    await cluster.lab.stopDaemon(host, 'SIGTERM');
    deleteBridges();
    steps('returnVolumes');
    await start();
    assert.equal(docker('ps -q'), '');
    steps('restoreObjects', 'creating container web');
    await stop();
    steps('restoreDigests');
    await start();
    makeSwarm(docker);
    steps('restartContainers');
    assert.equal(docker(`inspect --format {{.RepoTags}} snapshot@${digest}`), '[snapshot:1]');
    assert.deepEqual(facts(docker), expected);
    assertWorks(docker);
    assert.equal(shell(docker, 'fresh', 'cat /later /fresh/file /bound/file'), 'later\nfresh\nbound');
    assert.equal(shell(docker, 'db', 'cat /later'), 'later');
    assert.equal(docker('inspect --format {{.Id}} stopped'), stoppedId);
    assert.equal(existsSync(join(data, 'objects')), false);
  });
}

for (const version of ['26.1', '20.10'] as const)
  describe(`the objects of dockerd ${version}`, () => describeObjects(version));

describe("the images of dockerd 28 with containerd's image store", () => {
  const registry = '127.0.0.1:5000';
  const run = (engine: Docker, name: string, image: string): void => {
    engine(`run -d --name ${name} --network none --stop-signal KILL ${image} sleep infinity`);
    shell(engine, name, `echo ${name} >/changed; rm /bin/nslookup`);
  };
  const layers = (engine: Docker, image: string): string => engine('image inspect --format {{.RootFS.Layers}}', image);

  before(async () => {
    cluster = await Cluster.start('store', 1, { image: false });
    const { paths } = cluster.lab.host(host);
    data = paths.data;
    const settings = {
      version: '0.1',
      storage: { filesystem: { rootdirectory: join(data, 'registry') } },
      http: { addr: registry },
    };
    writeFileSync(join(data, 'registry.yml'), JSON.stringify(settings));
    await cluster.lab
      .host(host)
      .start(['docker-registry', 'serve', join(data, 'registry.yml')], join(data, 'registry.log'));
    await eventually('the registry answers', () => cluster.run(host, `curl -f ${registry}/v2/`).exitCode === 0);
    // Skein pushes the layer uncompressed. dockerd has unpacked it from another archive, so it does not download it.
    const files = join(data, 'files.tar');
    await writeUbuntuRootfs(files);
    for (const name of ['pulled', 'gone']) {
      skein('import -c', `ENV NAME=${name} PATH=/usr/bin:/bin`, files, `${registry}/${name}:1`);
      skein(`push ${registry}/${name}:1`);
    }
    skein('image prune -af');
    await cluster.lab.stopDaemon(host, 'SIGTERM');
    cluster.must(host, 'rm -f /run/docker.sock');
    dockerdPid = await startDockerd(cluster, host, { version: '28', imageStore: 'containerd' });
    docker(`import ${files} ubuntu`);
    for (const name of ['pulled', 'gone']) run(docker, name, `${registry}/${name}:1`);
    rmSync(join(data, 'registry/docker/registry/v2/repositories/gone'), { recursive: true });
    run(docker, 'whole', 'ubuntu');
    await cluster.lab.startDaemon(host);
  });
  after(() => cluster[Symbol.asyncDispose]());

  function assertFiles(engine: Docker, more = ''): void {
    for (const name of ['pulled', 'gone', 'whole'])
      assert.equal(shell(engine, name, 'test ! -e /bin/nslookup && cat /changed'), name + more);
  }

  it('arrive although dockerd cannot save them, and only changed files travel while containers are stopped', () => {
    assert.match(steps('copyImages'), /copying the files of image \S+gone:1 as one layer: .*not found/);
    assert.equal(layers(skein, `${registry}/pulled:1`), layers(docker, 'ubuntu'));
    assert.equal(skein(`run --rm --network none ${registry}/gone:1 sh -c`, 'echo $NAME'), 'gone');
    assert.doesNotMatch(steps('stopContainers'), /copying images/);
    steps('moveVolumes createObjects startContainers');
    assertFiles(skein);
  });

  it('return with their tags and the changed files of their containers', () => {
    for (const name of ['pulled', 'gone', 'whole']) shell(skein, name, 'echo later >>/changed');
    cluster.must(host, ['sh', '-c', 'tar -C /etc -c hostname | docker -H unix:///run/skein.sock import - fresh:1']);
    const fresh = layers(skein, 'fresh:1');
    steps('leaveSkein');
    const archives = join(data, 'objects/images');
    const large = readdirSync(archives).filter((name) => statSync(join(archives, name)).size > 500_000);
    assert.equal(large.length, 1, 'only the image whose layers were merged travels whole');
    steps('returnVolumes restoreObjects restartContainers');
    assertFiles(docker, '\nlater');
    assert.equal(layers(docker, 'fresh:1'), fresh);
    assert.doesNotMatch(docker('images --format {{.Repository}}'), /sha256/);
  });
});
