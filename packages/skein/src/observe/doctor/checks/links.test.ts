import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Snapshot } from '../../model/facts.ts';
import type { LinkFacts } from '../../model/link-facts.ts';
import { View } from '../view.ts';
import { checkLinks } from './links.ts';

const recorded = JSON.parse(readFileSync(new URL('../fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const [host = assert.fail()] = recorded.hosts;
const container = { ...(host.containers[0] ?? assert.fail()), name: 'web.1.x', service: 'web' };

function findings(links: Partial<LinkFacts>, filtersPackets = false) {
  const containers = [{ ...container, filtersPackets }];
  return checkLinks(
    new View({ ...recorded, hosts: [{ ...host, containers, links: { repairs: [], faults: [], ...links } }] }),
  );
}
const said = (...facts: Parameters<typeof findings>) =>
  findings(...facts).map(({ severity, subject }) => `${severity} ${subject}`);
const port = (secondsAgo: number, link = 'veth1') => ({
  link,
  place: '',
  bridge: 'docker_gwbridge',
  containerId: container.id,
  damage: ['was not on its bridge docker_gwbridge'],
  time: host.time - 1000 * secondsAgo,
});
const bridge = { link: 'docker_gwbridge', place: '', damage: ['was deleted'], time: host.time };

test('a single repair is a note for an hour, with the link and its bridge', () => {
  assert.deepEqual(said({ repairs: [port(3500)] }), [
    'note node1: skeind restored the link veth1 of web.1, which was not on its bridge docker_gwbridge',
  ]);
  assert.deepEqual(said({ repairs: [port(3700)] }), []);
  assert.deepEqual(checkLinks(new View(recorded)), []);
});

test('a deleted bridge with all its ports is one change', () => {
  assert.deepEqual(said({ repairs: [bridge, ...['a', 'b', 'c', 'd'].map((name) => port(0, name))] }), [
    'note node1: skeind restored the link docker_gwbridge, which was deleted, and 4 other links',
  ]);
});

test('repeated repairs are a warning while they go on, without a claim about the program', () => {
  const [found] = findings({ repairs: [40, 30, 20, 10].map((ago) => port(ago)) });
  assert.deepEqual([found?.severity, found?.because], ['warn', undefined]);
  assert.match(JSON.stringify(found?.possible), /nmcli device status.*unmanaged-devices.*networkctl.*Unmanaged=yes/);
  assert.equal(findings({ repairs: [540, 530, 520, 510].map((ago) => port(ago)) })[0]?.severity, 'note');
});

test("network managers are no possible cause in Skein's own namespaces", () => {
  const [found] = findings({ repairs: [4, 3, 2, 1].map((ago) => ({ ...port(ago), place: 'network back' })) });
  assert.deepEqual(
    found?.possible?.map(({ cause }) => cause),
    ['a script or an administrator changes links'],
  );
});

test('a deleted port is a failure, unless its container may administer its network', () => {
  const faults = [{ ...port(0), damage: ['was deleted'], error: 'gone', isDeleted: true }];
  assert.deepEqual(said({ faults }), ['fail node1: the link veth1 of web.1 on docker_gwbridge was deleted']);
  assert.deepEqual(said({ faults }, true), []);
});

test('a bridge that cannot be restored stands for its ports', () => {
  const faults = [bridge, port(0)].map((each) => ({ ...each, error: 'taken', isDeleted: false }));
  assert.deepEqual(said({ faults }), ['fail node1: skeind cannot restore the link docker_gwbridge']);
});
