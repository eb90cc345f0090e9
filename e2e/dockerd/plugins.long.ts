/** Volume plugins beside dockerd: the answers of the API, the requests that a plugin gets, and a migration. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { Engines } from '../support/engines.ts';
import { MigratingSwarm } from '../support/migration.ts';
import {
  packPlugin,
  propagatedIn,
  startSocketPlugin,
  startStorage,
  startTappedPlugin,
  stateOf,
} from '../support/rclone.ts';

const remote = '127.0.0.1:5000/store';
const idle = '--network none --stop-signal SIGKILL';
const masked = (value: unknown): string => JSON.stringify(value).replace(/[0-9a-f]{64}|node\d/g, 'X');

test('Skein answers and asks as dockerd does', { timeout: 900_000 }, async (context) => {
  await using cluster = await Cluster.start('plugins-compared', 2, { daemons: false });
  cluster.skipFinalChecks();
  const engines = new Engines(cluster, ['skeind', 'dockerd'], '28');
  const docker = async (host: string, command: string, ...more: string[]): Promise<string> =>
    (await cluster.mustAsync(host, [...engines.docker(host, command), ...more])).trim();
  const settings = join(cluster.lab.paths.data, 'registry.yml');
  const files = { filesystem: { rootdirectory: `${settings}.d` } };
  writeFileSync(settings, JSON.stringify({ version: '0.1', storage: files, http: { addr: '127.0.0.1:5000' } }));
  for (const host of engines.hosts) {
    await cluster.lab.host(host).start(['docker-registry', 'serve', settings], `${settings}.${host}.log`);
    await engines.start(host);
  }
  await cluster.importUbuntu(engines.hosts, (host) => engines.docker(host, []));
  const storage = await startStorage(cluster, 'node1');
  const logger = { interface: { socket: 'a.sock', types: ['docker.logdriver/1.0'] } };
  for (const [tag, changes] of Object.entries({ latest: {}, 2: { description: 'second' }, logger })) {
    await docker('node2', `plugin create ${remote}:${tag} ${packPlugin(cluster, tag, changes)}`);
    await docker('node2', `plugin push ${remote}:${tag}`);
    await docker('node2', `plugin rm ${remote}:${tag}`);
  }
  const compare = (name: string, observe: (host: string) => Promise<unknown>): Promise<void> =>
    context.test(name, async () => {
      const [ours, theirs] = await Promise.all(
        engines.hosts.map(async (host) => JSON.parse(masked(await observe(host)))),
      );
      assert.deepEqual(ours, theirs);
    });
  const ask = (host: string, method: string, path: string, body?: object) =>
    callApi(engines.socket(host), method, path, body);
  const options = (path: string): string[] => storage.optionsOf(path).flatMap((each) => ['-o', each]);

  await compare('the question about privileges, and a no', async (host) => {
    const { stdout, exitCode } = await cluster.runAsync(host, engines.docker(host, `plugin install ${remote}`), {
      input: 'n\n',
    });
    return [
      stdout,
      exitCode,
      await docker(host, 'plugin ls'),
      await ask(host, 'GET', `/plugins/privileges?remote=${remote}`),
    ];
  });

  await compare('install, set and inspect', async (host) => {
    await docker(
      host,
      `plugin install --grant-all-permissions --alias store ${remote} ${stateOf(cluster, host)} RCLONE_VERBOSE=1`,
    );
    const lists = ['', 'enabled=false', 'capability=volumedriver', 'capability=logdriver'].map((filter) =>
      docker(host, `plugin ls --format {{.Name}}:{{.Enabled}}:{{.PluginReference}}${filter && ` --filter ${filter}`}`),
    );
    return [await ask(host, 'GET', '/plugins/store/json'), ...(await Promise.all(lists))];
  });

  await compare('a volume in a container', async (host) => {
    await docker(host, 'volume create -d store --label a=b notes', ...options(host));
    await docker(host, `run --name writer ${idle} -v notes:/data ubuntu sh -c`, 'echo written >/data/file');
    return [
      readFileSync(join(storage.directory, host, 'file'), 'utf8'),
      await docker(host, 'volume inspect notes -f', '{{.Driver}} {{.Scope}} {{.Labels}} {{.Options}} {{.Status}}'),
      await docker(host, 'volume ls'),
      await docker(host, 'inspect writer -f', '{{range .Mounts}}{{.Name}} {{.Driver}} {{.RW}}{{end}}'),
      await docker(host, 'volume prune --all --force'),
    ];
  });

  await compare('the statuses of mistakes', async (host) => {
    const mistakes: [string, string, object?][] = [
      ['GET', '/plugins/nothing/json'],
      ['POST', '/plugins/nothing/enable?timeout=0'],
      ['POST', '/plugins/store/enable?timeout=0'],
      ['POST', `/plugins/store/upgrade?remote=${remote}`, []],
      ['POST', `/plugins/pull?remote=${remote}&name=store`, []],
      ['DELETE', '/plugins/store'],
      ['DELETE', '/volumes/notes'],
      ['POST', '/volumes/create', { Name: 'wrong', Driver: 'store', DriverOpts: { nonsense: '1' } }],
      ['POST', '/volumes/create', { Name: 'wrong', Driver: 'nothing' }],
      ['GET', '/plugins?filters={"x":["y"]}'],
    ];
    const statuses: string[] = [];
    for (const [method, path, body] of mistakes)
      statuses.push(`${method} ${path} ${(await ask(host, method, encodeURI(path), body)).status}`);
    return statuses;
  });

  await compare('an upgrade keeps settings and volumes', async (host) => {
    await docker(host, 'plugin disable --force store');
    await docker(host, `plugin upgrade --grant-all-permissions --skip-remote-check store ${remote}:2`);
    // Skein keeps this, too.
    if (engines.kind(host) === 'dockerd') await docker(host, `plugin set store ${stateOf(cluster, host)}`);
    await docker(host, 'plugin enable store');
    const shown = await docker(
      host,
      'plugin inspect store -f',
      '{{.Config.Description}} {{.PluginReference}} {{.Settings.Env}}',
    );
    return [shown, await docker(host, `run --rm ${idle} -v notes:/data ubuntu cat /data/file`)];
  });

  await compare('the requests to a plugin on a socket', async (host) => {
    const seen: string[] = [];
    using _tap = await startTappedPlugin(cluster, host, (request) => seen.push(request));
    await docker(host, 'volume create -d tapped files', ...options(host));
    await docker(host, `run --rm ${idle} -v files:/data ubuntu cat /data/file`);
    await docker(host, 'volume ls');
    await docker(host, 'volume rm files');
    const count = (method: string): number => seen.filter((line) => line.includes(`.${method} `)).length;
    assert.equal(count('Mount'), count('Unmount'));
    // Skein needs no path but that of a mount.
    // Go sorts the options.
    const sorted = (line: string): string => line.replace(/(?<="Opts":\{)[^}]*/, (all) => all.split(',').sort().join());
    return [...new Set(seen.map((line) => JSON.parse(masked(sorted(line)))))]
      .filter((line) => !line.includes('.Path '))
      .sort();
  });

  await context.test("Skein's own command installs, upgrades, and refuses other kinds", async () => {
    const skein = (command: string) => cluster.runAsync('node1', `skein plugin ${command}`, { input: 'y\n' });
    assert.match((await skein(`install ${remote}:logger`)).stderr, /volume plugins only.*docker\.logdriver/);
    assert.match((await skein(`install --alias second ${remote}`)).stderr, /"\/nowhere" does not exist/);
    assert.match(
      (await skein(`install --disable --alias second ${remote}`)).stdout,
      /CAP_SYS_ADMIN[\s\S]*Installed plugin/,
    );
    assert.equal((await skein(`upgrade second ${remote}:2`)).exitCode, 0);
    assert.equal((await skein('inspect -f {{.Config.Description}} second')).stdout, 'second\n');
  });
});

test('a migration takes plugins and their volumes along, and gives them back', { timeout: 900_000 }, async () => {
  const host = 'node1';
  await using swarm = await MigratingSwarm.start('plugins-migrated', 1, 1, '28');
  const { cluster } = swarm;
  const docker = (command: string, ...more: string[]): string => swarm.docker(host, [...command.split(' '), ...more]);
  await cluster.importUbuntu([host], () => ['docker', '-H', 'unix:///run/docker.sock']);
  const storage = await startStorage(cluster, host);
  const options = (path: string): string[] => storage.optionsOf(path).flatMap((each) => ['-o', each]);
  const install = (name: string): void => {
    docker(`plugin create ${name} ${packPlugin(cluster, name)}`);
    docker(`plugin set ${name} ${stateOf(cluster, name)} RCLONE_VERBOSE=1`);
    docker(`plugin enable ${name}`);
  };
  const use = (name: string, driver: string): void => {
    docker(`volume create -d ${driver} --label kind=${name} ${name}`, ...options(name));
    docker(`run -d --name ${name} ${idle} --mount src=${name},dst=/data,volume-driver=${driver} ubuntu sleep infinity`);
    docker(`exec ${name} sh -c`, `echo ${name} >/data/file`);
  };
  install('store');
  await startSocketPlugin(cluster, host);
  use('managed', 'store');
  use('socket', 'rclone');
  const mount = [
    'src=task',
    'dst=/data',
    'volume-driver=store',
    ...storage.optionsOf('task').map((each) => `volume-opt=${each}`),
  ];
  docker(`service create -d --no-resolve-image --name db --stop-signal SIGKILL --mount ${mount} ubuntu sleep infinity`);
  await swarm.untilRunning('db', 1);
  const inTask = (script: string): string => docker(`exec ${docker('ps -q -f name=^db')} sh -c`, script);
  inTask('echo task >/data/file');
  const facts = (...names: string[]): string[] => [
    docker('plugin ls --no-trunc --format {{.ID}}:{{.Name}}:{{.Enabled}}'),
    docker('plugin inspect store -f {{.Settings.Env}}'),
    ...names.map((name) => docker(`volume inspect ${name} -f`, '{{.Driver}} {{.Labels}} {{.Options}}')),
    ...names.map((name) => docker(`exec ${name} cat /data/file`)),
    inTask('cat /data/file'),
  ];

  const before = facts('managed', 'socket');
  swarm.migrate(host);
  await eventually(
    'Skein has it all',
    () => assert.deepEqual(facts('managed', 'socket'), before) ?? true,
    60_000,
    1_000,
  );
  install('newer');
  use('added', 'newer');
  const after = facts('managed', 'socket', 'added');
  const untouched = join(propagatedIn(cluster), 'file');
  writeFileSync(untouched, 'mine');
  swarm.migrate(host, ['--undo']);
  assert.equal(readFileSync(untouched, 'utf8'), 'mine');
  assert.match(docker('info --format {{.DockerRootDir}}'), /docker$/);
  await eventually(
    'dockerd has it all',
    () => assert.deepEqual(facts('managed', 'socket', 'added'), after) ?? true,
    120_000,
    1_000,
  );
});
