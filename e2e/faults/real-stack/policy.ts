/** The steps that take the real stack from an audit to enforced policy. */
import assert from 'node:assert/strict';
import type { PolicyStatus } from '../../../packages/skein/src/base/policy/index.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';

const services = ['application', 'cache', 'database', 'proxy'];

export const auditFile = `services:\n${services.map((name) => `  ${name}: { deploy: { labels: { skein.policy.mode: audit } } }\n`).join('')}`;

/** Only the connection of `openIdleConnection` leads from the cache to the database. */
const clients: Readonly<Record<string, string>> = {
  application: 'proxy:8000',
  cache: 'application:6379',
  database: 'application:5432, cache:5432',
  proxy: 'none',
};
const expectedFile = `services:\n${services
  .map(
    (name) => `  ${name}:
    deploy:
      labels:
        skein.policy.from: "${clients[name]}"
        skein.policy.egress: "none"
        skein.policy.mode: "enforce"
`,
  )
  .join('')}`;

export const containerOf = (cluster: Cluster, host: string, service: string): string =>
  cluster.must(host, `docker ps --quiet --latest --filter status=running --filter name=shop_${service}`).trim();

/** Opens a connection that sends nothing afterwards, as one in a pool may. */
export async function openIdleConnection(cluster: Cluster): Promise<void> {
  const psql = 'PGPASSWORD=of-this-test psql -h database -U shop -d postgres';
  const script = `(echo 'select 1;'; sleep 3600) | ${psql} >/tmp/idle`;
  const cache = containerOf(cluster, 'node2', 'cache');
  cluster.must('node2', ['docker', 'exec', '--detach', cache, 'sh', '-c', script]);
  const isOpen = () => cluster.must('node2', ['docker', 'exec', cache, 'cat', '/tmp/idle']).includes('(1 row)');
  await until('the cache has connected to the database', isOpen);
}

export async function untilInForce(cluster: Cluster): Promise<void> {
  let text = '';
  const isInForce = () => {
    text = cluster.must('node1', 'skein policy status --format json');
    const { version, nodes } = JSON.parse(text) as PolicyStatus;
    return version !== '' && nodes.every(({ state }) => state === 'current');
  };
  await until(() => `all nodes enforce the rules: ${text}`, isInForce);
}

/** @returns the output of `skein policy suggest`, once it has all connections of the stack. */
export function untilSuggested(cluster: Cluster): Promise<string> {
  return until('the audit has seen every connection', () => {
    const file = cluster.must('node3', 'skein policy suggest shop');
    assert.equal(file.replace(/^# Observed for .* on node1, node2, node3\.\n/, ''), expectedFile);
    return file;
  });
}

/** The database has never connected to the cache, so it may not now. */
export async function assertDenialExplained(cluster: Cluster): Promise<void> {
  // This check reports the denied attempts for a minute.
  cluster.skipFinalChecks('traffic');
  const check = cluster.run('node1', 'skein policy check shop_database shop_cache:6379');
  const remedy = "skein service update --label-add 'skein.policy.from=application:6379, database:6379' shop_cache";
  assert.deepEqual([check.exitCode, check.stdout.split('\n')[1]], [1, `  To allow it: ${remedy}`]);
  const ping = [
    'docker',
    'exec',
    containerOf(cluster, 'node1', 'database'),
    'timeout',
    '2',
    'redis-cli',
    '-h',
    'cache',
    'ping',
  ];
  const row =
    /^shop_database +shop_cache:6379 +denied +\d+ +add "database:6379" to skein.policy.from of service shop_cache$/m;
  let answers = '';
  const isListed = () => {
    answers += cluster.run('node1', ping).stdout;
    return row.test(cluster.must('node1', 'skein flows'));
  };
  await until('skein flows lists the denial', isListed);
  assert.equal(answers, '');
}
