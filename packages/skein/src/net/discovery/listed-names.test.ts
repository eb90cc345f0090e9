import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ListedServiceSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { partOf } from '../../base/testing.ts';
import { ListedNames, withListedNames } from './listed-names.ts';
import type { Fact, NameServer } from './name-server/types.ts';
import { NameTable } from './names.ts';

const networks = [
  { id: 'own', name: 'own' },
  { id: 'shared', name: 'shared' },
];
const service = (name: string, virtualIp: string, expectsTask = true) =>
  create(ListedServiceSchema, {
    id: name,
    name,
    expectsTask,
    networks: [{ id: 'own', virtualIps: [virtualIp], aliases: ['db'] }],
  });

function scene() {
  const facts = new Map<string, Fact | undefined>();
  const listed = new ListedNames(partOf<NameServer>({ tell: (change) => void facts.set(...change) }));
  const running = new NameTable();
  const lookUp = (name: string) => {
    const table = new NameTable();
    for (const fact of facts.values()) {
      if (fact?.kind !== 'listed') continue;
      table.set(fact.networkId, fact.id, fact.record);
      if (fact.isLost) table.lose(fact.networkId, fact.id);
    }
    return withListedNames(running, table).addresses(name, networks);
  };
  return { listed, running, lookUp };
}

test("a service without a task keeps its names, also against another stack's task on a later network", () => {
  const { listed, running, lookUp } = scene();
  const other = { name: 'x_db.1', serviceName: 'x_db', serviceId: 'x', aliases: ['db'], taskAliases: [] };
  running.set('shared', 'e', { ...other, virtualIp: '10.0.9.2', endpointIp: '10.0.9.3', serviceDisabled: false });
  listed.set([service('shop_db', '10.0.0.2')]);
  assert.deepEqual(['db', 'shop_db', 'db.own', 'db.shared', 'tasks.shop_db'].map(lookUp), [
    ['10.0.0.2'],
    ['10.0.0.2'],
    ['10.0.0.2'],
    ['10.0.9.2'],
    undefined,
  ]);
  listed.set([]);
  assert.deepEqual(['db', 'shop_db'].map(lookUp), [['10.0.9.2'], undefined]);
});

test('of two services with one alias, the one that expects a task has it', () => {
  const { listed, lookUp } = scene();
  listed.set([service('blue', '10.0.0.2', false), service('green', '10.0.0.3')]);
  assert.deepEqual(['db', 'blue'].map(lookUp), [['10.0.0.3'], ['10.0.0.2']]);
});
