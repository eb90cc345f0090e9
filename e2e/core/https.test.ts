/** Follows docs/guides/https.md with real Caddy and Pebble, and makes the usual mistakes. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { failuresOf, outside, startCallers } from '../support/calls.ts';
import { Cluster, skeinBinary } from '../support/cluster.ts';
import { fileOf, followGuide } from '../support/guide.ts';
import { caddy, Internet, selfSign } from '../support/https/internet.ts';
import { until } from '../support/patience.ts';
import { forcedCommand } from './access/client.ts';

const page = 'docs/guides/https.md';

test('HTTPS with one label', { skip: caddy.skip, timeout: 600_000 }, async (context) => {
  await using cluster = await Cluster.start('https', 2, { managers: 1, image: false });
  using internet = await Internet.start(cluster);
  const run = (line: string, variables: readonly string[] = []) => {
    const path = `PATH=${dirname(skeinBinary)}:${process.env.PATH}`;
    return cluster.runAsync('node1', [
      'env',
      '-C',
      internet.directory,
      path,
      ...variables,
      'sh',
      '-ec',
      `exec 2>&1; ${line}`,
    ]);
  };
  const must = async (line: string, exitCode = 0, variables: readonly string[] = []): Promise<string> => {
    const outcome = await run(line, variables);
    assert.equal(outcome.exitCode, exitCode, `${line}\n${outcome.stdout}`);
    return outcome.stdout;
  };
  /** Each service says its name, and counts as stable at once. */
  const write = (name: string, text: string): string => {
    const quick = `    environment: {NAME: ${name}}\n    deploy:\n      update_config: {monitor: 100ms}\n`;
    writeFileSync(internet.at(`${name}.yaml`), text.replace('    deploy:\n', quick));
    return `skein stack deploy -c ${name}.yaml`;
  };
  const get = async (url: string, ...flags: string[]): Promise<string> => {
    const { stdout, stderr } = await internet.curl(url, '', ...flags);
    return stdout + stderr;
  };
  const proxies = () => must('skein service ps -q skein-https');
  await must(`skein swarm update ${internet.flags} --https-contact admin@example.com`);
  internet.register(['shop.example.com', 'api.example.com', 'intranet.example.com', 'ci.example.com']);
  writeFileSync(internet.at('compose.yaml'), fileOf(page, 'yaml'));
  await followGuide(context, 'guides/https.md', { run: async ({ command }) => (await run(command)).stdout });
  const firstProxies = await proxies();

  await context.test("every node serves, redirects, and passes the client's address on", async () => {
    assert.equal(internet.issued, 3);
    for (const host of ['node1', 'node2']) {
      const { stdout } = await internet.curl(
        'http://shop.example.com/a?b',
        host,
        '-L',
        '-H',
        'X-Forwarded-For: 192.0.2.1',
      );
      assert.equal(stdout, ' /a?b 172.31.1.1 https');
    }
  });

  await context.test('an unknown name gets no certificate, and Caddy orders none', async () => {
    assert.match((await internet.curl('https://unknown.example.com', 'node1')).stderr, /alert internal error/);
    assert.doesNotMatch(await must('skein service logs skein-https'), /tls\.obtain/);
  });

  await context.test('an application reaches no other one, by name or by address', async () => {
    const addresses = await must(`skein service exec api ip -o -4 address show eth0 | awk -F '[ /]+' '{print $4}'
      skein service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' api | cut -d / -f 1`);
    const targets = ['api', ...addresses.trim().split('\n')];
    const tryFrom = (service: string) =>
      Promise.all(
        targets.map(
          async (to) =>
            (await run(`skein service exec ${service} timeout 2 wget -qO - http://${to}:8080`)).exitCode === 0,
        ),
      );
    assert.deepEqual(await tryFrom('shop_web'), [false, false, false]);
    assert.deepEqual((await tryFrom('api')).slice(1), [true, true]);
    assert.match(await must('skein trace shop_web api:8080', 1), /shares no network/);
  });

  await context.test('a request that has reached a task is not repeated, and large headers pass', async () => {
    const hangUp = `nc -ll -p 8080 -e sh -c 'head -n 1 >>/tmp/seen'`;
    const label = '--label skein.https=api.example.com/crash:8080';
    await must(`skein service create -q --update-monitor 100ms --name crash ${label} echo ${hangUp}`);
    assert.equal(await get('https://api.example.com/crash', '-w', '%{http_code}'), '502');
    assert.equal(await must('skein service exec crash grep -c GET /tmp/seen; skein service rm crash'), '1\ncrash\n');
    assert.match(await get('https://shop.example.com/a', '-H', `Cookie: a=${'b'.repeat(40_000)}`), /^ \/a /);
  });

  await context.test('a snippet applies to its path, and a bad one fails only its deployment', async () => {
    const file = fileOf(`${page}#a-snippet-for-caddy`, 'yaml');
    await must(write('admin', file));
    const assertServed = async (): Promise<void> => {
      assert.match(await get('https://shop.example.com/admin/users', '-i'), /strict-transport.*\nadmin \/users /s);
      assert.match(
        await get('https://shop.example.com/administrator', '-i'),
        /^(?!.*strict-transport).*\n \/administrator /s,
      );
    };
    await assertServed();
    for (const path of ['/ADMIN/a', '//admin', '/%61dmin', '/a/../admin', '/admin/$/2/3/4/5/6/7/8/9'])
      assert.match(
        await get(`https://shop.example.com${path}`, '--path-as-is', '-H', 'Host: Shop.example.com'),
        /^admin /,
        path,
      );
    assert.match(await get('https://shop.example.com/admin$', '-H', 'Skein-Key: /admin=shop.example.com'), /^ \/admin/);
    assert.match(await must(write('admin', file.replace('header ', 'haeder ')), 1), /unrecognized directive: haeder/);
    await must(write('admin', file.replace('403', '403\n      }')), 1);
    await assertServed();
    const passing = (to: string) => write('admin', file.replace('uri strip_prefix /admin', `reverse_proxy ${to}:8080`));
    assert.match(await must(passing('web'), 1), /sends requests to web, .* such as admin_web/);
    await must(passing('api'));
    assert.match(await get('https://shop.example.com/admin'), /^ \/admin /);
  });

  await context.test('a release with a new port and one that crashes fail no request', async () => {
    const target = `api.example.com@${internet.addressOf('node2')}:443`;
    const callers = await startCallers(cluster, 'slowly', [[outside, target]]);
    const label = (port: number) => `--label-add skein.https=shop.example.com/api:${port},api.example.com:${port}`;
    await must(`skein service update -q --update-monitor 1s ${label(8081)} --env-add PORT=8081 api`);
    const crashing = `--args "sh -c 'sleep 2; exit 3'"`;
    assert.match(await must(`skein service update -q ${label(8082)} ${crashing} api`, 1), /non-zero exit \(3\)/);
    assert.deepEqual(failuresOf(await callers.stop()), {});
    await must('skein service inspect -f {{.Spec.Labels}} api | grep api.example.com:8081');
  });

  await context.test("a user's certificate is served, and needs no order", async () => {
    selfSign(internet.at('fullchain.pem'), internet.at('privkey.pem'), 'DNS:*.example.com');
    await must(write('intranet', fileOf(`${page}#your-own-certificate`, 'yaml')));
    assert.match(await get('https://intranet.example.com', '--cacert', internet.at('fullchain.pem')), /^intranet /);
    assert.equal(internet.issued, 3);
    await must('skein service update -q --label-add "skein.https=*.example.com:8080" intranet_web');
    const own = ['--cacert', internet.at('fullchain.pem')];
    assert.match(await get('https://ci.example.com', ...own), /^intranet /);
    assert.equal(await get('https://api.example.com', '-H', 'Host: a.b.example.com', '-w', '%{http_code}'), '404');
  });

  await context.test('the role deploy gets only its names, and no snippet', async () => {
    const asCi = forcedCommand(internet.directory, '--name ci --role deploy --stack ci --domain ci.example.com').map(
      (each) => each.replace(/^PATH=/, `PATH=${dirname(skeinBinary)}:`),
    );
    const file = fileOf(page, 'yaml').replace('name: shop', 'name: ci');
    assert.match(
      await must(write('ci', file.replace('shop.', 'other.')), 1, asCi),
      /may not serve the name other.example.com/,
    );
    const own = file.replace('shop.', 'ci.');
    assert.match(
      await must(write('ci', own.replace('{ ', '{ skein.https.snippet: x, ')), 1, asCi),
      /may not set the label/,
    );
    assert.match(await must(write('ci', own), 0, asCi), /Serving ci_web at https:\/\/ci.example.com/);
    assert.equal(await must('skein https ls -q', 0, asCi), 'ci.example.com\n');
    assert.match(await must('skein https renew shop.example.com', 1, asCi), /may not renew/);
  });

  await context.test('a missing DNS record and a wrong port are named, and the remedies work', async () => {
    const file = (port: number) =>
      fileOf(page, 'yaml')
        .replace('shop', 'late')
        .replace('{ ', '{ skein.ready: 5s, ')
        .replace(/shop(.*):8080/, `late$1:${port}`);
    assert.match(await must(write('late', file(80)), 1), /not ready: it listens on 8080\/tcp, but not on 80\/tcp/);
    const report = (await must('skein doctor --only https', 1)).replace(/\s+/g, ' ');
    assert.match(report, /no address for late.example.com/);
    assert.match(report, /no task of late_web listens on port 80 .*:8080/);
    await must('skein service update -d --label-add skein.doctor.skip=https late_web; skein doctor --only https');
    assert.match(
      await must(write('late', file(8080)), 1),
      /late.example.com has no valid certificate.*skein https renew/,
    );
    internet.register(['late.example.com']);
    await must(write('late', file(8080)));
    assert.match(await get('https://late.example.com'), /^late /);
  });

  await context.test('no proxy has restarted, and it goes with the last label', async () => {
    assert.equal(await proxies(), firstProxies);
    await must('skein doctor --only https; skein service rm api; skein stack rm shop admin intranet ci late');
    assert.equal(await must('skein service ls -q; skein secret ls -q'), '');
    await until('the network is gone', async () => !(await must('skein network ls')).includes('skein-https'));
  });

  await context.test("a host's own web server is named, and a first snippet that is bad closes its route", async () => {
    const server = cluster.start('node2', ['busybox', 'httpd', '-f', '-p', '80']);
    const bad = fileOf(`${page}#a-snippet-for-caddy`, 'yaml').replace('header ', 'haeder ');
    await until('it listens', async () => (await internet.curl('http://any', 'node2')).exitCode === 0);
    const refusal = await must(write('shop', fileOf(page, 'yaml')), 1);
    assert.match(refusal, /node2: port 80\/tcp of this host is held by .*busybox/);
    await must(`${/skein service update .*/.exec(refusal)?.[0]} -d --update-monitor 1s`);
    await must(write('shop', fileOf(page, 'yaml')));
    await server.stop();
    await must('skein stack rm shop');
    assert.match(await must(write('admin', bad), 1), /Caddy refuses the snippet: .*haeder/);
    assert.equal((await internet.curl('https://shop.example.com/admin', 'node1', '-w', '%{http_code}')).stdout, '503');
    await must('skein stack rm admin');
  });
});
