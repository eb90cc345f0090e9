import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../../base/index.ts';
import { type Attempt, compileRules, modeLabel } from '../../../base/policy/index.ts';
import { AuditRecord } from './audit-record.ts';

const dayMs = 86_400_000;
const start = Date.UTC(2026, 0, 1);
const services = [{ name: 'db', labels: { [modeLabel]: 'audit' }, networkIds: [] }];
const rules = compileRules({ networks: [], services, nodeAddresses: [] });
const member = (name: string) => ({ name, stack: '', standalone: false });
const toDb = (client: string, port: number): Attempt => ({
  networkId: 'n',
  client: member(client),
  server: member('db'),
  protocol: 'tcp',
  port,
});

function setUp() {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-audit-'));
  const file = join(directory.path, 'audit.json');
  return { file, open: () => new AuditRecord(file, silentLogger()), [Symbol.dispose]: () => directory.remove() };
}

test('the record outlasts a killed daemon, and keeps a connection for eight days', () => {
  using files = setUp();
  const first = files.open();
  first.add(rules, [toDb('api', 5432), toDb('once', 5432)], start);
  first.add(rules, [], start + 6_000);
  const next = files.open();
  next.add(rules, [toDb('api', 5432)], start + 7 * dayMs);
  assert.deepEqual(next.about(['db'], start + 7 * dayMs), {
    since: { db: start },
    fullAt: 0,
    attempts: [toDb('api', 5432), toDb('once', 5432)],
  });
  next.add(rules, [], start + 9 * dayMs);
  assert.deepEqual(next.about(['db'], start + 9 * dayMs), {
    since: { db: start + dayMs },
    fullAt: 0,
    attempts: [toDb('api', 5432)],
  });
  assert.deepEqual(next.about(['other'], start).attempts, []);
});

test('a port scan leaves room for other clients, and the record says that it was full', () => {
  using files = setUp();
  const record = files.open();
  record.add(
    rules,
    Array.from({ length: 20_000 }, (_, at) => toDb('scanner', at + 1)),
    start,
  );
  record.add(rules, [toDb('api', 5432)], start + 1);
  const { attempts, fullAt } = record.about(['db'], start + 1);
  assert.deepEqual([attempts.length, attempts.at(-1), fullAt], [1001, toDb('api', 5432), start]);
});

test('public addresses share one entry, and a damaged file begins a new period', () => {
  using files = setUp();
  writeFileSync(files.file, '{');
  const record = files.open();
  const addresses = ['198.51.100.1', '198.51.100.2', '10.0.0.1', '10.0.0.2'];
  record.add(
    rules,
    addresses.map((address) => ({ service: 'db', address, isHost: false, protocol: 'tcp', port: 443 })),
    start,
  );
  const { attempts, since } = record.about(['db'], start);
  assert.deepEqual([attempts.length, since], [3, { db: start }]);
});

test('after a clock that was ahead, the record does not claim the period that it forgot', () => {
  using files = setUp();
  const record = files.open();
  record.add(rules, [], start);
  record.add(rules, [toDb('weekly', 5432)], start + 3 * dayMs);
  record.add(rules, [], start + 200 * dayMs);
  assert.deepEqual(record.about(['db'], start + 4 * dayMs).since, { db: start + 3 * dayMs });
});
