/** An upgrade that this version refuses takes no host down: for its daemon.json, or for the age of the swarm's release. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../support/cluster.ts';
import { buildPackage } from '../support/package.ts';
import { releasePackage } from '../support/releases.ts';
import { Ethernet } from '../vm/ethernet.ts';
import { rentServers } from '../vm/rented.ts';

const commandMs = 600_000;
const inWindows1252 = `printf '{"labels": ["city=K\\366ln"]}'`;
const inUtf8 = `printf '{"labels": ["city=Köln"]}'`;
const pid = 'systemctl show --property MainPID --value skein';
const answer = "skein info --format '{{.ServerVersion}} {{.Labels}}'";

test('an upgrade checks the configuration before it stops the old daemon', async (context) => {
  const release = releasePackage('0.5.0');
  await using ethernet = new Ethernet();
  const { servers, laptop } = await rentServers(ethernet, 2);
  const [one, two] = servers;
  assert.ok(one && two);
  const onAll = (script: string) => Promise.all(servers.map((server) => server.run(script)));
  laptop.give(release, 'release.deb');
  await laptop.run(
    'skein cluster create --package /tmp/share/release.deb ssh://root@node1 ssh://root@node2',
    commandMs,
  );
  const upgrade = 'skein cluster upgrade --package skein.deb 2>&1; echo "exit code $?"';
  const failing = async (output: Promise<string>, cause: RegExp): Promise<void> => {
    context.diagnostic(await output);
    assert.match(await output, cause);
    assert.match(await output, /exit code [1-9]\d*\n$/);
  };

  await context.test('cluster upgrade installs nothing, not even on the hosts before', async () => {
    await two.run(`set -e; ${inWindows1252} >/etc/skein/daemon.json; systemctl restart skein`);
    const state = `${pid}; ${answer}; dpkg-query --show skein; ls -d /usr/lib/skein*`;
    const before = await onAll(state);
    await failing(
      laptop.run(upgrade, commandMs),
      /node2: .*daemon\.json: line 1 is not valid UTF-8.*nothing was installed/s,
    );
    assert.deepEqual(await onAll(state), before);
  });

  await context.test(
    "the package keeps the old daemon, also after a restart, and checks the file of the daemon's flags",
    async () => {
      await one.run(`set -e
${inWindows1252} >'/etc/skein/other file.json'
mkdir /etc/systemd/system/skein.service.d
printf '[Service]\\nExecStart=\\nExecStart=/usr/lib/skein/bin/skeind --config-file "/etc/skein/other file.json"\\n' >/etc/systemd/system/skein.service.d/file.conf
systemctl daemon-reload; systemctl restart skein`);
      one.give(buildPackage(), 'skein.deb');
      const before = await one.run(pid);
      const install = 'apt-get install -y /tmp/share/skein.deb 2>&1; echo "exit code $?"';
      await failing(one.run(install), /other file\.json: line 1 is not valid UTF-8.*dpkg --configure skein/s);
      assert.equal(await one.run(pid), before);
      assert.match(await one.run(`systemctl restart skein; ${answer}`), /^0\.5\.0\S* \[city=Köln\]$/m);
    },
  );

  await context.test('both go on when the files are corrected', async () => {
    await one.run(`set -e; ${inUtf8} >'/etc/skein/other file.json'; dpkg --configure skein`);
    await two.run(`${inUtf8} >/etc/skein/daemon.json`);
    // The upgrade refuses a worker that the restarted manager has not heard yet.
    const states = () => one.run("skein node ls --format '{{.Status}}'");
    await eventually('both nodes are ready', async () => (await states()) === 'Ready\nReady\n', commandMs, 1_000);
    assert.match(await laptop.run(upgrade, commandMs), /node2: upgraded\n.*exit code 0\n$/s);
    const version = (await laptop.run('skein --version')).trim().split(' ').at(-1);
    for (const each of await onAll(answer)) assert.equal(each, `${version} [city=Köln]\n`);
  });
});

test('a swarm of 0.4.0 is upgraded only with all its daemons stopped', async () => {
  await using ethernet = new Ethernet();
  const { servers, laptop } = await rentServers(ethernet, 2);
  const [one = assert.fail()] = servers;
  const onAll = (script: string) => Promise.all(servers.map((server) => server.run(script, commandMs)));
  laptop.give(releasePackage('0.4.0'), 'release.deb');
  await laptop.run(
    'skein cluster create --package /tmp/share/release.deb ssh://root@node1 ssh://root@node2',
    commandMs,
  );
  await laptop.run('skein swarm update --dispatcher-heartbeat 10m');
  const before = await onAll(pid);
  const way = /upgrade all nodes to 0\.5\.0 first.*stop skein.*exit code [1-9]/is;
  assert.match(await laptop.run('skein cluster upgrade --package skein.deb 2>&1; echo "exit code $?"', commandMs), way);
  for (const server of servers) server.give(buildPackage(), 'skein.deb');
  for (const said of await onAll('apt-get install -y /tmp/share/skein.deb 2>&1; echo "exit code $?"'))
    assert.match(said, way);
  assert.deepEqual(await onAll(pid), before);

  await onAll('systemctl stop skein');
  for (const server of servers) await server.run('dpkg --configure skein', commandMs);
  const version = (await laptop.run('skein --version')).trim().split(' ').at(-1);
  const nodes = () => one.run("skein node ls --format '{{.Status}} {{.EngineVersion}}'");
  await eventually(
    'both nodes are ready',
    async () => (await nodes()) === `Ready ${version}\n`.repeat(2),
    commandMs,
    1_000,
  );
});
