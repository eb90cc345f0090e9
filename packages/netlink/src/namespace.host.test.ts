import assert from 'node:assert/strict';
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { NetworkNamespace } from './namespace.ts';
import { readSysctl, writeSysctl } from './sysctl.ts';
import { TestNamespaces } from './testing.ts';

const namespaces = new TestNamespaces('namespace');
after(() => namespaces[Symbol.dispose]());

const currentInode = (): bigint => {
  using current = NetworkNamespace.current();
  return current.inode;
};
const openDescriptors = (): number => readdirSync('/proc/self/fd').length;

test('creating a namespace does not move the thread, and leaves no descriptor except the handle', () => {
  // The first call also keeps the thread's own namespace open.
  namespaces.create('first');
  const [inode, descriptors] = [currentInode(), openDescriptors()];
  const namespace = namespaces.create('made');
  assert.equal(currentInode(), inode);
  assert.notEqual(namespace.inode, inode);
  assert.equal(openDescriptors(), descriptors + 1);
});

test('a namespace opened by different paths is the same', () => {
  const namespace = namespaces.create('paths');
  using again = NetworkNamespace.open(namespaces.path('paths'));
  using byDescriptor = NetworkNamespace.open(`/proc/self/fd/${namespace.fd}`);
  assert.ok(again.equals(namespace));
  assert.ok(byDescriptor.equals(namespace));
  assert.ok(!again.equals(namespaces.create('another')));
});

test('run returns to the previous namespace, also when nested and after an exception', () => {
  const [outer, inner] = [namespaces.create('outer'), namespaces.create('inner')];
  const home = currentInode();
  const seen = outer.run(() => [currentInode(), inner.run(currentInode), currentInode()]);
  assert.deepEqual(seen, [outer.inode, inner.inode, outer.inode]);
  assert.throws(() => outer.run(() => assert.fail('inside')), /inside/);
  assert.equal(currentInode(), home);
});

test('run refuses an asynchronous action and returns to the previous namespace', () => {
  const namespace = namespaces.create('async');
  const home = currentInode();
  assert.throws(() => namespace.run(async () => 'later'), TypeError);
  assert.equal(currentInode(), home);
});

test('creating a second namespace at the same path fails with EEXIST and leaves the first one alone', () => {
  const namespace = namespaces.create('taken');
  assert.throws(() => NetworkNamespace.create(namespaces.path('taken')), { name: 'SystemError', code: 'EEXIST' });
  using again = NetworkNamespace.open(namespaces.path('taken'));
  assert.ok(again.equals(namespace));
});

test('an empty file from an interrupted creation is not a namespace, and is reused', () => {
  const path = namespaces.path('interrupted');
  namespaces.create('neighbour-of-interrupted');
  writeFileSync(path, '');
  assert.equal(NetworkNamespace.exists(path), false);
  assert.throws(() => NetworkNamespace.open(path), { name: 'SystemError', code: 'EINVAL' });
  namespaces.create('interrupted');
  assert.equal(NetworkNamespace.exists(path), true);
});

test('a namespace is never mounted over a file with content', () => {
  const path = namespaces.path('precious');
  namespaces.create('neighbour-of-precious');
  writeFileSync(path, 'content');
  assert.throws(() => NetworkNamespace.create(path), { code: 'EEXIST' });
  assert.ok(existsSync(path));
});

test('deleting removes stacked mounts and the file, and may be repeated', () => {
  const path = namespaces.path('deleted');
  using _ = NetworkNamespace.create(path);
  NetworkNamespace.delete(path);
  NetworkNamespace.delete(path);
  assert.equal(existsSync(path), false);
  assert.equal(NetworkNamespace.exists(path), false);
  assert.throws(() => NetworkNamespace.open(path), { code: 'ENOENT' });
});

test('a disposed namespace cannot be entered', () => {
  const namespace = namespaces.create('disposed');
  namespace[Symbol.dispose]();
  namespace[Symbol.dispose]();
  assert.throws(() => namespace.run(() => 1), TypeError);
});

test('each namespace has its own network settings', () => {
  const [left, right] = [namespaces.create('sysctl-left'), namespaces.create('sysctl-right')];
  const before = readSysctl(right, 'net.ipv4.ip_forward');
  writeSysctl(left, 'net.ipv4.ip_forward', before === '1' ? 0 : 1);
  writeSysctl(left, 'net/ipv4/conf/lo/rp_filter', 2);
  assert.equal(readSysctl(left, 'net.ipv4.ip_forward'), before === '1' ? '0' : '1');
  assert.equal(readSysctl(left, 'net.ipv4.conf.lo.rp_filter'), '2');
  assert.equal(readSysctl(right, 'net.ipv4.ip_forward'), before);
});

test('settings outside /proc/sys/net are refused', () => {
  const namespace = namespaces.create('sysctl-refused');
  for (const name of ['kernel.hostname', 'net', 'net/../kernel/hostname', 'net..ipv4']) {
    assert.throws(() => readSysctl(namespace, name), TypeError, name);
  }
  assert.throws(() => readSysctl(namespace, 'net.ipv4.none'), { code: 'ENOENT' });
});
