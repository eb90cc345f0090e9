import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { EndpointSpec_ResolutionMode, NetworkSpecSchema, ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { PortConfig_Protocol, PortConfigSchema } from '../../base/swarmkit/gen/types_pb.js';
import { balancingOf, networkLabelProblems, readScopes, serviceLabelProblems } from './index.ts';

const ports = [
  { publishedPort: 8080, targetPort: 80 },
  { publishedPort: 53, targetPort: 53 },
  { publishedPort: 53, targetPort: 53, protocol: PortConfig_Protocol.UDP },
  { targetPort: 81 },
].map((port) => create(PortConfigSchema, port));
const problemsOf = (labels: Record<string, string>): string[] =>
  serviceLabelProblems(create(ServiceSpecSchema, { annotations: { labels }, endpoint: { ports } }));
const scopesOf = (labels: Record<string, string>): string[] =>
  readScopes(labels, ports).ports.map(({ scope }) =>
    scope ? [...scope.addresses, ...scope.nodes].join(' ') : 'public',
  );

test('labels limit the ports that they name, and the one with the protocol wins', () => {
  const labels = {
    'skein.publish.8080.address': '127.0.0.1, [::1],10.0.0.0/8',
    'skein.publish.53.address': '0.0.0.0',
    'skein.publish.53/udp.address': '::',
    'skein.publish.auto-81.nodes': 'node.labels.edge==true, node.role != manager',
  };
  assert.deepEqual(problemsOf(labels), []);
  assert.deepEqual(scopesOf(labels), [
    '127.0.0.1/32 ::1/128 10.0.0.0/8',
    '0.0.0.0/0',
    '::/0',
    'node.labels.edge==true node.role != manager',
  ]);
  assert.deepEqual(scopesOf({ 'skein.publish.53/tcp.address': '::1' }), ['public', '::1/128', 'public', 'public']);
});

test('labels that would have no effect are mistakes', () => {
  for (const key of ['skein.devices', 'skein.privileged'])
    assert.match(problemsOf({ [key]: 'true' }).join(), /no effect on a service: use --container-label/);
  const withDnsrr = (labels: Record<string, string>): string[] =>
    serviceLabelProblems(
      create(ServiceSpecSchema, { annotations: { labels }, endpoint: { mode: EndpointSpec_ResolutionMode.DNSRR } }),
    );
  assert.match(withDnsrr({ 'skein.balance.sticky': 'client' }).join(), /dnsrr has no load balancer: use mode vip/);
  assert.deepEqual(withDnsrr({ 'skein.balance.prefer': 'none' }), []);
});

test("mistakes in a service's labels are reported with the closest valid one", () => {
  const cases: [string, string, RegExp][] = [
    ['skein.publish.8080.adress', '127.0.0.1', /did you mean "skein.publish.8080.address"/],
    ['skein.pubish.8080.nodes', 'node.id==a', /did you mean "skein.publish.8080.nodes"/],
    ['skein.publish.address', '127.0.0.1', /unknown label .*skein.publish.PORT.address/],
    ['skein.publish.80.address', '127.0.0.1', /does not publish port "80" \(did you mean "skein.publish.8080.address"/],
    ['skein.publish.8080/udp.address', '127.0.0.1', /does not publish port "8080\/udp"/],
    ['skein.publish.8080.address', '', /"" is not an IP address/],
    ['skein.publish.8080.address', 'localhost', /did you mean "127.0.0.1"/],
    ['skein.publish.8080.address', '10.0.0.5/8', /did you mean "10.0.0.0\/8" or "10.0.0.5"/],
    ['skein.publish.8080.address', '10.0.0.0/33', /is not an IP address/],
    ['skein.publish.8080.address', 'fe80::1', /link-local/],
    ['skein.publish.8080.address', '::1,'.repeat(40), /more than 32 items/],
    ['skein.publish.8080.nodes', 'node.labels.edge=true', /did you mean "node.labels.edge==true"/],
    ['skein.publish.8080.nodes', 'node.label.edge==true', /did you mean "node.labels.edge"/],
    ['skein.balance.prefered', 'node', /did you mean "skein.balance.prefer"/],
    ['skein.balance.prefer', 'nodes', /did you mean "node"/],
    ['skein.balance.prefer', 'node.label.zone', /did you mean "node.labels.zone"/],
    ['skein.balance.prefer', 'zone', /such as "node.labels.zone"/],
    ['skein.balance.sticky', 'true', /"true" is not "client" or "none"/],
    ['skein.ingress.source', 'masquarade', /did you mean "masquerade"/],
    ['Skein.Ingress.Source', 'client', /did you mean "skein.ingress.source"/],
    ['skein.doctor.skip', 'services,trafic', /"trafic" is not .*did you mean "traffic"/],
    ['skein.doctor.skip', 'traffic, programs', /^$/],
    ['skein.broadcast', 'true', /is for networks/],
  ];
  for (const [key, value, expected] of cases) assert.match(problemsOf({ [key]: value }).join(), expected);
  const others = ['skein.failovr', 'skein.policy.from', 'skein.virtual-ip', 'publish'];
  assert.deepEqual(problemsOf(Object.fromEntries(others.map((key) => [key, 'x']))), []);
  const value = { labels: { 'skein.publish.8080.address': '127.0.0.1' } };
  const misplaced = create(ServiceSpecSchema, { task: { runtime: { case: 'container', value } } });
  assert.match(serviceLabelProblems(misplaced).join(), /deploy.labels/);
});

test("mistakes in a network's labels are reported with the closest valid one", () => {
  const problems = (labels: Record<string, string>, ingress = false): string =>
    networkLabelProblems(create(NetworkSpecSchema, { annotations: { labels }, ingress })).join();
  assert.equal(problems({ 'skein.broadcast': 'true', 'skein.policy.from': 'x' }), '');
  assert.match(problems({ 'skein.brodcast': 'true' }), /did you mean "skein.broadcast"/);
  assert.match(problems({ 'skein.broadcast': 'True' }), /did you mean "true"/);
  assert.match(problems({ 'skein.balance.prefer': 'node' }), /is for services/);
  assert.match(problems({ 'skein.broadcast': 'true' }, true), /ingress network/);
});

test('any value of a publish label is either reported, or limits its port', async () => {
  const piece = fc.constantFrom(
    '10.0.0.0',
    '::',
    '1',
    '/',
    '8',
    ',',
    ' ',
    '[',
    ']',
    '==',
    '!=',
    'node.id',
    'ffff:',
    '%',
    '\n',
  );
  const value = fc.oneof(
    fc.string(),
    fc.array(piece, { maxLength: 6 }).map((pieces) => pieces.join('')),
  );
  await fc.assert(
    fc.property(fc.constantFrom('address', 'nodes'), value, (kind, text) => {
      const labels = { [`skein.publish.8080.${kind}`]: text };
      assert.ok(problemsOf(labels).length > 0 || !['public', ''].includes(scopesOf(labels)[0] ?? ''));
    }),
    { numRuns: 2000 },
  );
});

test('the balance labels name a property of nodes', () => {
  assert.equal(balancingOf({ 'skein.balance.prefer': 'none', 'skein.balance.sticky': 'none' }), undefined);
  assert.deepEqual(balancingOf({ 'skein.balance.prefer': 'node' }), { prefer: 'node.id', isSticky: false });
  assert.deepEqual(balancingOf({ 'skein.balance.sticky': 'client' }), { prefer: '', isSticky: true });
});
