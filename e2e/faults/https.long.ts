/** HTTPS with real Caddy, Pebble and three managers, through dead leaders, updates, renewals, a lost host and a restore. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { defaultProxyImage } from '../../packages/skein/src/base/containers/proxy-image.ts';
import { Cluster } from '../support/cluster.ts';
import { caddy, Internet } from '../support/https/internet.ts';
import type { Pace, Visits } from '../support/https/visitors.ts';
import { killHost } from '../support/kill-host.ts';
import { until } from '../support/patience.ts';
import { cutPower } from '../support/power-cut.ts';

const hosts = ['node1', 'node2', 'node3'];
/** The requests to Pebble that make up an order. `e30` is the empty object that asks for a validation. */
const steps = { order: /order-plz/, validation: /chalZ.*"e30"/, issuance: /finalize-order/, download: /certZ/ };
/** The subject of a certificate cannot hold it. */
const longWord = 'w'.repeat(60);
const nameOf = (word: string): string => `${word}.example.com`;

test('HTTPS outlasts leaders, updates and hosts', { skip: caddy.skip, timeout: 1_500_000 }, async (t) => {
  await using cluster = await Cluster.start('https-faults', 3, { managers: 3, image: false });
  using internet = await Internet.start(cluster);
  const { lab } = cluster;
  const skein = (words: string, host = 'node1') => cluster.mustAsync(host, `skein ${words}`);
  const create = (name: string, rest: string) =>
    skein(`service create -q --name ${name} -e NAME=${name} --label skein.https=${nameOf(name)}:8080 ${rest}`);
  const isServed = async (name: string, host: string) =>
    (await internet.curl(`https://${nameOf(name)}`, host, '-f')).exitCode === 0;
  const untilCurrent = () =>
    until('all proxies are current', async () => !/outdated|unknown/.test(await skein('https inspect')));
  const proxies = () => skein('service ps -q skein-https');
  const visiting = async (nodes: readonly string[], pace: Pace, action: () => Promise<unknown>): Promise<Visits> => {
    const visits = await internet.visit(nodes, pace, action);
    t.diagnostic(JSON.stringify(visits.results));
    return visits;
  };
  const undisturbed = async (nodes: readonly string[], action: () => Promise<unknown>): Promise<Visits> => {
    const visits = await visiting(nodes, 'steady', action);
    assert.deepEqual([Object.keys(visits.results), visits.openSockets], [['200'], nodes.length]);
    return visits;
  };
  await skein(`swarm update ${internet.flags}`);
  internet.register(['web', 'chat', longWord, ...Object.keys(steps)].map(nameOf));
  await create('web', '--constraint node.hostname!=node3 app');
  await create('chat', '--constraint node.hostname==node1 echo');
  const firstProxies = await proxies();

  for (const [step, request] of Object.entries(steps))
    await t.test(`Pebble issues one certificate if the leader dies during the ${step}`, async () => {
      const before = internet.issued;
      const nodes = await skein('node ls --format {{.Hostname}}={{.ManagerStatus}}');
      const leader = /(\w+)=Leader/.exec(nodes)?.[1] ?? assert.fail(nodes);
      const held = internet.hold(request);
      await create(step, '--detach app');
      await held;
      await lab.stopDaemon(leader, 'SIGKILL');
      const other = hosts.find((host) => host !== leader) ?? '';
      await until('the name works', () => isServed(step, other));
      await lab.startDaemon(leader);
      await until('the former leader has the certificate', () => isServed(step, leader));
      assert.equal(internet.issued, before + 1);
      await skein(`service rm ${step}`, other);
    });

  await t.test('30 updates of one replica and five renewals fail no request, and close no WebSocket', async () => {
    await untilCurrent();
    const before = internet.issued;
    const { serials } = await undisturbed(hosts, async () => {
      for (let round = 0; round < 30; round++) {
        await skein(`service update -q --update-monitor 2s --env-add ROUND=${round} web`);
        if (round % 6 === 0) await skein(`https renew ${nameOf('web')}`);
      }
    });
    assert.deepEqual(
      Object.values(serials).map(({ length }) => length),
      [6, 6, 6],
    );
    assert.equal(internet.issued, before + 5);
    assert.equal(await proxies(), firstProxies);
  });

  await t.test('another application comes, changes and goes, and no connection notices it', async () => {
    const connect = `openssl s_client -quiet -connect ${internet.addressOf('node1')}:443 -servername ${nameOf('web')}`;
    const [go, request] = [internet.at('go'), String.raw`GET / HTTP/1.0\r\nHost: ${nameOf('web')}\r\n\r\n`];
    const early = cluster.start('outside', [
      'sh',
      '-c',
      `{ until [ -e ${go} ]; do sleep 0.1; done; printf '${request}'; } | ${connect}`,
    ]);
    await until('it has connected', () => early.stderrSoFar().includes('verify'));
    const { results, openSockets, reconnections } = await visiting(hosts, 'hasty', async () => {
      await create(longWord, 'app');
      // Caddy waits a minute for a first request.
      writeFileSync(go, '');
      for (let path = 0; path < 10; path++)
        await skein(
          `service update -q --label-add skein.https=${nameOf(longWord)}/${path}:8080 --update-monitor 1s ${longWord}`,
        );
      await skein(`service rm ${longWord}`);
      await untilCurrent();
    });
    assert.deepEqual([Object.keys(results), openSockets, reconnections], [['200'], hosts.length, 0]);
    assert.match((await early.finished).stdout, / 200 /, 'the answer on a connection that was silent before');
  });

  await t.test('a new snippet reloads the proxies, and no busy connection with HTTP/1.1 loses a request', async () => {
    const { results, openSockets } = await visiting(hosts, 'hasty', async () => {
      for (let round = 0; round < 3; round++) {
        writeFileSync(internet.at('snippet'), `header Round ${round}\n`);
        await skein(`config create round${round} ${internet.at('snippet')}`);
        await create(longWord, `--config round${round} --label skein.https.snippet=round${round} app`);
        await skein(`service rm ${longWord}`);
        await untilCurrent();
      }
    });
    // A client may repeat a stream that was refused (RFC 9113, section 8.7).
    const failures = Object.keys(results).filter((result) => !result.includes('REFUSED_STREAM'));
    assert.deepEqual([failures, openSockets], [['200'], hosts.length]);
  });

  await t.test('the proxies serve without any daemon', async () => {
    await undisturbed(hosts, async () => {
      for (const host of hosts) await lab.stopDaemon(host, 'SIGKILL');
      for (const host of hosts) assert.ok(await isServed('web', host));
      await Promise.all(hosts.map((host) => lab.startDaemon(host)));
      await until('the swarm is back', () => skein(`https renew ${nameOf('web')}`));
    });
  });

  await t.test('a drained node, and a new image of the proxy, keep the name working', async () => {
    await skein('node update --availability drain node3');
    await until('its proxy is gone', async () => (await cluster.mustAsync('node3', 'docker ps -q')) === '');
    assert.ok(await isServed('web', 'node3'));
    await skein('node update --availability active node3');
    await skein(`tag ${defaultProxyImage.tag} own-caddy:1`);
    await skein('swarm update --https-image own-caddy:1');
    assert.equal(
      await skein('service ps --filter desired-state=running --format {{.Image}} skein-https'),
      'own-caddy:1\n'.repeat(3),
    );
    for (const host of hosts) assert.ok(await isServed('web', host));
  });

  await t.test('when a host dies, the others serve on', async () => {
    await undisturbed(['node1', 'node2'], async () => {
      killHost(cluster, 'node3');
      await until('node3 is down', async () => /node3 +Down/.test(await skein('node ls')));
    });
    const { stdout } = await cluster.runAsync('node1', 'skein doctor --only https');
    assert.match(stdout.replace(/\s+/g, ' '), /does not reach ports 80 and 443 of \S+ \(node3\).* node3 is down/);
  });

  await t.test('a restored swarm orders nothing', async () => {
    cluster.skipFinalChecks();
    const [before, backup, { data }] = [internet.issued, internet.at('swarm.tar'), lab.host('node1').paths];
    await skein(`swarm backup ${backup}`);
    killHost(cluster, 'node2');
    await cutPower(cluster, 'node1');
    await cluster.mustAsync('node1', ['sh', '-ec', `rm -rf ${data}/swarm; tar -xf ${backup} -C ${data}`]);
    await lab.startDaemon('node1');
    await skein(`swarm init --force-new-cluster --advertise-addr ${internet.addressOf('node1')}`);
    await skein('node rm --force node2 node3');
    await until('the name works', () => isServed('web', 'node1'));
    assert.equal(await skein('https ls --format {{.Certificate}}'), 'valid\nvalid\n');
    assert.equal(internet.issued, before);
  });
});
