/** Media servers publish thousands of UDP ports. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../../support/cluster.ts';

const who = [process.execPath, join(import.meta.dirname, '../../support/who.ts')];
const [node1, node2] = ['172.31.1.5', '172.31.1.6'];

test('10,000 published UDP ports', { timeout: 420_000 }, async (context) => {
  await using cluster = await Cluster.start('port-ranges', 2, { managers: 1 });
  const on = (host: string, command: string): string => cluster.must(host, command).trim();
  const serve = async (name: string, ports: readonly number[]): Promise<void> => {
    const container = await eventually(
      `${name} runs`,
      () => on('node2', `docker ps -q --filter name=^${name}`) || undefined,
    );
    const inside = [
      'nsenter',
      '--net',
      `--target=${on('node2', `docker inspect --format {{.State.Pid}} ${container}`)}`,
    ];
    for (const port of ports)
      await cluster.lab
        .host('node2')
        .start([...inside, ...who, 'serve', String(port), '0.0.0.0'], cluster.lab.host('outside').paths.log);
  };
  const ask = (address: string, port: number) =>
    JSON.parse(cluster.must('outside', [...who, 'ask', address, String(port)]));
  const answers = (address: string, port: number) =>
    eventually(`${address} answers at ${port}`, () => ask(address, port).udp === '172.31.1.1', 90_000);

  await context.test('lead to a service through the routing mesh, also after a restart of the daemon', async () => {
    const started = Date.now();
    const ports = '--publish 10000-19999:10000-19999/udp --publish 9000-9099:8000-8099/udp';
    const create = 'docker service create --detach --no-resolve-image --stop-grace-period 1s --name media';
    on('node1', `${create} --constraint node.hostname==node2 ${ports} ubuntu sleep infinity`);
    await serve('media', [19_999, 8_050]);
    await answers(node1, 19_999);
    context.diagnostic(`the last port answered after ${Date.now() - started} ms`);
    await answers(node1, 9_050);
    await cluster.lab.stopDaemon('node1', 'SIGKILL');
    await cluster.lab.startDaemon('node1');
    await answers(node1, 19_999);
    const chains = on('node1', 'nft list table ip skein-ports').match(/(?<=chain )port-\S+/g);
    assert.deepEqual(chains?.sort(), ['port-udp-10000-19999', 'port-udp-9000-9099']);
    on('node1', 'docker service rm media');
    await eventually('the ports are closed', () => !on('node1', 'nft list tables').includes('skein-ports'), 120_000);
  });

  await context.test('lead to a standalone container', async () => {
    const started = Date.now();
    on('node2', 'docker run --detach --name alone --publish 20000-29999:10000-19999/udp ubuntu sleep infinity');
    context.diagnostic(`the container ran after ${Date.now() - started} ms`);
    await serve('alone', [19_999]);
    await answers(node2, 29_999);
    on('node2', 'docker rm --force alone');
  });
});
