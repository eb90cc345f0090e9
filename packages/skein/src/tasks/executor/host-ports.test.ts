import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { PortConfig_PublishMode } from '../../base/swarmkit/gen/types_pb.js';
import { checkScopes, portBindings, portsOf } from './host-ports.ts';

/** A task as a dockerd or an earlier release assigns it: with the labels, and all ports in one list. */
function taskOf(labels: Record<string, string>) {
  const direct = { publishedPort: 9080, targetPort: 80, publishMode: PortConfig_PublishMode.HOST };
  const spec = { ports: [direct, { targetPort: 81 }, { publishedPort: 443, targetPort: 443 }] };
  const ports = spec.ports.map((port) => ({ publishedPort: 30_000, ...port }));
  return create(TaskSchema, { serviceAnnotations: { labels }, endpoint: { spec, ports } });
}

test('a node limits ports by their labels if its manager has not', () => {
  const task = taskOf({ 'skein.publish.9080.address': '127.0.0.1', 'skein.publish.auto-81.address': '::1' });
  checkScopes(task);
  assert.deepEqual(
    portsOf(task).map(({ scope }) => scope?.addresses),
    [['127.0.0.1/32'], ['::1/128'], undefined],
  );
  assert.deepEqual(portBindings(task), {});
  assert.deepEqual(portBindings(taskOf({})), { PortBindings: { '80/tcp': [{ HostIp: '', HostPort: '9080' }] } });
});

test('a task with an invalid label does not start with an open port', () => {
  assert.throws(() => checkScopes(taskOf({ 'skein.publish.9080.address': 'localhost' })), /did you mean "127.0.0.1"/);
});
