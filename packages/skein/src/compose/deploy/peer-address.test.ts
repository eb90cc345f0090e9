import assert from 'node:assert/strict';
import { test } from 'node:test';
import { showVirtualIp } from './peer-address.ts';

const key = 'skein.balance.peer-address';

function valueAfter(written: Record<string, string>, deployed?: Record<string, string>): string | undefined {
  const spec = { Labels: written };
  showVirtualIp(spec, deployed && { Spec: { Labels: deployed } });
  return spec.Labels[key];
}

test('a new service shows its virtual IP and keeps doing so, unless its file says otherwise', () => {
  assert.equal(valueAfter({}), 'virtual-ip');
  assert.equal(valueAfter({}, { [key]: 'virtual-ip' }), 'virtual-ip');
  assert.equal(valueAfter({ [key]: 'task' }, { [key]: 'virtual-ip' }), 'task');
});

test('a service that exists without the label does not change', () => {
  assert.equal(valueAfter({}, {}), undefined);
});
