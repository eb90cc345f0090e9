/** Types the commands of the README's cluster, and then those of the short guides, into a shell on its hosts. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { CommandError, eventually, skeinBinary } from '../support/cluster.ts';
import { commandsOf, fileOf } from '../support/guide.ts';
import { layerOf, writeImages } from '../support/images.ts';
import { shopWithPort } from '../support/readme-shop.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import { startLab } from './parts.ts';

const addresses = { node1: '172.31.1.5', node2: '172.31.1.6', node3: '172.31.1.7' } as const;
const hosts = Object.keys(addresses);
const patienceMs = 180_000;
/** The pages' addresses of the first server. */
const inLab = (line: string): string => line.replace(/10\.0\.0\.1\b|10\.1\.0\.5\b/, addresses.node1);

/** Stand-ins for the images that the pages name. Each serves its own name over HTTP. */
const images = { nginx: 80, redis: 6379, admin: 80, proxy: 443, dnsmasq: 80 };
const serve = (port: number): string => `trap exit TERM; httpd -p ${port} -h /tmp; sleep infinity & wait`;

async function writeStandIns(directory: string): Promise<void> {
  await writeUbuntuRootfs(join(directory, 'rootfs.tar'));
  const layers = [await layerOf(join(directory, 'rootfs.tar'))];
  const standIns = Object.entries(images).map(([name, port]) => ({
    name: `${name}:latest`,
    layers,
    config: {
      Env: ['PATH=/bin', `WORD=${name}`],
      Cmd: ['sh', '-c', `echo $WORD >/tmp/index.html; ${serve(port)}`],
    },
  }));
  await writeImages(join(directory, 'images.tar'), standIns);
}

test('the README and the short guides', { timeout: 540_000 }, async (context) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-guides-'));
  const write = (name: string, text: string): void => writeFileSync(join(directory.path, name), text);
  const [daemon = '', scrape = ''] = commandsOf('docs/operations/monitoring.md#metrics-for-prometheus', 2).map(inLab);
  const daemonFlags = { node1: daemon.replace(/^skein daemon /, '').split(' ') };
  await using cluster = await startLab('guides', 3, { image: false, daemonFlags });

  const environment = [`PATH=${dirname(skeinBinary)}:${process.env.PATH}`, `HOME=${directory.path}`];
  const type = async (host: string, line: string): Promise<string> => {
    const words = ['env', '-C', directory.path, ...environment, 'DOCKER_BUILDKIT=0', 'sh', '-ec', line];
    const outcome = await cluster.start(host, ['timeout', `${patienceMs / 1000}`, ...words]).finished;
    if (outcome.exitCode !== 0) throw new CommandError(host, [line], outcome);
    return outcome.stdout.trim();
  };
  /** Only for commands that change nothing. */
  const until = (host: string, line: string, expected: RegExp): Promise<true> =>
    eventually(line, async () => assert.match(await type(host, line), expected) ?? true, patienceMs);
  const get = (address: string): string => `curl -fsS --max-time 3 http://${address}/`;
  const inspect = (service: string, field: string): Promise<string> =>
    type('node1', `docker service inspect --format '{{json .${field}}}' ${service}`);

  await writeStandIns(directory.path);
  await type('node1', 'docker load -i images.tar');
  const shop = shopWithPort();

  await context.test('README: three servers become a cluster, and run the shop', async () => {
    const [init = '', joinSwarm = ''] = commandsOf('docs/start/installation.md#by-hand', 2).map(inLab);
    // A lab has no sshd. The tutorial's test runs the first command.
    const [, deploy = '', list = '', doctor = ''] = commandsOf('README.md#install-a-cluster', 4);
    const [gateway = ''] = commandsOf('docs/guides/networks.md#the-way-to-the-outside-docker_gwbridge', 1);
    await type('node3', gateway);
    const [token = ''] = /SWMTKN\S+/.exec(await type('node1', init)) ?? [];
    for (const host of ['node2', 'node3']) await type(host, joinSwarm.replace('SWMTKN-1-…', token));
    await until('node1', 'docker node ls --format {{.Status}}', /^Ready\nReady\nReady$/);
    write('shop.yml', shop);
    await type('node1', deploy);
    await until('node1', list, /shop_cache .* 1\/1 .*\n.*shop_web .* 3\/3 /);
    await until('node1', doctor, /^3 nodes, 2 services, 4 tasks: all \d+ checks passed/);
    for (const address of Object.values(addresses)) await until('outside', get(address), /^nginx$/);
    await until('node1', 'skein service exec shop_web timeout 5 wget -qO- http://cache:6379/', /^redis$/);
    assert.match(await type('node3', 'ip -4 address show docker_gwbridge'), /inet 192\.168\.77\.1\/24/);
  });

  await context.test('monitoring and troubleshooting: flows, metrics and saved facts', async () => {
    const [flows = ''] = commandsOf('docs/operations/monitoring.md#who-talks-to-whom', 1);
    await until('node1', `${get(addresses.node2)}; ${flows}`, /^outside +shop_web:80 /m);
    await until('node2', scrape, /^skein_gossip_peers\{state="alive"\} 2$/m);
    const [save = '', replay = ''] = commandsOf('docs/operations/troubleshooting.md#report-a-bug', 2);
    await until('node1', save, /checks passed/);
    assert.match(await type('outside', replay), /^3 nodes, 2 services, 4 tasks: all \d+ checks passed/);
  });

  // These mostly wait for tasks, and use different names and ports.
  await context.test('side by side', { concurrency: true }, async (together) => {
    await Promise.all([
      together.test('building and api: a service without a registry, and commands in its tasks', async () => {
        const commands = commandsOf('docs/guides/building.md#services-without-a-registry', 4);
        const [build = '', create = '', update = '', rollBack = ''] = commands;
        const [shell = '', second = '', onNode = ''] = commandsOf('docs/guides/reach.md#run-a-command', 3);
        write('.dockerignore', '*');
        write('Dockerfile', 'FROM nginx\nENV WORD=first\n');
        for (const line of [build, create, 'docker service create -d --name agent --mode global nginx'])
          await type('node1', line);
        write('Dockerfile', 'FROM nginx\nENV WORD=second\n');
        await type('node1', update);
        await until('node1', second, /^WORD=second$/m);
        await type('node1', rollBack);
        await until('node1', second, /^WORD=first$/m);
        await until('node1', onNode, /httpd/);
        await until('node1', `echo 'echo is $WORD; exit' | script -qec '${shell}' /dev/null`, /is first/);
      }),

      together.test('labels and troubleshooting: labels of services', async () => {
        const [failover = ''] = commandsOf('docs/reference/labels.md#labels-of-services', 1);
        const [skip = ''] = commandsOf('docs/operations/troubleshooting.md#symptoms', 1);
        for (const name of ['db', 'scanner']) await type('node1', `docker service create -d --name ${name} redis`);
        for (const line of [failover, skip]) await type('node1', line);
        assert.equal(await inspect('db', 'Spec.Labels'), '{"skein.failover":"never"}');
        assert.equal(await inspect('scanner', 'Spec.Labels'), '{"skein.doctor.skip":"traffic,services"}');
      }),

      together.test('hosts: a prune of all nodes says that it deletes logs, and so does service logs', async () => {
        const flags = '--container-label old --constraint node.hostname==node2 --stop-signal SIGKILL';
        await type('node1', `docker service create -d --name old ${flags} redis sh -c 'echo word$N; sleep 1000'`);
        const logs = 'skein service logs --raw old';
        await until('node1', logs, /^word$/);
        await type('node1', 'docker service update -d --env-add N=2 old');
        await until('node1', `${logs} | sort`, /^word\nword2$/);
        const pruned = await type('node1', 'skein system prune --cluster --force --filter label=old 2>&1');
        assert.match(pruned, /^Deleted Containers on node2:.*the logs of the deleted containers are gone/s);
        assert.equal(await type('node1', logs), 'word2');
        for (const program of ['skein', 'docker'])
          assert.match(
            await type('node1', `${program} service logs old 2>&1 >/dev/null`),
            /^old\.1\.\w+@node2 +\| skein: the logs of this task are gone, because its container was removed$/,
          );
      }),

      together.test('networks: macvlan for a container, and for a service', async () => {
        await type('outside', 'ip address add 192.168.1.1/24 dev eth0');
        let container = '';
        for (const line of commandsOf('docs/guides/networks.md#containers-on-your-own-ethernet-macvlan', 2))
          container = await type('node1', line);
        await until('outside', get('192.168.1.200'), /^nginx$/);
        await type('node1', `docker rm -f ${container}; docker network rm lan`);
        const [settings = '', ...onManager] = commandsOf('docs/guides/networks.md#macvlan-for-services', 3);
        const first = (host: string): string => `192.168.1.${192 + 16 * hosts.indexOf(host)}`;
        for (const host of hosts) await type(host, settings.replace('192.168.1.192', first(host)));
        for (const line of onManager) await type('node1', line);
        for (const host of hosts) await until('outside', get(first(host)), /^dnsmasq$/);
      }),

      together.test('networks, publishing, stack files and policy', async () => {
        const [filter = ''] = commandsOf('docs/guides/networks.md#filtering-with-docker-user', 2);
        const published = get(`${addresses.node1}:8080`);
        await type('node1', 'docker run -d --name filtered -p 8080:80 nginx');
        await until('outside', published, /^nginx$/);
        await type('node1', filter);
        await assert.rejects(type('outside', published), /curl: \(28\)/);
        await type('node1', 'iptables -D DOCKER-USER 1; docker rm -f filtered');

        const [publish = ''] = commandsOf('docs/guides/publishing.md#publish-on-one-address-or-some-nodes', 1);
        write('stack.yml', fileOf('docs/guides/publishing.md', 'yaml'));
        await type('node1', 'docker node update --label-add edge=true node2');
        await type('node1', publish);
        await until('node1', get('127.0.0.1:8080'), /^admin$/);
        await until('outside', get(`${addresses.node2}:443`), /^proxy$/);
        for (const closed of [published, get(`${addresses.node1}:443`)])
          await assert.rejects(type('outside', closed), /curl: \((7|28)\)/);

        const [merged = '', production = '', deploy = ''] = commandsOf('docs/reference/stack-files.md#stack-files', 3);
        const audit = '{ deploy: { labels: { skein.policy.mode: audit } } }';
        write('compose.yaml', shop);
        write('compose.override.yaml', `services: { web: ${audit}, cache: ${audit} }`);
        write('prod.yaml', 'services: { shell: { image: $TOOLS, profiles: [debug] } }');
        write('prod.env', 'TOOLS=toolbox');
        const audited = await type('node1', merged);
        assert.match(audited, /skein\.policy\.mode: audit/);
        assert.match(await type('node1', production), /image: toolbox/);
        await type('node1', deploy);

        const [suggest = '', enforce = ''] = commandsOf('docs/guides/policy.md#from-audit-to-enforcement', 2);
        const ask = 'skein service exec shop_web timeout 5 wget -qO- http://cache:6379/';
        write('stack.yml', audited);
        await until('node1', `${ask}; ${suggest}; cat policy.yml`, /skein\.policy\.from: .*web:6379/);
        await type('node1', enforce);
        const policy = readFileSync(join(directory.path, 'policy.yml'), 'utf8');
        await assert.rejects(type('node1', 'skein policy check shop_cache shop_web:80'), /denied/, policy);
        await until('node1', ask, /^redis$/);
      }),
    ]);
  });
});
