import assert from 'node:assert/strict';
import { test } from 'node:test';
import { showVirtualIp } from './peer-address.ts';

const key = 'skein.balance.peer-address';

function valueAfter(
  written: Record<string, string>,
  deployed?: Record<string, string>,
  isDefault = true,
): string | undefined {
  const spec = { Labels: written };
  showVirtualIp(spec, deployed && { Spec: { Labels: deployed } }, isDefault);
  return spec.Labels[key];
}

test('a new service shows its virtual IP and keeps doing so, unless its file says otherwise', () => {
  assert.equal(valueAfter({}), 'virtual-ip');
  assert.equal(valueAfter({}, { [key]: 'virtual-ip' }), 'virtual-ip');
  assert.equal(valueAfter({ [key]: 'task' }, { [key]: 'virtual-ip' }), 'task');
});

test('a service or swarm of an earlier release does not change', () => {
  assert.equal(valueAfter({}, undefined, false), undefined);
  assert.equal(valueAfter({}, {}), undefined);
});
