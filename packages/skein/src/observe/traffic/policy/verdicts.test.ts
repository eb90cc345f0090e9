import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/index.ts';
import { type CountedAttempt, compileRules, fromLabel } from '../../../base/policy/index.ts';
import { partOf } from '../../../base/testing.ts';
import type { NodeQueries } from '../../../swarm/rpc/types.ts';
import { Verdicts } from './verdicts.ts';

const member = (name: string) => ({ name, stack: '', standalone: false });
const denied = (client: string, port: number): CountedAttempt => ({
  ...{ networkId: 'n', client: member(client), server: member('db') },
  ...{ protocol: 'tcp', port, verdict: 'deny', count: 2 },
});

function setUp() {
  const state = { from: 'api', counted: [] as CountedAttempt[] };
  const networks = [{ id: 'n', name: 'back', labels: {} }];
  const services = () => [{ name: 'db', labels: { [fromLabel]: state.from }, networkIds: ['n'] }];
  const verdicts = new Verdicts({
    rules: () => compileRules({ networks, services: services(), nodeAddresses: [] }),
    problems: () => [],
    take: () => state.counted.splice(0),
    queries: partOf<NodeQueries>({ answer: () => {} }),
    auditFile: '/nonexistent/audit.json',
    hostname: 'node1',
    logger: silentLogger(),
  });
  const recent = () => verdicts.window(Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY);
  return { state, verdicts, recent, [Symbol.dispose]: () => verdicts[Symbol.dispose]() };
}

test('a denial names its remedy until the label has changed, and stays in the totals', () => {
  using lab = setUp();
  lab.state.counted.push(denied('web', 5432), denied('web', 5432), denied('', 5432));
  assert.deepEqual(
    lab.recent().map(({ client, count, command }) => [client, count, command]),
    [
      ['web', 4, "skein service update --label-add 'skein.policy.from=api, web:5432' db"],
      ['unknown', 2, undefined],
    ],
  );
  lab.state.from = 'api, web:5432';
  assert.deepEqual(
    lab.recent().map(({ client }) => client),
    ['unknown'],
  );
  assert.equal(lab.verdicts.totals()[0]?.count, 4);
});

test('a port scan makes a bounded number of rows, and the totals lose no attempt', () => {
  using lab = setUp();
  lab.state.counted = Array.from({ length: 3000 }, (_, at) => denied('web', at + 1));
  const totals = lab.verdicts.totals();
  assert.deepEqual(
    [lab.recent().length, totals.length, totals.reduce((sum, { count }) => sum + count, 0)],
    [200, 1001, 6000],
  );
});
