import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { upgradeBackupFile } from '../../base/state/index.ts';
import { DataKeys, formatUnlockKey, isLocked, ManagerKeys, newUnlockKey, parseUnlockKey, removeKeys } from './index.ts';

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const key = (fill: number): Uint8Array => new Uint8Array(32).fill(fill);

function temporaryDirectory(): { path: string } & Disposable {
  const path = mkdtempSync(join(tmpdir(), 'skein-keys-'));
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) };
}

test('a sealed value opens only unchanged, with its key and in its place', () => {
  const keys = new DataKeys([key(1)]);
  const sealed = keys.seal(Buffer.from('secret'), 'secret/a');
  assert.equal(text(keys.open(sealed, 'secret/a')), 'secret');
  assert.throws(() => keys.open(sealed, 'secret/b'), /secret\/b is damaged/);
  assert.throws(() => new DataKeys([key(2)]).open(sealed, 'secret/a'), /encrypted with key/);
  for (let at = 0; at < sealed.length; at++) {
    const changed = Uint8Array.from(sealed);
    changed[at] = (changed[at] ?? 0) ^ 1;
    assert.throws(() => keys.open(changed, 'secret/a'), /secret\/a is/, `byte ${at}`);
  }
  assert.notDeepEqual(keys.seal(Buffer.from('secret'), 'secret/a'), sealed);
});

test('the key file belongs to its owner, and keeps former keys until they are retired', () => {
  using directory = temporaryDirectory();
  const keys = ManagerKeys.open(directory.path);
  const before = keys.seal(Buffer.from('old'), 'x');
  keys.use(keys.prepare());
  assert.equal(statSync(join(directory.path, 'keys.json')).mode & 0o777, 0o600);
  const again = ManagerKeys.open(directory.path);
  assert.equal(text(again.open(before, 'x')), 'old');
  again.retire();
  assert.throws(() => again.open(before, 'x'), /encrypted with key/);
  assert.equal(text(again.open(keys.seal(Buffer.from('new'), 'x'), 'x')), 'new');
});

test('a locked key file reveals no key, and opens with exactly the last unlock key', () => {
  using directory = temporaryDirectory();
  const keys = ManagerKeys.open(directory.path);
  const sealed = keys.seal(Buffer.from('value'), 'x');
  const [first, second] = [newUnlockKey(), newUnlockKey()];
  keys.lock(first);
  keys.lock(second);
  assert.ok(isLocked(directory.path));
  const file = readFileSync(join(directory.path, 'keys.json'), 'utf8');
  for (const dataKey of keys.dataKeys) assert.ok(!file.includes(Buffer.from(dataKey).toString('base64')));
  for (const wrong of [undefined, first])
    assert.throws(() => ManagerKeys.open(directory.path, wrong), {
      code: 'Unauthenticated',
      message: 'swarm could not be unlocked: invalid key provided',
    });
  const unlocked = ManagerKeys.open(directory.path, second);
  assert.equal(text(unlocked.open(sealed, 'x')), 'value');
  unlocked.lock(undefined);
  assert.equal(text(ManagerKeys.open(directory.path).open(sealed, 'x')), 'value');
});

test('keys that could not be stored are not used, and can be stored later', () => {
  using directory = temporaryDirectory();
  const keys = ManagerKeys.open(directory.path);
  const [ids, unlockKey] = [keys.ids, newUnlockKey()];
  const inTheWay = join(directory.path, 'keys.json.new');
  mkdirSync(inTheWay);
  assert.throws(() => keys.lock(unlockKey), { code: 'EISDIR' });
  assert.throws(() => keys.add([key(1)], unlockKey), { code: 'EISDIR' });
  assert.throws(() => keys.prepare(), { code: 'EISDIR' });
  assert.ok(keys.isLockedWith(undefined));
  assert.deepEqual(keys.ids, ids);
  rmdirSync(inTheWay);
  keys.add([key(1)], unlockKey);
  assert.equal(ManagerKeys.open(directory.path, unlockKey).ids.length, 2);
});

test('a damaged key file is reported with its name, and not replaced', () => {
  using directory = temporaryDirectory();
  writeFileSync(join(directory.path, 'keys.json'), '{"keys":[]}');
  assert.throws(() => ManagerKeys.open(directory.path), /keys\.json is damaged: restore/);
});

test("an unlock key has Docker's form", () => {
  const unlockKey = newUnlockKey();
  const shown = formatUnlockKey(unlockKey);
  assert.match(shown, /^SWMKEY-1-[A-Za-z0-9+/]{43}$/);
  assert.deepEqual(Buffer.from(parseUnlockKey(shown)), Buffer.from(unlockKey));
  for (const wrong of ['', 'SWMKEY-1-', `${shown}=`, shown.slice(0, -1), shown.replace('SWMKEY', 'SWMTKN')])
    assert.throws(() => parseUnlockKey(wrong), { message: 'invalid key string' }, wrong);
});

test("an upgrade's backup outlives neither its unlock key nor the manager", () => {
  using directory = temporaryDirectory();
  const keys = ManagerKeys.open(directory.path);
  const backup = join(directory.path, upgradeBackupFile);
  const survives = (change: () => void): boolean => {
    writeFileSync(backup, '');
    change();
    return existsSync(backup);
  };
  const changes = {
    autolock: () => keys.lock(key(1)),
    restart: () => ManagerKeys.open(directory.path, key(1)).prepare(),
    rotation: () => keys.lock(key(2)),
    demotion: () => removeKeys(directory.path),
  };
  assert.deepEqual(
    Object.entries(changes).flatMap(([name, change]) => (survives(change) ? name : [])),
    ['restart'],
  );
});
