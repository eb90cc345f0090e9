/**
 * `npm run bench:volumes [-- SCALE]`: moves PostgreSQL under pgbench, and compares the outage with that of a restart. It fails if
 * a committed transaction is lost. SCALE is pgbench's, with 15 MB for each unit.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chownSync, mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { postgresPrograms, writeStackImages } from '../e2e/faults/real-stack/images.ts';
import { Cluster, eventually } from '../e2e/support/cluster.ts';

const scale = Number(process.argv[2] ?? 134);
assert.ok(Number.isInteger(scale) && scale > 0, `invalid scale ${process.argv[2]}: use a whole number, such as 20`);
const [clients, runs] = [4, 3];
const hosts = ['node1', 'node2', 'node3'] as const;
const timeoutMs = 600_000;
/** pgbench runs this long before a restart or a move, and a while after it. */
const [beforeMs, afterMs] = [8_000, 2_000];

/** As in the official image, the server is the first process, and SIGINT makes it shut down cleanly. */
const server = `if [ ! -e /data/PG_VERSION ]; then
  initdb -D /data -U postgres --no-sync --no-locale -A trust
  echo 'host all all all trust' >>/data/pg_hba.conf
fi
exec postgres -D /data -h '*' -k ''`;
const nobody = 65_534;

using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-bench-'));
await using cluster = await Cluster.start('bench-volumes', hosts.length, { image: false, managers: 1 });
const run = (host: string, words: string | string[]): Promise<string> => cluster.mustAsync(host, words, { timeoutMs });
const dataOn = (host: string): string => join(cluster.lab.host(host).paths.data, 'volumes/data/_data');
const connection = ['-h', cluster.lab.hosts()[0]?.address ?? '', '-U', 'postgres'];
const pgbench = [
  'env',
  'PGCONNECT_TIMEOUT=2',
  'PGDATABASE=postgres',
  join(postgresPrograms(), 'pgbench'),
  ...connection,
];
const query = async (sql: string): Promise<string> =>
  (await run('outside', ['psql', ...connection, '-qAt', '-v', 'ON_ERROR_STOP=1', '-c', sql])).trim();

const { postgres } = await writeStackImages(directory.path);
await Promise.all(hosts.map((host) => run(host, `docker load -i ${postgres}`)));
await run('node2', 'docker volume create data');
chownSync(dataOn('node2'), nobody, nobody);
const create =
  'skein service create --no-resolve-image --user nobody --stop-signal SIGINT --update-monitor 1ms --name db';
await run('node1', [...`${create} -p 5432:5432 --mount src=data,dst=/data postgres:1 sh -ec`.split(' '), server]);
await eventually('PostgreSQL answers', () => query('select 1'), 60_000);
await run('outside', [...pgbench, '--initialize', `--scale=${scale}`]);
const tableBytes = Number(await query("select pg_database_size('postgres')"));

/** pgbench ends when it loses its server, so it is started again. It logs each transaction whose commit it has seen. */
async function underLoad(work: () => Promise<unknown>): Promise<{ seconds: number; commits: number[] }> {
  const logs = join(directory.path, `${performance.now()}`);
  mkdirSync(logs);
  const stop = join(logs, 'stop');
  const words = [...pgbench, '--no-vacuum', `--client=${clients}`, '--time=5', '--log', `--log-prefix=${logs}/log`];
  const load = run('outside', ['sh', '-c', `until [ -e ${stop} ]; do "$@" 2>&1 || sleep 0.05; done`, 'sh', ...words]);
  await sleep(beforeMs);
  const start = performance.now();
  await work();
  const seconds = (performance.now() - start) / 1000;
  await eventually('PostgreSQL answers', () => query('select 1'), 60_000);
  await sleep(afterMs);
  writeFileSync(stop, '');
  await load;
  const lines = readdirSync(logs).flatMap((name) => readFileSync(join(logs, name), 'utf8').split('\n'));
  const fields = lines.filter((line) => line !== '').map((line) => line.split(' ').map(Number));
  const commits = fields.map(([, , , , whole = 0, micros = 0]) => whole + micros / 1e6).sort((a, b) => a - b);
  assert.ok((commits.at(-1) ?? 0) > (performance.timeOrigin + start) / 1000 + seconds, 'pgbench has not come back');
  return { seconds, commits };
}

const longestPause = (times: readonly number[]): number =>
  times.reduce((most, time, index) => Math.max(most, time - (times[index - 1] ?? time)), 0);

/** Each transaction adds a row to the history, and its amount to three balances. */
async function checkCommits(work: () => Promise<unknown>): ReturnType<typeof underLoad> {
  const rows = async (): Promise<number> => Number(await query('select count(*) from pgbench_history'));
  const before = await rows();
  const result = await underLoad(work);
  const [added, seen] = [(await rows()) - before, result.commits.length];
  // Each client may have missed the answer to one commit.
  assert.ok(added >= seen && added <= seen + clients, `pgbench saw ${seen} commits, and the database has ${added}`);
  const columns = { history: 'delta', accounts: 'abalance', tellers: 'tbalance', branches: 'bbalance' };
  const sums = Object.entries(columns).map(([table, column]) => `select sum(${column}) from pgbench_${table}`);
  assert.match(await query(sums.join(' union ')), /^-?\d+$/, 'the balances differ');
  return result;
}

const daemons = hosts.map((host) => `/proc/${cluster.lab.host(host).daemon}`);
const megabytes = (daemon: string, field: string): number =>
  Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`${daemon}/status`, 'utf8'))?.[1]) / 1000;

const results = new Map<string, number[]>();
const note = (name: string, value: number): void => void results.set(name, [...(results.get(name) ?? []), value]);
for (let number = 0; number < runs; number++) {
  const [from, to] = number % 2 === 0 ? ['node2', 'node3'] : ['node3', 'node2'];
  const restart = await checkCommits(() => run('node1', 'skein service update --force db'));
  const resting = daemons.map((daemon) => megabytes(daemon, 'VmRSS'));
  for (const daemon of daemons) writeFileSync(`${daemon}/clear_refs`, '5');
  let output = '';
  const move = await checkCommits(async () => {
    output = await run('node1', `skein volume move data ${to}`);
  });
  console.log(output);
  const [first = 0] = move.commits;
  note('volume (GB)', Number.parseInt(execFileSync('du', ['-sb', dataOn(to)], { encoding: 'utf8' }), 10) / 1e9);
  note('transactions a second before the move', move.commits.filter((time) => time < first + 5).length / 5);
  note('skein volume move (s)', move.seconds);
  note('rounds before the last', Number([...output.matchAll(/round (\d+)/g)].at(-1)?.[1]));
  note('outage of the move (s)', longestPause(move.commits));
  note('outage of a restart (s)', longestPause(restart.commits));
  note('difference (s)', longestPause(move.commits) - longestPause(restart.commits));
  note(
    'most memory added to a daemon (MB)',
    Math.max(...daemons.map((each, index) => megabytes(each, 'VmHWM') - (resting[index] ?? 0))),
  );
  await run('node1', `skein volume rm --node ${from} data`);
}
for (const [name, values] of results)
  console.log(`${name.padEnd(40)}${values.map((value) => value.toFixed(2).padStart(9)).join('')}`);
console.log(`${(tableBytes / 1e9).toFixed(1)} GB of tables, no commit lost; load average ${loadavg()[1]?.toFixed(1)}`);
