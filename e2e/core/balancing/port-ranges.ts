/** Media servers publish thousands of UDP ports. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { isLong } from '../../../packages/skein/src/base/testing.ts';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

const who = [process.execPath, join(import.meta.dirname, '../../support/who.ts')];
const count = isLong ? 10_000 : 200;
/** The last ports of the ranges from 10000 and from 20000. */
const [last, lastAlone] = [9_999 + count, 19_999 + count];
/** Other parts publish UDP ports, too. */
const ownChains = /(?<=chain )port-udp-(?:91\d\d|1\d{4})\S*/g;
const [node1, node2] = ['172.31.1.5', '172.31.1.6'];

export const portRanges = part('ranges of published UDP ports', async ({ cluster, context, alone }) => {
  const on = async (host: string, command: string): Promise<string> => (await cluster.mustAsync(host, command)).trim();
  const serve = async (name: string, ports: readonly number[]): Promise<void> => {
    const container = await eventually(
      `${name} runs`,
      async () => (await on('node2', `docker ps -q --filter name=^${name}`)) || undefined,
    );
    const inside = [
      'nsenter',
      '--net',
      `--target=${await on('node2', `docker inspect --format {{.State.Pid}} ${container}`)}`,
    ];
    for (const port of ports)
      await cluster.lab
        .host('node2')
        .start([...inside, ...who, 'serve', String(port), '0.0.0.0'], cluster.lab.host('outside').paths.log);
  };
  const ask = async (address: string, port: number) =>
    JSON.parse(await cluster.mustAsync('outside', [...who, 'ask', address, String(port)]));
  const answers = (address: string, port: number) =>
    eventually(`${address} answers at ${port}`, async () => (await ask(address, port)).udp === '172.31.1.1', 90_000);

  await context.test('lead to a standalone container', async () => {
    await on(
      'node2',
      `docker run --detach --name alone --publish 20000-${lastAlone}:10000-${last}/udp ubuntu sleep infinity`,
    );
    await serve('alone', [last]);
    await answers(node2, lastAlone);
    await on('node2', 'docker rm --force alone');
  });

  await context.test('lead to a service through the routing mesh, also after a restart of the daemon', async () => {
    const ports = `--publish 10000-${last}:10000-${last}/udp --publish 9100-9199:8000-8099/udp`;
    const create = 'docker service create --detach --no-resolve-image --stop-grace-period 0s --name media';
    await on('node1', `${create} --constraint node.hostname==node2 ${ports} ubuntu sleep infinity`);
    await serve('media', [last, 8_050]);
    await answers(node1, last);
    await answers(node1, 9_150);
    await alone();
    await cluster.lab.stopDaemon('node1', 'SIGKILL');
    await cluster.lab.startDaemon('node1');
    await answers(node1, last);
    await eventually('each range has one chain', async () => {
      const chains = (await on('node1', 'nft list table ip skein-ports')).match(ownChains);
      assert.deepEqual(chains?.sort(), [`port-udp-10000-${last}`, 'port-udp-9100-9199']);
      return true;
    });
    await on('node1', 'docker service rm media');
    await eventually(
      'the ports are closed',
      async () => (await on('node1', 'nft list ruleset')).match(ownChains) === null,
    );
  });
});
