import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { compileRules, fromLabel, type Labels, modeLabel } from '../../base/policy/index.ts';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TemporaryError } from '../../swarm/agent/types.ts';
import { NodePolicy } from './policy.ts';

const labels = { [fromLabel]: 'api' };
const source = {
  networks: [{ id: 'n', name: 'backend', labels: {} }],
  services: [{ name: 'db', labels, networkIds: ['n'] }],
  nodeAddresses: [],
};
const { version } = compileRules(source);
const taskOf = (own: Labels, ofNetwork: Labels = {}) =>
  create(TaskSchema, {
    serviceAnnotations: { name: 'db', labels: own },
    networks: [{ network: { id: 'n', spec: { annotations: { name: 'backend', labels: ofNetwork } } } }],
  });

/** `start` stands for a daemon's start, and `enforced` lists the versions that reached the kernel. */
function setUp(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-policy-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'policy.json');
  const enforced: string[] = [];
  const start = async () => {
    const policy = new NodePolicy({
      file,
      logger: silentLogger(),
      enforce: async (rules) => void enforced.push(rules.version),
    });
    await policy.restore();
    return policy;
  };
  return { file, enforced, start };
}

test('the next daemon enforces the saved rules, until the host leaves the swarm', async (t) => {
  const { file, enforced, start } = setUp(t);
  await (await start()).receive(source);
  const next = await start();
  await next.receive(source);
  await next.leave();
  assert.deepEqual(enforced, [version, version, '']);
  assert.equal(existsSync(file), false);
});

test('with a damaged file, the kernel keeps its rules and tasks wait for the manager', async (t) => {
  const { file, enforced, start } = setUp(t);
  writeFileSync(file, '{"networks": 1}');
  const policy = await start();
  assert.deepEqual(enforced, []);
  assert.throws(() => policy.admit(taskOf(labels)), TemporaryError);
  await policy.receive(source);
  policy.admit(taskOf(labels));
  assert.equal((await start()).rules?.version, version);
});

test('under a manager without policy, the last rules stay, and tasks that need others fail', async (t) => {
  const policy = await setUp(t).start();
  await policy.receive(source);
  await policy.receive(undefined);
  assert.equal(policy.rules?.version, version);
  for (const own of [labels, {}, { [fromLabel]: 'web', [modeLabel]: 'audit' }] as Labels[]) policy.admit(taskOf(own));
  assert.throws(
    () => policy.admit(taskOf({ [fromLabel]: 'web' })),
    /labels of service db, because the leading manager/,
  );
  assert.throws(() => policy.admit(taskOf({}, labels)), /labels of network backend/);
});
