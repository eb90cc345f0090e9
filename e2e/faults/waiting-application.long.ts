/** An ordinary Compose project: nginx exits if the application's name is unknown, and the application if its first query fails. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { killHost } from '../support/kill-host.ts';
import { until } from '../support/patience.ts';
import { cutPower } from '../support/power-cut.ts';
import {
  deploy,
  hostOf,
  loadImages,
  query,
  requestsDuring,
  type Service,
  type Starts,
  services,
  startsIn,
  success,
  untilServed,
} from './waiting-application/project.ts';

/** PostgreSQL accepts connections before and after it can serve them, and answers with an error of its own. */
const notServing = /FATAL: +the database system is (starting up|not yet accepting connections|shutting down)/;

function assertOnce(starts: Starts): void {
  const counts = services.map((name) => starts[name].length);
  assert.deepEqual(counts, [1, 1, 1], JSON.stringify(starts, null, 1));
}

/** Leaves out the starts of the application that reached PostgreSQL, and ended on its answer. */
const unlessRejected = (starts: Starts): Starts => ({
  ...starts,
  app: starts.app.filter((output) => !notServing.test(output)),
});

test('nginx, an application and PostgreSQL wait for each other', { timeout: 1_500_000 }, async (t) => {
  await using cluster = await Cluster.start('waiting-application', 3, { managers: 1, image: false });
  // The containers of former tasks are counted.
  await cluster.mustAsync('node1', 'docker swarm update --task-history-limit 100');
  await loadImages(cluster);
  const report = (starts: Starts): Starts => {
    const errors = starts.app.flatMap((output) => output.match(/psql: .*/) ?? []);
    t.diagnostic(
      [services.map((name) => `starts of ${name}: ${starts[name].length}`).join(', '), ...errors].join('; '),
    );
    return starts;
  };
  /** @param order in which the hosts of these services return. */
  const powerCut = async (...order: Service[]): Promise<Starts> => {
    const hosts = order.map((name) => hostOf[name]);
    const restart = async (): Promise<void> => {
      for (const host of hosts) await cutPower(cluster, host);
      for (const host of hosts) await cluster.lab.startDaemon(host);
    };
    return report(await startsIn(cluster, restart));
  };
  /** Gives PostgreSQL seconds of recovery. An idle one needs so little that a client may miss it. */
  const write = async (table: string): Promise<void> => {
    const { exitCode, stderr } = await query(cluster, `create table ${table} as select generate_series(1, 2000000)`);
    assert.equal(exitCode, 0, stderr);
  };

  await t.test('the first deployment starts each once', async () => {
    const first = () => deploy(cluster).catch((error: Error) => assert.match(error.message, notServing));
    assertOnce(unlessRejected(report(await startsIn(cluster, first))));
  });

  for (const [index, service] of services.entries()) {
    await t.test(`an update of ${service} refuses no connection, and fails no lookup`, async () => {
      const starts = await startsIn(cluster, async () => {
        const { results, longestMs } = await requestsDuring(cluster, async () => {
          await deploy(cluster, services.slice(0, index + 1));
          await untilServed(cluster);
        });
        t.diagnostic(`update of ${service}: ${JSON.stringify(results)}, the slowest in ${longestMs} ms`);
        const isExpected = (result: string) => result === success || (service === 'db' && notServing.test(result));
        assert.deepEqual(
          Object.keys(results).filter((result) => !isExpected(result)),
          [],
        );
      });
      for (const name of services) assert.equal(starts[name].length, name === service ? 1 : 0, name);
    });
  }

  await t.test('after a power cut with the manager last, no lookup or connection fails', async () => {
    assertOnce(unlessRejected(await powerCut('db', 'app', 'proxy')));
  });

  await t.test('after a power cut with the database last, no lookup or connection fails', async (context) => {
    await write('first');
    const starts = await powerCut('proxy', 'app', 'db');
    assertOnce(unlessRejected(starts));
    const todo = 'PostgreSQL listens during its recovery, and rejects the client that has waited';
    await context.test('the application starts once, too', { todo }, () => assertOnce(starts));
  });

  await t.test('with a health check of the database, each starts once after a power cut', async () => {
    await deploy(cluster, services, 'checked.yml');
    await untilServed(cluster);
    await write('second');
    assertOnce(await powerCut('proxy', 'app', 'db'));
  });

  await t.test('a client that waits for an answer gets an error when the host of PostgreSQL dies', async () => {
    const waiting = query(cluster, 'select pg_sleep(1000)');
    const sleepers = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
    await until('the query runs', async () => (await query(cluster, sleepers)).stdout === '1\n');
    const killedAt = Date.now();
    killHost(cluster, hostOf.db);
    cluster.skipFinalChecks();
    const { stderr } = await waiting;
    t.diagnostic(`${Date.now() - killedAt} ms after the host's death: ${stderr}`);
    assert.match(stderr, /connection to server was lost/);
  });
});
