import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { formatFromEntry, maxEntries, maxValueLength, parseEgress, parseFrom } from './entries.ts';
import { egressLabel, fromLabel, modeLabel, portProtocols, readLabels, stackLabel } from './index.ts';

const options = { numRuns: 300 };
const problemOf = (key: string, value: string, kind: 'service' | 'network' = 'service') =>
  readLabels(kind, 'db', { [key]: value }).problems[0]?.message ?? 'accepted';

test('names without an underscore belong to the stack, unless they begin with a slash', () => {
  const targets = (stack: string) => parseFrom('api, edge_proxy,\n /backup, work*, *, /*', stack).map((e) => e.target);
  assert.deepEqual(targets('shop'), ['shop_api', 'edge_proxy', 'backup', 'shop_work*', 'shop_*', '*']);
  assert.deepEqual(targets(''), ['api', 'edge_proxy', 'backup', 'work*', '*', '*']);
});

test('destinations of both families take ports', () => {
  const entries = parseEgress('10.20.0.0/16:443, 1.1.1.1:53/udp, FD00::/64:80-90, [fd00::1]:22, fd00::1:22, host');
  assert.deepEqual(
    entries.map(({ target, ports }) => [target, ...Object.values(ports ?? {})].join(' ')),
    [
      '10.20.0.0/16 tcp 443 443',
      '1.1.1.1/32 udp 53 53',
      'fd00::/64 tcp 80 90',
      'fd00::1/128 tcp 22 22',
      'fd00::1:22/128',
      'host',
    ],
  );
});

test('mistakes are reported with the closest valid label', () => {
  const cases: [string, string, RegExp][] = [
    ['skein.policy.form', 'api', /unknown label "skein.policy.form" \(did you mean "skein.policy.from"\?\)/],
    ['Skein.policy_egres', 'none', /did you mean "skein.policy.egress"/],
    ['skein.policy', 'api', /the policy labels are skein.policy.from, /],
    [modeLabel, 'audti', /did you mean "audit"/],
    [fromLabel, '', /write "none"/],
    [fromLabel, 'api,', /extra comma/],
    [fromLabel, 'none, api', /must stand alone/],
    [fromLabel, 'api: 80 web', /did you mean "api:80, web"/],
    [fromLabel, 'a*i', /"a\*i" is not NAME/],
    [fromLabel, '10.0.0.0/8', /is an address/],
    [fromLabel, 'api:http', /no valid port/],
    [fromLabel, 'api:0', /outside 1 to 65535/],
    [fromLabel, 'api:65536', /outside 1 to 65535/],
    [fromLabel, 'api:90-80', /did you mean "80-90"/],
    [fromLabel, 'api:53/UDP', /did you mean "udp"/],
    [fromLabel, 'a,'.repeat(maxEntries).concat('a'), /1001 items, and the limit is 1000/],
    [fromLabel, 'a'.repeat(maxValueLength + 1), /the limit is 65536/],
    [egressLabel, 'intenet:443', /did you mean "internet"/],
    [egressLabel, 'example.com:443', /DNS names are not supported/],
    [egressLabel, '10.0.0.5/8', /did you mean "10.0.0.0\/8"/],
    [egressLabel, '10.0.0.0/33', /is not a subnet/],
  ];
  for (const [key, value, expected] of cases) assert.match(problemOf(key, value), expected);
  assert.match(problemOf(egressLabel, 'none', 'network'), /is for services/);
  assert.equal(problemOf('skein.policymaker', 'x'), 'accepted');
});

test('audit without rules records both directions, and beside a rule only that one', () => {
  const rulesOf = (labels: Record<string, string>) => readLabels('service', 'db', labels).rules;
  const everything = { mode: 'audit', entries: [], implied: true };
  assert.deepEqual(rulesOf({ [modeLabel]: 'audit' }), { name: 'db', stack: '', from: everything, egress: everything });
  assert.equal(rulesOf({ [modeLabel]: 'audit', [fromLabel]: 'none' }).egress, undefined);
  assert.deepEqual(rulesOf({ [modeLabel]: 'enforce', [stackLabel]: 'shop' }), { name: 'db', stack: 'shop' });
});

test('a written item is read as the same name and ports', async () => {
  const name = fc.oneof(fc.stringMatching(/^(shop_)?[a-z][a-z0-9_.-]{0,6}$/), fc.constantFrom('none', 'shop_none'));
  const port = fc.integer({ min: 1, max: 65_535 });
  const range = fc
    .tuple(fc.constantFrom(...portProtocols), port, port)
    .map(([protocol, a, b]) => ({ protocol, first: Math.min(a, b), last: Math.max(a, b) }));
  await fc.assert(
    fc.property(name, fc.option(range, { nil: undefined }), fc.constantFrom('', 'shop'), (target, ports, stack) => {
      const [entry, ...others] = parseFrom(formatFromEntry(target, ports, stack), stack);
      assert.deepEqual([entry?.target, entry?.ports, others], [target, ports, []]);
    }),
    options,
  );
});

test('any text gives either a rule or one printable problem', async () => {
  const pieces = fc.constantFrom(
    ...'api none host 10.0.0.0 fd00 :: : / 8 443 - udp * , [ ] _ \n \u001b'.split(' '),
    ' ',
  );
  const value = fc.oneof(
    fc.string(),
    fc.array(pieces).map((all) => all.join('')),
  );
  await fc.assert(
    fc.property(fc.constantFrom(fromLabel, egressLabel), value, (key, text) => {
      const { rules, problems } = readLabels('service', 'db', { [key]: text });
      assert.equal(problems.length, (rules.from ?? rules.egress) === undefined ? 1 : 0);
      assert.doesNotMatch(problems[0]?.message ?? '', /\p{Cc}/u);
    }),
    options,
  );
});
