import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { partOf } from '../../base/testing.ts';
import { HostServers } from './name-server/host-servers.ts';
import { NameTable } from './names.ts';
import { withOwnNames } from './own-names.ts';
import { recordOf } from './records.ts';
import { StartingNames } from './starting.ts';
import type { PublishedEndpoint } from './types.ts';

const networks = [{ id: 'n', name: 'net' }];
const task = (service: string, host: number, hasEarlyNames: boolean): PublishedEndpoint => ({
  id: `e${host}`,
  networkId: 'n',
  name: `app_${service}.${host}`,
  serviceName: `app_${service}`,
  serviceId: service,
  virtualIp: '10.0.0.100',
  endpointIp: `10.0.0.${host}`,
  ingressPorts: [],
  aliases: [service],
  taskAliases: [],
  hasEarlyNames,
});

function startingNames() {
  const server = new HostServers({ logger: silentLogger(), host: partOf({}) });
  return { server, starting: new StartingNames(server, silentLogger()) };
}

for (const isCompose of [false, true]) {
  test(`a task finds itself by its service's name (Compose: ${isCompose})`, () => {
    const [own, ready] = [task('db', 1, isCompose), new NameTable()];
    const found = () => withOwnNames(ready, [own]).addresses('db', networks);
    assert.deepEqual(found(), ['10.0.0.1']);
    ready.set('n', own.id, recordOf(own, false));
    assert.deepEqual(found(), [isCompose ? '10.0.0.1' : '10.0.0.100']);
    ready.set('n', 'e2', recordOf(task('db', 2, isCompose), false));
    assert.deepEqual(found(), ['10.0.0.100']);
  });

  test(`only starting tasks reach a starting service (Compose: ${isCompose})`, () => {
    const { server, starting } = startingNames();
    starting.announce('c1', [task('db', 1, isCompose)]);
    starting.announce('c2', [task('peer', 2, isCompose)]);
    const found = (asker: string, name: string) => server.namesFor(asker).addresses(name, networks);
    assert.deepEqual(found('c2', 'db'), isCompose ? ['10.0.0.1'] : undefined);
    assert.deepEqual(found('client', 'db'), isCompose ? ['10.0.0.100'] : undefined);
    assert.equal(found('client', 'tasks.db'), undefined);
    starting.announce('c1', []);
    assert.equal(found('client', 'db'), undefined);
  });
}

test('a health check keeps reaching a peer that still starts, and other clients never do', () => {
  const { server, starting } = startingNames();
  const found = (asker: string) => server.namesFor(asker).addresses('db', networks)?.join();
  starting.announce('db', [task('db', 1, true)]);
  starting.announce('checks', [task('checks', 2, true)]);
  starting.announce('other', [task('other', 3, true)]);
  assert.equal(found('checks'), '10.0.0.1');
  for (const healthy of ['checks', 'other']) starting.announce(healthy, []);
  assert.deepEqual([found('checks'), found('other')], ['10.0.0.1', '10.0.0.100']);

  starting.announce('db', [task('db', 4, true)]);
  assert.equal(found('checks'), '10.0.0.100', 'the next task of db');
  starting.setFailing('checks', true);
  assert.equal(found('checks'), '10.0.0.4');
  starting.setFailing('checks', false);
  assert.deepEqual([found('checks'), found('other')], ['10.0.0.4', '10.0.0.100']);
});
