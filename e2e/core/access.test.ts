/** Tools recognise the engine, a manager answers for all tasks, and roles keep their clients away from secrets and hosts. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { allRoutes } from '../../packages/skein/src/api/routes/index.ts';
import type { Engine } from '../../packages/skein/src/api/types.ts';
import type { AccessRequest } from '../../packages/skein/src/base/engine-api/index.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { setRole } from '../support/ssh-keys.ts';
import { callAs, forcedCommand } from './access/client.ts';
import { checkGrants } from './access/grants.ts';
import { hostileSpecs, specWith } from './access/hostile.ts';
import { checkLogins } from './access/logins.ts';
import { checkTeams } from './access/teams.ts';

const mark = 'PLANTED';
const bank = `services:
  db:
    image: ubuntu
    command: [sh, -c, 'echo ${mark}-log; exec sleep 9999', ${mark}-argument]
    stop_signal: KILL
    environment: [A=${mark}-variable]
    healthcheck: {test: 'echo ${mark}-check', interval: 1s}
    logging: {driver: json-file, options: {tag: ${mark}-tag}}
    secrets: [key]
    configs: [settings]
    volumes: ["data:/data", "borrowed:/borrowed"]
    networks: [back]
    deploy: {placement: {constraints: [node.role==worker]}}
  app: {image: ubuntu, command: /${mark}-missing, networks: [back, front], deploy: {restart_policy: {condition: none}}}
networks: {back: {}, front: {external: true}}
volumes: {data: {driver_opts: {type: tmpfs, device: ${mark}-option}}, borrowed: {name: shop_borrowed}}
secrets: {key: {file: marked}}
configs: {settings: {file: marked}}`;

const shop = (word: string): string => `services:
  web:
    image: ubuntu
    command: sh -c 'echo ${word}; exec sleep 9999'
    stop_signal: KILL
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    ports: ["8080:80"]
    secrets: [key]
    configs: [settings]
    volumes: ["data:/data"]
    networks: [default, front]
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
networks: {front: {external: true}}
volumes: {data: {}}
secrets: {key: {file: plain}}
configs: {settings: {file: plain}}`;

const reader: AccessRequest = { Role: 'read', Name: 'monitor', Logs: false };
const deployer: AccessRequest = { Role: 'deploy', Name: 'ci', Stacks: ['shop'], Networks: ['front'] };

test('tools and roles', async (t) => {
  await using cluster = await Cluster.start('access', 2, { managers: 1 });
  // The stack bank has a task that fails, for the sake of its error.
  cluster.skipFinalChecks('services');
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-access-'));
  const write = (name: string, text: string) => writeFileSync(join(directory.path, name), text);
  const script = (host: string, line: string, variables: string[] = []) =>
    cluster.mustAsync(host, ['env', '-C', directory.path, ...variables, 'sh', '-ec', `exec 2>&1; ${line}`], {
      timeoutMs: 180_000,
    });
  const [manager = '', worker = ''] = ['node1', 'node2'].map((host) => cluster.lab.host(host).paths.socket);
  for (const [name, text] of Object.entries({ marked: `${mark}-file`, plain: 'plain', 'bank.yml': bank }))
    write(name, text);
  await script(
    'node1',
    `docker network create -d overlay front; docker network create -d overlay --label com.docker.stack.namespace=shop_eu shop_eu_default
    docker stack deploy -d --resolve-image never -c bank.yml bank
    docker service create -d --no-resolve-image --name proxy --constraint node.role==worker --stop-signal KILL --user 65534 --container-label skein.socket=read ubuntu sleep 9999`,
  );
  const containerOf = (name: string) =>
    eventually(
      `${name} runs`,
      async () => (await script('node2', `docker ps -q --no-trunc -f name=${name}`)).trim() || undefined,
    );
  const [db, proxy] = [await containerOf('bank_db'), await containerOf('proxy')];
  const idOf = async (path: string) => ((await callApi(manager, 'GET', path)).body as { ID: string }).ID;

  await t.test(
    "other programs get Docker's version and files, and Skein's own command gets Skein's version",
    async () => {
      assert.match(
        await script('node2', "docker version -f '{{.Server.Version}} {{.Server.Platform.Name}}'"),
        /^29\.0\.0\+skein Skein 0\./,
      );
      assert.equal(
        await script('node2', `${skeinBinary} version -f 'Skein version {{.Server.Version}}'`),
        await script('node2', `${skeinBinary} --version`),
      );
      const layer = `$(docker info -f '{{.DockerRootDir}}/image/{{.Driver}}')/layerdb/mounts/${db}/mount-id`;
      await script(
        'node2',
        `test -s ${layer}; grep /docker-${db} /proc/$(docker inspect -f {{.State.Pid}} ${db})/cgroup`,
      );
      assert.match(
        await script('node1', 'curl -s --unix-socket /run/docker.sock http://a/skein/swarm/backup'),
        /use \/run\/skein\.sock/,
      );
    },
  );

  await t.test("a manager answers for a worker's container", async () => {
    await eventually('the manager knows it', () => script('node1', `docker inspect ${db.slice(0, 12)}`));
    const name = (await script('node1', `docker inspect -f {{.Name}} ${db}`)).trim().slice(1);
    assert.equal(await script('node1', `docker logs ${name}`), `${mark}-log\n`);
    assert.equal(await script('node1', `echo in | docker exec -i ${db} sh -c 'cat; exit 3' || echo $?`), 'in\n3\n');
    assert.match(
      await script('node1', `docker top ${db}; docker stats --no-stream ${db}`),
      /sleep 9999.*bank_db\.1\./s,
    );
    await script(
      'node1',
      `head -c 5M /dev/urandom >sent; docker cp sent ${db}:/tmp/a; docker cp ${db}:/tmp/a back; cmp sent back`,
    );
    assert.doesNotMatch(await script('node1', 'docker ps -a'), /bank_db/);
    const statusOf = async (method: string, path: string) =>
      (await callApi(manager, method, `/containers/${path}`)).status;
    assert.deepEqual(
      [await statusOf('GET', `${'0'.repeat(64)}/json`), await statusOf('POST', `${db}/kill`)],
      [404, 404],
    );
    await script('node1', `${skeinBinary} swarm update --remote-containers=false`);
    assert.equal(await statusOf('GET', `${db}/json`), 404);
    await script('node1', `${skeinBinary} swarm update --remote-containers`);
  });

  await t.test('no route gives a role a planted value, and none lets it change what is not its own', async () => {
    await eventually('a task has failed', async () =>
      (await script('node1', 'docker service ps --no-trunc bank_app')).includes(mark),
    );
    await script('node1', 'docker service update -d --label-add changed=true bank_db');
    const tokens = (await script('node1', 'docker swarm join-token -q worker')).trim();
    const tasks = (await script('node1', 'docker service ps -q bank_app bank_db')).trim().split('\n');
    const names: Record<string, string[]> = {
      ...{ containers: [db], services: ['bank_db'], tasks, volumes: ['bank_data'], networks: ['bank_back'] },
      ...{ secrets: ['bank_key'], configs: ['bank_settings'], nodes: ['node2'] },
    };
    const query = `?stdout=1&stream=0&since=1&until=${Math.ceil(Date.now() / 1000)}&path=/run/secrets&all=1&verbose=1&version=1`;
    const served = new Set<string>();
    for (const [socket, role] of [
      [manager, reader],
      [worker, reader],
      [manager, deployer],
    ] as const)
      for (const { method, path } of allRoutes({ runtime: {} } as Engine))
        for (const name of names[path.replace('/skein', '').split('/')[1] ?? ''] ?? ['none']) {
          const url = path.replace(/:\w+|\*/, name) + query;
          const { status, text } = await callAs(
            socket,
            role,
            method,
            url,
            method === 'POST' ? { Name: 'bank_new', serveraddress: '127.0.0.1:1' } : undefined,
          );
          assert.ok(
            ![mark, btoa(`${mark}-file`), tokens].some((value) => text.includes(value)),
            `${role.Role} ${url}: ${text}`,
          );
          if (role === deployer && path === '/auth') assert.match(text, /127\.0\.0\.1:1.*refused/);
          else if (method !== 'GET' && method !== 'HEAD')
            assert.match(String(status), /^40[03]$/, `${role.Role} ${method} ${url}: ${text}`);
          if (status === 200 && text.includes('bank_')) served.add(`${role.Role} ${socket === worker} ${path}`);
        }
    for (const path of ['/services', '/tasks/:id', '/containers/:id/json', '/networks'])
      for (const isWorker of [true, false])
        assert.ok(served.has(`read ${isWorker} ${path}`), `${path}: ${[...served]}`);
    assert.deepEqual(
      [...served].filter((each) => each.startsWith('deploy')),
      [],
    );
    assert.match(
      (await callAs(manager, { ...reader, Logs: true }, 'GET', `/containers/${db}/logs?stdout=1`)).text,
      /-log/,
    );
  });

  await t.test('the role deploy reaches neither the host nor another stack', async () => {
    const create = (spec: object) => callAs(manager, deployer, 'POST', '/services/create', spec);
    assert.equal((await create(specWith({}, { Networks: [{ Target: 'front', Aliases: ['new'] }] }))).status, 201);
    for (const spec of hostileSpecs({
      secret: await idOf('/secrets/bank_key'),
      config: await idOf('/configs/bank_settings'),
    }))
      for (const { text } of [
        await create(spec),
        await callAs(manager, deployer, 'POST', '/services/shop_new/update?version=1', spec),
      ])
        assert.match(text, /ci has the role deploy, which may not /, JSON.stringify(spec));
    await script(
      'node1',
      'docker service update -d --cap-add SYS_ADMIN shop_new; docker service update -d --cap-drop SYS_ADMIN shop_new',
    );
    const back = await callAs(
      manager,
      deployer,
      'POST',
      '/services/shop_new/update?version=1&rollback=previous',
      specWith(),
    );
    assert.match(back.text, /may not add the capability CAP_SYS_ADMIN/);
    const Labels = { 'com.docker.stack.namespace': 'shop' };
    for (const fields of [{ Driver: 'macvlan', Scope: 'swarm' }, { Ingress: true }, { Options: { parent: 'eth0' } }]) {
      const body = { Name: 'shop_net', Driver: 'overlay', Labels, ...fields };
      assert.equal(
        (await callAs(manager, deployer, 'POST', '/networks/create', body)).status,
        403,
        JSON.stringify(fields),
      );
    }
    assert.equal((await callAs(manager, deployer, 'DELETE', '/services/shop_new')).status, 200);
  });

  await t.test('docker and skein deploy, watch, roll back and remove a stack with the role deploy', async () => {
    const ci = forcedCommand(directory.path, '--name ci --role deploy --stack shop --network front');
    write('shop.yml', shop('first'));
    await script('node1', 'docker stack deploy --detach=false --resolve-image never -c shop.yml shop', ci);
    write('shop.yml', shop('second'));
    await script('node1', `${skeinBinary} stack deploy --compose --resolve-image never -c shop.yml shop`, ci);
    assert.match(await script('node1', 'docker service logs shop_web', ci), /second/);
    await script('node1', `${skeinBinary} stack rollback shop; ${skeinBinary} stack rm --detach=false shop`, ci);
    const timeline = await script('node1', `${skeinBinary} timeline`, ci);
    assert.match(timeline, /shop_web was created by grant ci.*shop_web was rolled back by grant ci/s);
    assert.doesNotMatch(timeline, /bank_|has joined/);
    const log = readFileSync(cluster.lab.host('node1').paths.log, 'utf8');
    assert.match(
      log,
      /"who":"ci","role":"deploy","what":"POST \/secrets\/create","object":"shop_key","result":201,"msg":"audit"/,
    );
    assert.match(
      log,
      /"who":"monitor","role":"read","what":"POST \/containers\/\w+\/exec","object":"bank_db[^"]+","result":403/,
    );
    assert.doesNotMatch(log.match(/.*"audit".*/g)?.join() ?? '', new RegExp(`${mark}|${btoa('plain')}`));
  });

  await t.test(
    'a service on a worker reads the swarm through its socket, also after a kill of the daemon',
    async () => {
      const pid = (await script('node2', `docker inspect -f {{.State.Pid}} ${proxy}`)).trim();
      const ask = (words: string) =>
        script(
          'node2',
          `docker -H unix:///proc/${pid}/root$(chroot /proc/${pid}/root readlink -f /var/run/docker.sock) ${words} || true`,
        );
      assert.match(await ask('service ls'), /bank_db/);
      assert.match(
        await ask(`logs ${db}`),
        /skein.socket has the role read, which may not call .*: logs have to be granted too/,
      );
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      const waiting = ask('ps');
      await cluster.lab.startDaemon('node2');
      assert.match(await waiting, /bank_db/);
      await script('node1', 'docker service rm proxy');
      await eventually('the worker may no longer ask', async () =>
        /may not ask/.test((await callAs(worker, reader, 'GET', '/services')).text),
      );
    },
  );

  await t.test('the settings turn the defaults off, and a change reaches the containers with docker.sock', async () => {
    const restart = async (...flags: string[]) => {
      await cluster.lab.stopDaemon('node2', 'SIGTERM');
      await cluster.lab.startDaemon('node2', flags);
    };
    await script('node2', 'docker run -d --name portal --stop-signal KILL -v /run/docker.sock:/api ubuntu sleep 9999');
    const ask =
      'curl -s -m 20 --unix-socket /proc/$(docker inspect -f {{.State.Pid}} portal)/root/api http://a/skein/features';
    const untilItSays = (pattern: RegExp) =>
      eventually(String(pattern), async () => pattern.test(await script('node2', ask)));
    await restart('--limit-docker-socket=false', '--report-as-docker=false');
    await untilItSays(/task-exec/);
    assert.match(await script('node2', "docker info -f '{{.ServerVersion}} {{.Driver}}'"), /^0\.\S+ overlayfs/);
    assert.match(await script('node2', `docker stats --no-stream --format {{.PIDs}} ${db}`), /^[1-9]/);
    await restart();
    await untilItSays(/does not serve/);
    assert.match(await script('node2', 'docker info -f {{.ServerVersion}}'), /^29\./);
  });

  await setRole(cluster, 'node2', 'manager');
  await t.test("a stored login goes only to its registry, and with a role's updates only to its repository", () =>
    checkLogins(cluster, directory.path),
  );
  await t.test('a key gets only the volumes, secrets and names of its stack', () =>
    checkTeams(script, directory.path, worker),
  );
  await t.test('a key stays revoked on a manager that was demoted and out of reach', () => checkGrants(cluster));
});
