import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineClient } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { ProjectFolder } from '../testing.ts';
import { checkWithManager } from './check.ts';

const others = [
  { ID: 'id', Spec: { Name: 'proxy', EndpointSpec: { Ports: [{ TargetPort: 1, PublishedPort: 443 }] } } },
];

const failing = (status: number) => (): Promise<object> => Promise.reject(new EngineError(status, 'no'));

async function checked(text: string, post = failing(404)) {
  using folder = new ProjectFolder({ 'compose.yaml': text, empty: '' });
  const { stack, effect } = await folder.load([], { compose: true });
  const list = async (path: string) => (path === '/services' ? others : []);
  await checkWithManager({ list, post } as unknown as EngineClient, stack, { prune: false });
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

test('the client checks for a manager that cannot', async () => {
  const cases: [string, RegExp][] = [
    ['services: {a: {image: i, ports: ["443:443"]}}', /port '443' is already in use by service 'proxy'/],
    ['services: {a: {image: i, mem_limit: 1m}}', /service a: invalid memory value/],
    ['services: {a: {image: i, ports: ["80:80"]}, b: {image: i, ports: ["80:81"]}}', /service b: port '80' is already/],
    ['{services: {a: {image: i}}, networks: {default: {ipam: {config: [{subnet: x}]}}}}', /network default: Invalid/],
    ['{services: {a: {image: i, secrets: [s]}}, secrets: {s: {file: empty}}}', /secret s: secret data must be/],
  ];
  for (const [text, error] of cases) await assert.rejects(checked(text), error);
});

test("a manager's verdict counts, also where the client would decide otherwise", async () => {
  const small = 'services: {a: {image: i, mem_limit: 1m}}';
  await checked(small, async () => ({ Errors: [] }));
  await assert.rejects(
    checked('services: {a: {image: i}}', async () => ({ Errors: ['one', 'two'] })),
    /one\ntwo/,
  );
  await assert.rejects(checked(small, failing(503)), /daemon: no/);
  for (const status of [400, 403]) await assert.rejects(checked(small, failing(status)), /invalid memory value/);
});
