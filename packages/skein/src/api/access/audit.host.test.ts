import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createLogger } from '../../base/index.ts';
import { TestCluster } from '../../swarm/manager/testing/cluster.ts';
import { FakeEngine, fakeOverlay } from '../testing/fake-engine.ts';

async function auditedEngine() {
  const parts = new AsyncDisposableStack();
  const lines: string[] = [];
  const cluster = parts.use(new TestCluster());
  const engine = parts.use(
    await FakeEngine.start({ logger: createLogger('info', { write: (line) => lines.push(line) }) }),
  );
  await engine.request('POST', '/swarm/init', {});
  /** @returns the answer, and the request's lines in the audit log. */
  const ask = async (...request: Parameters<FakeEngine['request']>) => {
    lines.length = 0;
    const { text } = await engine.request(...request);
    const logged = lines.filter((line) => line.includes('"audit"')).join('');
    return { text, logged };
  };
  return { cluster, engine, ask, [Symbol.asyncDispose]: () => parts.disposeAsync() };
}

test('the line of a removal by ID names the object', async () => {
  await using audited = await auditedEngine();
  const { cluster, engine, ask } = audited;
  engine.swarm.control = () => cluster.control;
  const bodies = {
    services: { TaskTemplate: { ContainerSpec: { Image: 'a' } } },
    secrets: { Data: 'eA==' },
    configs: { Data: 'eA==' },
    networks: { Driver: 'overlay' },
  };
  for (const [kind, body] of Object.entries(bodies)) {
    const { text } = await ask('POST', `/${kind}/create`, { Name: `shop_${kind}`, ...body });
    const created: { ID?: string; Id?: string } = JSON.parse(text);
    const path = `/${kind}/${created.ID ?? created.Id}`;
    assert.match(
      (await ask('DELETE', path)).logged,
      new RegExp(`"DELETE ${path}","object":"shop_${kind}","result":20`),
      text,
    );
    assert.match((await ask('DELETE', path)).logged, new RegExp(`"DELETE ${path}","result":404`));
  }
});

test('the line of a change names the node, container or volume, and a new name', async () => {
  await using audited = await auditedEngine();
  const { engine, ask } = audited;
  const { ID, Description } =
    ((await engine.request('GET', '/nodes')).json as { ID: string; Description: { Hostname: string } }[])[0] ??
    assert.fail();
  assert.match((await ask('DELETE', `/nodes/${ID}`)).logged, new RegExp(`"object":"${Description.Hostname}"`));
  assert.match((await ask('DELETE', '/volumes/data')).logged, /"object":"data"/);
  engine.addContainer('c'.repeat(64), 'db', fakeOverlay());
  const { logged } = await ask('POST', `/containers/${'c'.repeat(12)}/rename?name=old`);
  assert.match(logged, /"object":"db","newName":"old"/);
});

test('reading the join tokens leaves a line, and a request that declines them gets none', async () => {
  await using audited = await auditedEngine();
  const whole = await audited.ask('GET', '/swarm');
  assert.match(whole.text, /SWMTKN/);
  assert.match(whole.logged, /"what":"GET \/swarm","result":200/);
  const reduced = await audited.ask('GET', '/swarm?tokens=false');
  assert.doesNotMatch(reduced.text, /SWMTKN/);
  assert.equal(reduced.logged, '');
});

test('the log escapes characters that a terminal would obey', async () => {
  await using audited = await auditedEngine();
  const Name = 'a\u009b2J\u202e\u2066\u2028\u007f\u001b\né';
  const { logged } = await audited.ask('POST', '/secrets/create', { Name });
  assert.match(logged, /^[ -~é]+\n$/);
  assert.equal(JSON.parse(logged).object, Name);
});
