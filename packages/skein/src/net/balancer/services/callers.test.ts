import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceTable } from './service-table.ts';

const virtualIp = '10.0.0.2';

function put(table: ServiceTable, name: string, address: string, showsVirtualIp = true): void {
  const rest = { serviceName: 'proxy', ports: [], isDisabled: false, returnsToEntrance: false };
  table.set('net', name, { ...rest, name, address, virtualIp, showsVirtualIp }, 0);
}

const shown = (table: ServiceTable): string[] => [...table.callers('net')].map((entry) => entry.join(' as '));

test('both tasks of an update are seen under the virtual IP, but two replicas are not', () => {
  const table = new ServiceTable();
  put(table, 'proxy.1.old', '10.0.0.11');
  put(table, 'proxy.1.new', '10.0.0.12');
  assert.deepEqual(shown(table), ['10.0.0.11 as 10.0.0.2', '10.0.0.12 as 10.0.0.2']);
  table.delete('net', 'proxy.1.old', '10.0.0.11', 0);
  put(table, 'proxy.2.other', '10.0.0.13');
  assert.deepEqual(shown(table), []);
  table.delete('net', 'proxy.2.other', '10.0.0.13', 0);
  assert.deepEqual(shown(table), ['10.0.0.12 as 10.0.0.2']);
});

test('a task without the label keeps its address', () => {
  const table = new ServiceTable();
  put(table, 'proxy.1.old', '10.0.0.11', false);
  assert.deepEqual(shown(table), []);
});

test("an earlier daemon's callers stay until their records arrive", () => {
  const table = new ServiceTable();
  const adoption = { until: 1_000, now: 0, returning: new Map(), callers: new Map([['10.0.0.11', virtualIp]]) };
  table.adopt('net', virtualIp, ['10.0.0.11'], adoption);
  table.adopt('net', '10.0.0.3', ['10.0.0.21'], adoption);
  assert.deepEqual(shown(table), ['10.0.0.11 as 10.0.0.2']);
  put(table, 'proxy.1.other', '10.0.0.11', false);
  assert.deepEqual(shown(table), []);
});
