import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { FailingClient } from '../../model/client-facts.ts';
import type { Snapshot } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { withSymptoms } from '../causes.ts';
import { View } from '../view.ts';
import { checkClients } from './clients.ts';

const recorded = JSON.parse(readFileSync(new URL('../fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;

/** @param byHost the failing clients of each host. */
function findings(...byHost: FailingClient[][]): Finding[] {
  const hosts = recorded.hosts.map((host, index) => ({ ...host, failingClients: byHost[index] ?? [] }));
  return checkClients(new View({ ...recorded, hosts }));
}
const common = { port: 80, publisher: 'web', attempts: 3, arrival: { link: 'eth0', router: '192.0.2.1' } };
const office: FailingClient = {
  ...common,
  client: '172.18.0.200',
  fault: 'subnet',
  steps: [{ place: 'entrance', link: 'eth1', subnet: '172.18.0.0/16', network: 'docker_gwbridge' }],
};
const behindVpn: FailingClient = {
  ...common,
  client: '198.51.100.7',
  fault: 'other link',
  steps: [
    { place: 'entrance', link: 'eth1', gateway: '172.18.0.1' },
    { place: 'host', link: 'wg0', table: 51_820 },
  ],
};

test("clients in a bridge's subnet are one finding for all nodes, which explains the symptom of each service", () => {
  const found = findings([office], [{ ...office, publisher: 'cache' }]);
  assert.deepEqual(
    found.map(({ subject, about }) => [subject, about]),
    [
      [
        'clients of published ports overlap the subnet 172.18.0.0/16 of docker_gwbridge',
        { services: ['cache', 'web'], nodes: ['node1', 'node2'] },
      ],
    ],
  );
  const symptom: Finding = {
    check: 'traffic',
    severity: 'fail',
    subject: 'x',
    remedy: '',
    about: { services: ['web'] },
  };
  assert.equal(withSymptoms([...found, symptom])[1]?.symptomOf, found[0]?.subject);
});

test('replies on another link are only a possible cause, unless rp_filter drops the requests', () => {
  const [open] = findings([behindVpn]);
  assert.deepEqual([open?.because, open?.possible?.length], [undefined, 2]);
  assert.match(open?.remedy ?? '', /ip route replace 198.51.100.7 via 192.0.2.1 dev eth0 table 51820$/);
  const [filtered] = findings([{ ...behindVpn, isFiltered: true }]);
  assert.equal(
    filtered?.because,
    'requests come by eth0, but node1 routes replies over wg0, so rp_filter drops their requests',
  );
});

test('a host of an earlier release has no finding, and one that cannot read its handshakes says so', () => {
  assert.deepEqual(checkClients(new View(recorded)), []);
  const hosts = recorded.hosts.slice(0, 1).map((host) => ({ ...host, clientsError: 'EPROTONOSUPPORT' }));
  assert.deepEqual(
    checkClients(new View({ ...recorded, hosts })).map(({ kind }) => kind),
    ['clients-not-checked'],
  );
});
