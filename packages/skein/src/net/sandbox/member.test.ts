import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stackLabel } from '../../base/policy/index.ts';
import { presumedStack, projectLabel } from './member.ts';

test("a container's labels name its stack only if its name agrees, because an image can set them", () => {
  assert.equal(presumedStack('my_shop_db.1.x', { [stackLabel]: 'my_shop' }), 'my_shop');
  assert.equal(presumedStack('shop-db-1', { [stackLabel]: 'other', [projectLabel]: 'shop' }), 'shop');
  assert.equal(presumedStack('shopping', { [stackLabel]: 'shop', [projectLabel]: 'shop' }), '');
  assert.equal(presumedStack('shop_db.1.x', {}), '');
});
