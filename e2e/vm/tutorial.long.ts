/** Follows docs/start/servers.md on a laptop, from three servers as people rent them to an upgrade. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { defaultProxyImage } from '../../packages/skein/src/base/containers/proxy-image.ts';
import { findProgram } from '../../packages/skein/src/base/host/find-program.ts';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { commandsOf, fileOf, followGuide, type GuideRunner } from '../support/guide.ts';
import { caddy } from '../support/https/internet.ts';
import { beginUpgrades, makeCloudImage, user } from './cloud-image.ts';
import type { Container } from './container.ts';
import { Ethernet } from './ethernet.ts';
import { laterPackage, rentServers } from './rented.ts';
import { writeTutorialImages } from './tutorial/images.ts';
import { Internet } from './tutorial/internet.ts';

const page = 'docs/start/servers.md';
const domain = 'reader.example.com';
const commandMs = 900_000;
const patienceMs = 180_000;

const api = `. ./.env; curl -fsS -u admin:$ADMIN_PASSWORD https://${domain}/v1/categories`;

/** Asks each server in turn for a page that needs the database, until the file `stop` exists. Prints a line for each request. */
const requests = (servers: readonly Container[]): string => `rm -f stop
while [ ! -e stop ]; do
  for address in ${servers.map(({ address }) => address).join(' ')}; do
    curl -fsS --max-time 20 --resolve ${domain}:443:$address https://${domain}/healthcheck && echo || date +"at %T, $address"
    sleep 0.1
  done
done`;

/** Each obstacle of a new server is named, and the user removes it as the manual says. */
async function create(context: TestContext, command: string, laptop: Container, servers: readonly Container[]) {
  await assert.rejects(laptop.run(command, commandMs), /Please login as the user admin/);
  const asUser = command.replaceAll('root@', `${user}@`);
  await assert.rejects(laptop.run(asUser, commandMs), /Open 2377\/tcp, 7946\/tcp, 7946\/udp, 4789\/udp between/);
  const allow = commandsOf('docs/start/installation.md#ufw', 2).join(' && ');
  const subnet = `${laptop.address.replace(/\d+$/, '0')}/24`;
  for (const server of servers) await server.run(allow.replaceAll('10.0.0.0/24', subnet));
  for (const server of servers) await beginUpgrades(server);
  const creating = laptop.run(`${asUser} >create.out 2>&1 || { cat create.out; exit 1; }`, commandMs);
  const waits = () => laptop.run("grep 'held by process' create.out");
  await Promise.race([creating, eventually('the command says what it waits for', waits, commandMs, 2000)]);
  for (const server of servers) await server.run('touch /run/upgraded');
  await creating;
  const output = await laptop.run('cat create.out');
  context.diagnostic(output);
  assert.match(output, /held by process/);
  return output;
}

/** The base image comes from a registry with a company's certificate, and the step needs the provider's DNS server. */
async function build(laptop: Container, internet: Internet): Promise<void> {
  await laptop.run(
    `mkdir app && printf 'FROM postgres:17\\nRUN nslookup -type=a registry-1.docker.io. >/seen\\n' >app/Dockerfile`,
  );
  await laptop.run('skein build -t app app', commandMs);
  assert.ok((await laptop.run('skein run --rm app cat /seen')).includes(`Address: ${internet.address}\n`));
}

async function deployReadme(laptop: Container): Promise<void> {
  const [, deploy, list, doctor = ''] = commandsOf('README.md#install-a-cluster', 4);
  await laptop.run(`mkdir readme; cat >readme/shop.yml <<'END'\n${fileOf('README.md#install-a-cluster', 'yaml')}END`);
  assert.match(await laptop.run(`cd readme && ${deploy} && ${list}`, commandMs), /shop_web .* 1\/1 /);
  assert.equal(await laptop.run('curl -fsS https://shop.example.com'), 'www');
  await laptop.run(doctor, commandMs);
  await laptop.run('skein stack rm --detach=false shop', commandMs);
}

/** Follows docs/operations/access.md with a login that needs sudo. core/ci-runner.long.ts runs the whole job. */
async function deployFromCi(laptop: Container): Promise<void> {
  const [keygen, secret, grant, , revoke = ''] = commandsOf('docs/operations/access.md#a-key-for-ci', 5);
  const deploy = commandsOf('docs/operations/access.md#the-job-in-ci', 7).at(-1) ?? '';
  const file = 'services: {shop: {image: "nginx:1", deploy: {labels: {skein.https: "shop.example.com:80"}}}}';
  await laptop.run(`${keygen} && ${secret} && ${grant} && mkdir job && printf '${file}' >job/compose.yaml`, commandMs);
  // Debian 12's own docker cannot wait for a stack.
  laptop.give(findProgram('docker') ?? assert.fail('docker is missing'), 'docker');
  await laptop.run('ln -s /tmp/share/docker /usr/local/bin/');
  const asCi = (line: string) =>
    laptop.run(
      `printf 'IdentityFile /root/ci\\nIdentitiesOnly yes' >.ssh/config; trap 'rm .ssh/config' EXIT; ${line}`,
      commandMs,
    );
  const deployAs = deploy.replace('root@', `${user}@`).replace('compose.yaml', 'job/compose.yaml');
  await asCi(deployAs);
  await eventually('its name works', () => laptop.run('curl -fsS https://shop.example.com'), patienceMs, 1000);
  await assert.rejects(asCi(deployAs.replace(/shop$/, 'reader')), /ci has the role deploy, which may not/);
  assert.doesNotMatch(await asCi(`ssh ${user}@node2 id </dev/null`), /uid=/);
  await laptop.run(`${revoke} && skein stack rm shop`, commandMs);
  await assert.rejects(asCi(deployAs), /Permission denied/);
  await assert.rejects(laptop.run(revoke), /no manager had a grant called ci/);
}

function reader(
  context: TestContext,
  laptop: Container,
  servers: readonly Container[],
  internet: Internet,
): GuideRunner {
  let load = Promise.resolve('');
  let forward = Promise.resolve('');
  let category = 0;
  const acts: Readonly<Record<string, () => Promise<unknown>>> = {
    "Pebble stands in for Let's Encrypt": async () => {
      // The stand-in lacks the official image's digest.
      for (const server of servers) await server.run(`skein pull -q ${defaultProxyImage.tag}`, commandMs);
      await laptop.run(`skein swarm update --https-authority ${internet.acmeDirectory}`);
    },
    'a user saves something': async () => {
      category = (JSON.parse(await laptop.run(`${api} -d '{"title": "Mine"}'`)) as { id: number }).id;
      assert.equal(
        await laptop.run(`curl -sS -o /dev/null -w '%{redirect_url}' http://${domain}/`),
        `https://${domain}/`,
      );
    },
    'a user deletes it': async () =>
      assert.doesNotMatch(await laptop.run(`${api}/${category} -X DELETE && ${api}`), /Mine/),
    'it is there': async () => assert.match(await laptop.run(api), /"title":"Mine"/),
    'requests begin': async () => {
      load = laptop.run(requests(servers), commandMs).catch(String);
    },
    'no request has failed': async () => {
      await laptop.run('touch stop');
      const answers = (await load).trim().split('\n');
      context.diagnostic(`${answers.length} requests`);
      assert.deepEqual([...new Set(answers)], ['OK']);
    },
    'Ctrl-C': async () => {
      await laptop.run('kill -INT $(cat forward.pid)');
      assert.equal(await forward, '');
    },
    'node1 dies': async () => {
      await context.test('the laptop builds an image', () => build(laptop, internet));
      await context.test("the README's shop has HTTPS", () => deployReadme(laptop));
      await context.test('a key of CI deploys its stack, and nothing else', () => deployFromCi(laptop));
      await servers[0]?.[Symbol.asyncDispose]();
    },
    'a new version appears': () => laptop.run(laterPackage('skein_2_$(dpkg --print-architecture).deb', 'next')),
  };
  return {
    prepare: async (what) => void (await (acts[what] ?? assert.fail(`unknown step: ${what}`))()),
    async run({ command }) {
      if (command.startsWith('skein cluster create ')) return await create(context, command, laptop, servers);
      if (!command.startsWith('skein service forward ')) {
        const output = await laptop.run(command, commandMs);
        context.diagnostic(`$ ${command}\n${output}`);
        return output;
      }
      forward = laptop.run(`echo $$ >forward.pid; exec ${command} >forward.out 2>&1`).catch(String);
      return await eventually(command, () => laptop.run('grep . forward.out'), patienceMs);
    },
  };
}

test('the tutorial leads from empty servers to HTTPS, and through an upgrade', {
  skip: caddy.skip,
}, async (context) => {
  await using ethernet = new Ethernet();
  const { servers, laptop } = await rentServers(ethernet, 3);
  const internet = await Internet.boot(ethernet);
  for (const image of await writeTutorialImages(ethernet.folder)) await internet.publish(image);
  for (const server of servers) await internet.connect(server);
  for (const server of servers) await makeCloudImage(server, internet.address);
  await internet.register(`${domain} www.example.com shop.example.com`, servers, laptop);
  await laptop.run(`mv skein.deb skein_1_$(dpkg --print-architecture).deb
cat >compose.yaml <<'END'\n${fileOf(page, 'yaml')}END`);
  const [first = ''] = commandsOf('README.md#install-a-cluster', 4);
  assert.ok(fileOf(page, 'console').startsWith(`laptop$ ${first}\n`), "the tutorial begins with the README's command");
  await followGuide(context, 'start/servers.md', reader(context, laptop, servers, internet));
});
