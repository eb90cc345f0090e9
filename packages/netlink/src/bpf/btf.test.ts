import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Btf, BtfError } from './btf.ts';

test("the kernel's types have offsets of members and names of values", () => {
  const kernel = Btf.ofKernel();
  // include/linux/skbuff.h: `next` and `prev` begin the struct, inside an anonymous union; `dev` follows.
  assert.deepEqual([kernel.offset('sk_buff', 'next'), kernel.offset('sk_buff', 'dev')], [0, 16]);
  assert.ok(kernel.offset('sk_buff', 'head') > 16);
  assert.throws(() => kernel.offset('sk_buff', 'no_such'), BtfError);
  assert.throws(() => kernel.offset('no_such', 'dev'), /no member dev in struct no_such/);
  assert.equal(kernel.enumNames('nf_ip_hook_priorities').get(-300), 'NF_IP_PRI_RAW');
  assert.equal(kernel.enumNames('no_such').size, 0);
});

test('a function is found by its whole name only', () => {
  const kernel = Btf.ofKernel();
  const [whole, longer] = [kernel.functionId('tcp_sendmsg'), kernel.functionId('tcp_sendmsg_locked')];
  assert.ok(whole !== undefined && longer !== undefined && whole !== longer);
  for (const name of ['cp_sendmsg', 'tcp_sendms', 'sk_buff']) assert.equal(kernel.functionId(name), undefined);
});
