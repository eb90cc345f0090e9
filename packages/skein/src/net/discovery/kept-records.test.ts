import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { formatAddress, NetworkDB } from '@skein/gossip';
import { eventually } from '../../base/testing.ts';
import { type EndpointRecord, EndpointRecordSchema } from './gen/agent_pb.js';
import { lastResort, newKeeperName, publishKept } from './kept-records.ts';
import { NameTable } from './names.ts';
import { decodeRecord, encodeRecord, endpointTable } from './records.ts';

type Fields = MessageInitShape<typeof EndpointRecordSchema> & { $typeName?: undefined };
const record = (fields: Fields) => create(EndpointRecordSchema, fields);
const web = { serviceName: 'web', serviceId: 's', virtualIp: '10.0.0.2', aliases: ['www'] };
const kept = record({ ...web, name: 'web.1.a', endpointIp: '10.0.0.3', taskAliases: ['member-1'] });
const published = (own: EndpointRecord, others: EndpointRecord[]) => [
  ...lastResort([{ endpointId: 'e', record: own }], others).values(),
];

/** @returns what another host resolves. */
function resolved(own: EndpointRecord, others: EndpointRecord[], name: string) {
  const table = new NameTable();
  for (const [index, each] of [...published(own, others), ...others].entries()) table.set('n', String(index), each);
  return table.addresses(name, [{ id: 'n', name: 'net' }]);
}

test('a task keeps its service while no other host serves it', () => {
  const draining = record({ ...web, name: 'web.2.b', endpointIp: '10.0.0.4', serviceDisabled: true });
  const other = record({
    name: 'db.1.c',
    serviceName: 'db',
    serviceId: 't',
    virtualIp: '<nil>',
    endpointIp: '10.0.0.5',
  });
  assert.deepEqual(published(kept, [draining, other]), [kept]);
});

test('a replaced task leaves its service, and keeps the names that nobody else has', () => {
  const others = [record({ ...web, name: 'web.1.b', endpointIp: '10.0.0.4' })];
  assert.deepEqual(resolved(kept, others, 'tasks.web'), ['10.0.0.4']);
  assert.deepEqual(resolved(kept, others, 'member-1'), ['10.0.0.3']);
  const namesake = [record({ ...web, name: 'web.1.b', endpointIp: '10.0.0.4', taskAliases: ['Member-1'] })];
  assert.deepEqual(resolved(kept, namesake, 'member-1'), ['10.0.0.4']);
});

test("a removed service's task yields its virtual IP and its published port to a new service", () => {
  const ports = { ingressPorts: [{ publishedPort: 80 }] };
  const next = { name: 'shop.1.b', serviceName: 'shop', serviceId: 't', endpointIp: '10.0.0.4' };
  for (const claim of [{ virtualIp: web.virtualIp }, ports]) {
    const [own] = published(record({ ...web, ...ports, name: kept.name, endpointIp: kept.endpointIp }), [
      record({ ...next, ...claim }),
    ]);
    assert.equal(own?.serviceDisabled, true, JSON.stringify(claim));
  }
});

test('a standalone container yields its name and its aliases', () => {
  const own = record({ name: 'box', endpointIp: '10.0.0.3', taskAliases: ['cache'] });
  const other = (fields: Fields) => [record({ name: 'other', endpointIp: '10.0.0.4', ...fields })];
  assert.deepEqual(resolved(own, other({ name: 'box' }), 'box'), ['10.0.0.4']);
  assert.deepEqual(resolved(own, other({ taskAliases: ['cache'] }), 'cache'), ['10.0.0.4']);
  assert.deepEqual(resolved(own, other({ taskAliases: ['cache'] }), 'box'), ['10.0.0.3']);
});

test('the keeper yields to a replacement, but not to late news of its own dead daemon', async () => {
  await using keeper = new NetworkDB({ nodeName: newKeeperName(), bindAddress: '127.0.0.1', port: 0 });
  await using dead = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await using other = new NetworkDB({ bindAddress: '127.0.0.2', port: 0 });
  const publish = () => {
    publishKept(keeper, 'n', [{ endpointId: 'e', record: kept }], true);
    const value = keeper.getEntry(endpointTable, 'n', 'e');
    return value && decodeRecord(value);
  };
  const tell = async (sender: NetworkDB, news: EndpointRecord) => {
    await sender.start();
    await sender.bootstrap([formatAddress(keeper.address)]);
    await sender.joinNetwork('n');
    sender.createEntry(endpointTable, 'n', news.name, encodeRecord(news));
    await eventually('the keeper has the record', () => keeper.getEntry(endpointTable, 'n', news.name) !== undefined);
  };
  await keeper.start();
  await keeper.joinNetwork('n');
  assert.deepEqual(publish(), kept);
  await tell(dead, kept);
  assert.deepEqual(publish(), kept);
  await tell(other, record({ ...web, name: 'web.1.b', endpointIp: '10.0.0.4' }));
  assert.equal(publish()?.serviceDisabled, true);
});
