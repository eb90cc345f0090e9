/** Clients get the same answers from Skein as from a current dockerd, which runs beside it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { Cluster } from '../support/cluster.ts';
import { dockerdSocket, startDockerd } from '../support/dockerd.ts';
import { Engine, isolated, type Seen } from './clients/engine.ts';
import { eventStreams } from './clients/events.ts';
import { checkDataRootBind, files } from './clients/files.ts';
import { answersToHttp } from './clients/http.ts';
import { checkSlowReaders, prefixes, states, streams } from './clients/processes.ts';
import { answersToRequests, isSameOutcome } from './clients/requests.ts';
import { checkVersions } from './clients/versions.ts';

test('clients get the same answers as from dockerd', { timeout: 900_000 }, async (context) => {
  await using cluster = await Cluster.start('clients', 2, { daemons: false });
  await Promise.all([cluster.lab.startDaemon('node1'), startDockerd(cluster, 'node2', { current: true })]);
  await cluster.importUbuntu(['node1', 'node2'], (host) => [
    'docker',
    ...(host === 'node2' ? ['-H', dockerdSocket] : []),
  ]);
  const engines = [new Engine(cluster, 'node1', 'skeind'), new Engine(cluster, 'node2', 'dockerd')] as const;
  const compare = (
    name: string,
    observe: (engine: Engine) => Promise<Seen>,
    isSame = (_key: string, a: unknown, b: unknown) => isDeepStrictEqual(a, b),
  ) =>
    context.test(name, async () => {
      const both = [observe(engines[0]), observe(engines[1])] as const;
      await Promise.allSettled(both);
      const [actual, expected] = await Promise.all(both);
      const differences = Object.keys(expected)
        .filter((key) => !isSame(key, actual[key], expected[key]))
        .map((key) => `${key}\n  Skein:   ${JSON.stringify(actual[key])}\n  dockerd: ${JSON.stringify(expected[key])}`);
      assert.ok(differences.length === 0, differences.join('\n'));
    });
  await compare('ID prefixes of one character', prefixes);
  await compare('event streams', eventStreams);
  await compare('states', states);
  for (const engine of engines) {
    const HostConfig = { NetworkMode: 'none', RestartPolicy: { Name: 'always' } };
    await engine.run('restarting', { ...isolated, Cmd: ['false'], HostConfig });
  }
  await compare('streams', streams);
  await context.test('slow readers lose no output', () => checkSlowReaders(engines[0]));
  await compare('files', files);
  await compare('HTTP', answersToHttp);
  await context.test('API 1.52 has other fields than 1.51', () => checkVersions(engines[0]));
  await context.test('a bind of the data root follows the host', () => checkDataRootBind(engines[0]));
  for (const engine of engines)
    await engine.must('POST /swarm/init', { ListenAddr: '0.0.0.0:2377', AdvertiseAddr: 'eth0' });
  await compare('invalid requests', answersToRequests, isSameOutcome);
});
