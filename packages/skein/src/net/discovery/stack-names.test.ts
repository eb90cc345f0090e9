import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type NamedEndpoint, NameTable } from './names.ts';
import { StackNames } from './stack-names.ts';

/** In Docker's order, which has the shared one first. */
const networks = [
  { id: 'proxy', name: 'proxy' },
  { id: 'shop', name: 'shop_default' },
];

const task = (service: string, host: number, changes: Partial<NamedEndpoint> = {}): NamedEndpoint => ({
  ...{ name: `${service}.${host}`, serviceName: service, serviceId: service, stack: service.replace(/_[^_]*$/, '') },
  ...{ virtualIp: '', endpointIp: `10.0.0.${host}`, serviceDisabled: false },
  ...{ aliases: [service.replace(/.*_/, '')], taskAliases: [] },
  ...changes,
});

function scene(stack = 'shop') {
  const [table, own] = [new NameTable(), new StackNames(stack)];
  const add = (networkId: string, record: NamedEndpoint): void => {
    table.set(networkId, record.name, record);
    own.notice(networkId, record);
  };
  return { table, add, find: (name: string) => own.within(table).addresses(name, networks)?.join() };
}

for (const [origin, changes] of [
  ['Skein', {}],
  ['dockerd', { stack: undefined }],
] as const)
  for (const home of ['shop', 'proxy'])
    test(`a name means the own stack's service on the network ${home}, with records of ${origin}`, () => {
      const { add, find } = scene();
      add('proxy', task('blog_db', 1, changes));
      add('proxy', task('shop_eu_db', 2, changes));
      add('proxy', task('blog_search', 3, changes));
      add(home, task('shop_db', 4, { aliases: ['db', 'Postgres'], ...changes }));
      add('proxy', task('blog_old', 5, { aliases: ['old', 'postgres'], ...changes }));
      for (const name of ['db', 'DB.', 'tasks.db', 'postgres', 'shop_db']) assert.equal(find(name), '10.0.0.4', name);
      assert.deepEqual(['blog_db', 'search'].map(find), ['10.0.0.1', '10.0.0.3']);
      assert.equal(find('db.proxy'), home === 'proxy' ? '10.0.0.4' : '10.0.0.1,10.0.0.2');
    });

test("a name that the stack has had never leads to another stack's service", () => {
  const { table, add, find } = scene();
  add('proxy', task('blog_db', 1));
  assert.equal(find('db'), '10.0.0.1');
  add('shop', task('shop_db', 2));
  table.delete('shop', 'shop_db.2');
  assert.deepEqual(['db', 'tasks.db', 'blog_db'].map(find), [undefined, undefined, '10.0.0.1']);
});

test('a service of the stack has its name before it has an address', () => {
  const { add, find } = scene();
  add('proxy', task('blog_db', 1));
  add('shop', task('shop_db', 2, { endpointIp: '' }));
  assert.equal(find('db'), undefined);
});

test('a name stops leading to a lost task once another stack has its address', () => {
  const { table, add, find } = scene();
  add('proxy', task('shop_db', 1));
  table.lose('proxy', 'shop_db.1');
  assert.equal(find('db'), '10.0.0.1');
  add('proxy', task('blog_db', 1));
  assert.equal(find('db'), undefined);
});

test('the own stack finds a service by its short name where a grant has taken that away', () => {
  const [own, other] = [scene(), scene('blog')];
  for (const { add } of [own, other]) add('proxy', task('shop_db', 1, { aliases: [] }));
  assert.deepEqual([own.find('db'), own.find('tasks.db'), other.find('db')], ['10.0.0.1', '10.0.0.1', undefined]);
});

test('the containers of a Compose project find their own, and a container without one finds all', () => {
  const container = (stack: string, host: number) =>
    task('', host, { name: `${stack}-db-1`, serviceId: '', stack, aliases: ['db'] });
  const found = ['shop', ''].map((stack) => {
    const { add, find } = scene(stack);
    add('proxy', container('blog', 1));
    add('proxy', container('shop', 2));
    return find('db');
  });
  assert.deepEqual(found, ['10.0.0.2', '10.0.0.1,10.0.0.2']);
});
