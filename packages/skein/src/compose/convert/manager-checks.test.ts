import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ProjectFolder } from '../testing.ts';
import { checkAsManager } from './manager-checks.ts';

const others = [
  { ID: 'id', Spec: { Name: 'proxy', EndpointSpec: { Ports: [{ TargetPort: 1, PublishedPort: 443 }] } } },
];

async function checked(text: string) {
  using folder = new ProjectFolder({ 'compose.yaml': text, empty: '' });
  const { stack, effect } = await folder.load([], { compose: true });
  checkAsManager(stack, { services: [], others, networks: new Set(), secrets: new Set(), configs: new Set() });
  return effect;
}

test('names that only Compose allows become valid, stay apart, and remain aliases', async () => {
  const keys = ['a.b', 'a-b', `${'x'.repeat(60)}1`, `${'x'.repeat(60)}2`];
  const services = keys.map((key) => `${key}: {image: i, networks: [meet.jitsi]}`);
  const effect = await checked(`{services: {${services}}, networks: {meet.jitsi: {}}}`);
  assert.equal(new Set(Object.values(effect.services).map(({ Name }) => Name)).size, keys.length);
  assert.equal(effect.services['a-b']?.Name, 'app_a-b');
  const Target = effect.networks['meet.jitsi']?.Name;
  for (const key of keys) assert.deepEqual(effect.services[key]?.TaskTemplate?.Networks, [{ Target, Aliases: [key] }]);
});

test('what a manager would refuse is refused without one', async () => {
  const cases: [string, RegExp][] = [
    ['services: {a: {image: i, ports: ["443:443"]}}', /port '443' is already in use by service 'proxy'/],
    ['services: {a: {image: i, mem_limit: 1m}}', /service a: invalid memory value/],
    ['services: {a: {image: i, ports: ["80:80"]}, b: {image: i, ports: ["80:81"]}}', /service b: port '80' is already/],
    ['{services: {a: {image: i}}, networks: {default: {ipam: {config: [{subnet: x}]}}}}', /network default: Invalid/],
    ['{services: {a: {image: i, secrets: [s]}}, secrets: {s: {file: empty}}}', /secret s: secret data must be/],
  ];
  for (const [text, error] of cases) await assert.rejects(checked(text), error);
});
