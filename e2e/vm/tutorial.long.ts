/** Follows docs/start/servers.md on a laptop, from three empty servers to an upgrade. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { condaProgram } from '../support/conda.ts';
import { commandsOf, fileOf, followGuide, type GuideRunner } from '../support/guide.ts';
import type { Container } from './container.ts';
import { Ethernet } from './ethernet.ts';
import { laterPackage, rentServers } from './rented.ts';
import { writeTutorialImages } from './tutorial/images.ts';
import { Internet } from './tutorial/internet.ts';

const page = 'docs/start/servers.md';
const domain = 'reader.example.com';
const commandMs = 900_000;
const patienceMs = 180_000;
const traefik = condaProgram('traefik');

const api = `. ./.env; curl -fsS -u admin:$ADMIN_PASSWORD https://${domain}/v1/categories`;

/** Asks each server in turn for a page that needs the database, until the file `stop` exists. Prints a line for each request. */
const requests = (servers: readonly Container[]): string => `rm -f stop
while [ ! -e stop ]; do
  for address in ${servers.map(({ address }) => address).join(' ')}; do
    curl -fsS --max-time 20 --resolve ${domain}:443:$address https://${domain}/healthcheck && echo || date +"at %T, $address"
    sleep 0.1
  done
done`;

function reader(context: TestContext, laptop: Container, servers: readonly Container[]): GuideRunner {
  let load = Promise.resolve('');
  let forward = Promise.resolve('');
  let category = 0;
  const acts: Readonly<Record<string, () => Promise<unknown>>> = {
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
    'a new version appears': () => laptop.run(laterPackage('skein_2_$(dpkg --print-architecture).deb', 'next')),
  };
  return {
    prepare: async (what) => void (await (acts[what] ?? assert.fail(`unknown step: ${what}`))()),
    async run({ command }) {
      if (command.startsWith('curl ')) return await eventually(command, () => laptop.run(command), patienceMs, 1000);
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
  skip: traefik.skip,
}, async (context) => {
  await using ethernet = new Ethernet();
  const { servers, laptop } = await rentServers(ethernet, 3);
  const internet = await Internet.boot(ethernet);
  for (const image of await writeTutorialImages(ethernet.folder, traefik.path, internet)) await internet.publish(image);
  for (const server of servers) await internet.connect(server);
  await internet.register(domain, servers, laptop);
  await laptop.run(`mv skein.deb skein_1_$(dpkg --print-architecture).deb
cat >compose.yaml <<'END'\n${fileOf(page, 'yaml')}END`);
  const [create = ''] = commandsOf('README.md#install-a-cluster', 4);
  assert.ok(fileOf(page, 'console').startsWith(`laptop$ ${create}\n`), "the tutorial begins with the README's command");
  await followGuide(context, 'start/servers.md', reader(context, laptop, servers));
});
