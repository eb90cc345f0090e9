import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, mock, type TestContext } from 'node:test';
import { Engine } from './engine.ts';
import { volumeShape } from './inventory.ts';
import { type Move, toSkein } from './move.ts';
import { returnVolumes } from './to-dockerd.ts';
import { finishObjects, moveVolumes } from './to-skein.ts';
import { moveVolume } from './volumes.ts';

/** A host whose dockerd has the volume `rows` and has stopped. @param skeinParent decides Skein's file system. */
function host(context: TestContext, skeinParent = tmpdir()) {
  const [dockerRoot = '', skeinRoot = ''] = [tmpdir(), skeinParent].map((parent) => {
    const root = fs.mkdtempSync(join(parent, 'skein-volumes-'));
    context.after(() => fs.rmSync(root, { recursive: true }));
    return root;
  });
  const warnings: string[] = [];
  const move: Move = {
    ...{ dockerRoot, skeinRoot, directory: join(skeinRoot, 'objects') },
    dockerd: new Engine(join(dockerRoot, 'none.sock'), 'dockerd'),
    skeind: new Engine(join(skeinRoot, 'none.sock'), 'skeind'),
    progress: () => undefined,
    warn: (text) => warnings.push(text),
  };
  const [old = '', own = ''] = [dockerRoot, skeinRoot].map((root) => join(root, 'volumes/rows/_data'));
  fs.mkdirSync(old, { recursive: true, mode: 0o700 });
  fs.writeFileSync(join(old, 'file'), 'first');
  fs.writeFileSync(join(dockerRoot, 'volumes/metadata.db'), '');
  const { moved, journal } = toSkein(move);
  moved.inventory = {
    ...{ dataRoot: dockerRoot, usesContainerdStore: false, layerBytes: 0 },
    ...{ plugins: [], volumePlugins: [], images: [], networks: [], containers: [] },
    volumes: [volumeShape.parse({ Name: 'rows', Labels: { kind: 'rows' } })],
  };
  journal.save();
  return { move, old, own, warnings };
}

/** Lets `step` change the disk `count` times. @returns whether that was enough. */
async function crashAfter(count: number, step: () => Promise<void>): Promise<boolean> {
  const crash = new Error('crash');
  let left = count;
  const crashing =
    <Args extends unknown[], Result>(real: (...args: Args) => Result) =>
    (...args: Args): Result => {
      if (left-- <= 0) throw crash;
      return real(...args);
    };
  mock.method(fs, 'renameSync', crashing(fs.renameSync));
  mock.method(fs, 'symlinkSync', crashing(fs.symlinkSync));
  mock.method(fs, 'mkdirSync', crashing(fs.mkdirSync));
  mock.method(fs.promises, 'rm', crashing(fs.promises.rm));
  syncBuiltinESMExports();
  try {
    await step();
    return true;
  } catch (error) {
    if (error !== crash) throw error;
    return false;
  } finally {
    mock.restoreAll();
    syncBuiltinESMExports();
  }
}

const read = (directory: string): string => fs.readFileSync(join(directory, 'file'), 'utf8');

function assertReturned({ move, old }: ReturnType<typeof host>, content: string): void {
  assert.equal(read(old), content);
  assert.equal(fs.lstatSync(old).mode, fs.constants.S_IFDIR | 0o700);
  assert.deepEqual(fs.readdirSync(join(old, '..')), ['_data']);
  assert.deepEqual(fs.globSync('volumes/{*,.*}', { cwd: move.skeinRoot }), []);
}

for (const [where, parent] of Object.entries({ 'one file system': tmpdir(), 'two file systems': '/dev/shm' })) {
  describe(`a volume on ${where}`, () => {
    it('arrives after a crash at any point, and its old path keeps working', async (context) => {
      for (let count = 0, isDone = false; !isDone; count++) {
        const { move, old, own } = host(context, parent);
        isDone = await crashAfter(count, () => moveVolumes(move));
        await moveVolumes(move);
        assert.equal(read(own), 'first');
        assert.match(fs.readFileSync(join(own, '../volume.json'), 'utf8'), /"kind":"rows"/);
        assert.equal(fs.existsSync(`${old}.copied`), fs.statSync(parent).dev !== fs.statSync(tmpdir()).dev);
        await finishObjects(move);
        assert.deepEqual(fs.readdirSync(join(old, '..')), ['_data']);
        assert.equal(fs.realpathSync(old), fs.realpathSync(own));
      }
    });

    it('returns from any point of its way there', async (context) => {
      for (let count = 0, isDone = false; !isDone; count++) {
        const made = host(context, parent);
        isDone = await crashAfter(count, () => moveVolumes(made.move));
        await returnVolumes(made.move);
        assertReturned(made, 'first');
      }
    });

    it('returns with its current data after a crash at any point', async (context) => {
      for (let count = 0, isDone = false; !isDone; count++) {
        const made = host(context, parent);
        await moveVolumes(made.move);
        fs.writeFileSync(join(made.own, 'file'), 'second');
        isDone = await crashAfter(count, () => returnVolumes(made.move));
        await returnVolumes(made.move);
        assertReturned(made, 'second');
      }
    });
  });
}

describe('moving volumes', () => {
  const valid = { data: 'first', generation: 2, owner: 'db.1' };
  const stale = { ...valid, successor: { how: 'moved', nodeId: 'other', node: 'node2', generation: 3 } };
  for (const [name, Identity, expected] of [
    ['keeps the identity of a valid copy', valid, valid],
    ['drops the identity of a stale copy', stale, undefined],
  ] as const)
    it(`${name} on the way to dockerd and back`, async (context) => {
      const { move, old, own } = host(context);
      await moveVolumes(move);
      fs.writeFileSync(join(own, '../volume.json'), JSON.stringify({ Identity }));
      await returnVolumes(move);
      await moveVolume(move, volumeShape.parse({ Name: 'rows' }));
      assert.deepEqual(JSON.parse(fs.readFileSync(join(own, '../volume.json'), 'utf8')).Identity, expected);
      assert.deepEqual(fs.readdirSync(join(old, '..')), ['_data']);
    });

  it('keeps both if Skein has a volume of the same name', async (context) => {
    const { move, old, own, warnings } = host(context);
    fs.mkdirSync(own, { recursive: true });
    fs.writeFileSync(join(own, 'file'), 'other');
    await assert.rejects(moveVolumes(move), /both engines have a volume named rows/);
    await returnVolumes(move);
    assert.deepEqual([read(old), read(own), warnings.length], ['first', 'other', 1]);
  });

  it("leaves data where the user's link leads", async (context) => {
    const { move, old, own } = host(context);
    const disk = join(move.dockerRoot, 'disk');
    fs.renameSync(old, disk);
    fs.symlinkSync('../../disk', old);
    await moveVolumes(move);
    assert.deepEqual([fs.readlinkSync(own), read(old)], [disk, 'first']);
    await returnVolumes(move);
    assert.deepEqual([fs.readlinkSync(old), read(old)], [disk, 'first']);
  });

  it('does not take a missing disk for removed volumes', async (context) => {
    const { move, old } = host(context);
    await moveVolumes(move);
    fs.renameSync(join(move.skeinRoot, 'volumes'), join(move.skeinRoot, 'away'));
    await assert.rejects(returnVolumes(move), /volumes is missing/);
    assert.ok(fs.lstatSync(old).isSymbolicLink());
  });

  it('takes a volume that a task has created since the list was made', async (context) => {
    const { move } = host(context);
    fs.mkdirSync(join(move.dockerRoot, 'volumes/late/_data'), { recursive: true });
    await moveVolumes(move);
    assert.deepEqual(fs.readdirSync(join(move.skeinRoot, 'volumes')), ['late', 'rows']);
  });
});
