import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { EventBus } from '../../../base/index.ts';
import { mountsBelow, unmount } from './mounts.ts';
import { VolumeStore } from './volume-store.ts';

/** A host with the volume `data`, whose disks are in memory. Each of them has another device number. */
async function openHost(t: TestContext) {
  const base = mkdtempSync(join(tmpdir(), 'skein-disks-'));
  t.after(async () => {
    for (const point of await mountsBelow(base)) await unmount(point);
    rmSync(base, { recursive: true });
  });
  const at = (path: string): string => join(base, path);
  const open = (root = 'root') => new VolumeStore(at(`${root}/volumes`), new EventBus(), () => []);
  const store = open();
  const create = (name: string, options = {}) => store.create({ name, driver: 'local', labels: {}, options });
  await create('data');
  writeFileSync(at('root/volumes/data/_data/rows'), 'old');
  /** Mounts a disk that has a copy of the directory's files. The originals stay below it. */
  const mount = (path: string): void => {
    mkdirSync(at(path), { recursive: true });
    const files = mkdtempSync(at('files-'));
    cpSync(at(path), files, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', 'disk', at(path)]);
    cpSync(files, at(path), { recursive: true });
  };
  const linkData = (target: string): void => {
    rmSync(at('root/volumes/data/_data'), { recursive: true });
    mkdirSync(at(target), { recursive: true });
    symlinkSync(at(target), at('root/volumes/data/_data'));
  };
  return { at, open, store, disks: store.disks, create, mount, linkData };
}
type Host = Awaited<ReturnType<typeof openHost>>;

/** `use` returns the name of the data. */
const layouts: Record<string, { point: string; use?: (host: Host) => Promise<string> }> = {
  '_data is a disk': { point: 'root/volumes/data/_data' },
  "the volume's directory is a disk": { point: 'root/volumes/data' },
  'the directory of all volumes is a disk': { point: 'root/volumes' },
  '_data is a link to a disk': {
    point: 'mnt',
    async use({ linkData }) {
      linkData('mnt');
      return 'data';
    },
  },
  '_data is a link to a directory of a disk': {
    point: 'mnt',
    async use({ linkData }) {
      linkData('mnt/db');
      return 'data';
    },
  },
  'a volume binds a disk': {
    point: 'mnt',
    use: async ({ at, create }) => (await create('bound', { type: 'none', o: 'bind', device: at('mnt') })).Name,
  },
  'a bind mount is of a disk': { point: 'mnt', use: async ({ at }) => at('mnt') },
};

for (const [layout, { point, use = async () => 'data' }] of Object.entries(layouts))
  test(`${layout}: the data is missing until the disk is back, or the user removes the note`, async (t) => {
    const host = await openHost(t);
    const { at, disks, mount } = host;
    mount(point);
    const name = await use(host);
    await disks.note(name);
    assert.deepEqual(await disks.allMissing(), {});

    await unmount(at(point));
    await host.open().adopt(new Map());
    await disks.note(name);
    const absence = (await disks.missing(name)) ?? '';
    assert.match(absence, new RegExp(`were on disk, which is no longer mounted at ${at(point)}\\.`));
    assert.deepEqual(await disks.allMissing(), { [name]: absence });
    mount(point);
    assert.equal(await disks.missing(name), undefined);

    await unmount(at(point));
    execFileSync('sh', ['-c', /run "(.*)"/.exec(absence)?.[1] ?? 'false']);
    assert.equal(await disks.missing(name), undefined);
  });

test('a node accepts files on another disk, but refuses a link to an empty directory', async (t) => {
  const { at, disks, mount, linkData } = await openHost(t);
  mount('old');
  linkData('old');
  await disks.note('data');
  await unmount(at('old'));
  mount('new');
  linkData('new');
  assert.match((await disks.missing('data')) ?? '', /no longer mounted at .*old\./);
  writeFileSync(at('new/rows'), 'copied');
  assert.equal(await disks.missing('data'), undefined);
  await disks.note('data');
  await unmount(at('new'));
  assert.match((await disks.missing('data')) ?? '', /no longer mounted at .*new\./);
});

test('a data root that moves off its own disk takes its volumes along', async (t) => {
  const { at, open, disks, mount } = await openHost(t);
  mount('root');
  await disks.note('data');
  cpSync(at('root'), at('copy'), { recursive: true });
  await unmount(at('root'));
  cpSync(at('copy'), at('root'), { recursive: true });
  assert.deepEqual(await open().disks.allMissing(), {});
});

test('a daemon keeps the bare mount point of a volume, which gets a new `_data` once the disk is given up', async (t) => {
  const { at, open, disks, mount, create } = await openHost(t);
  mount('root/volumes/late');
  await create('late');
  await disks.note('late');
  await unmount(at('root/volumes/late'));
  await open().adopt(new Map());
  assert.deepEqual(readdirSync(at('root/volumes/late')), []);
  disks.forget('late');
  assert.ok(existsSync((await create('late')).Mountpoint));
});

test('a volume that is removed loses its note, and a damaged note is not taken for none', async (t) => {
  const { at, store, disks, mount } = await openHost(t);
  mount('root/volumes/data/_data');
  await disks.note('data');
  await unmount(at('root/volumes/data/_data'));
  for (const file of readdirSync(at('root/disk-notes'))) writeFileSync(at(`root/disk-notes/${file}`), '{');
  assert.match((await disks.missing('data')) ?? '', /is damaged/);
  await store.remove('data', { force: false });
  assert.equal(await disks.missing('data'), undefined);
});
