/** A large layer goes to Debian's docker-registry and back, on a port that browsers refuse. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { pack } from 'tar-stream';
import { EventBus, silentLogger } from '../../base/index.ts';
import { dial } from '../../base/network/dial.ts';
import { openContainerRuntime } from './index.ts';

const mebibyte = 1024 ** 2;
const layerMebibytes = 128;
/** An address of its own, because the port is fixed. */
const address = `127.60.${(process.pid >> 8) % 256}.${(process.pid % 254) + 1}`;

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** @returns the most that buffers in use have grown during the work, in MiB. */
async function growthDuring(work: AsyncIterable<unknown>): Promise<number> {
  const used = (): number => {
    // The second collection waits until the first one has freed its buffers.
    collect();
    collect();
    return process.memoryUsage().arrayBuffers / mebibyte;
  };
  const before = used();
  let most = before;
  // On a busy machine, a sample outlasts the pause. An interval would then leave no time for the work.
  const sampling: NodeJS.Timeout = setTimeout(() => {
    most = Math.max(most, used());
    setImmediate(() => sampling.refresh());
  }, 500);
  try {
    for await (const _ of work);
  } finally {
    clearTimeout(sampling);
  }
  return most - before;
}

function largeArchive(): Readable {
  const archive = pack();
  const block = randomBytes(mebibyte);
  for (let number = 0; number < layerMebibytes; number++) archive.entry({ name: String(number) }, block);
  archive.finalize();
  return Readable.from(archive);
}

test('push and pull keep only a small part of a layer in memory', { timeout: 300_000 }, async (t) => {
  await using owned = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), 'skein-large-'));
  owned.defer(() => rm(directory, { recursive: true, force: true }));
  const settings = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: join(directory, 'registry') } },
    http: { addr: `${address}:6000` },
  };
  await writeFile(join(directory, 'registry.yml'), JSON.stringify(settings));
  const registry = spawn('docker-registry', ['serve', join(directory, 'registry.yml')], { stdio: 'ignore' });
  const exit = once(registry, 'exit');
  owned.defer(async () => void (registry.kill() && (await exit)));
  const { images } = owned.use(
    await openContainerRuntime({
      stateDirectory: join(directory, 'state'),
      runDirectory: join(directory, 'fifos'),
      containerd: {
        managed: { root: join(directory, 'root'), state: join(directory, 'run'), socket: join(directory, 'c.sock') },
      },
      events: new EventBus(),
      logger: silentLogger(),
      cgroupParent: '/skein-large-test',
    }),
  );
  const reference = `${address}:6000/large:1`;
  const id = await images.import(largeArchive(), { reference, changes: [], message: '' });
  while (!(await dial(address, 6000, 1_000).catch(() => undefined))?.destroy())
    await sleep(100, 0, { signal: t.signal });

  const pushing = await growthDuring(images.push(reference, { signal: t.signal }));
  const { descriptor } = await images.resolve(reference);
  assert.equal(await images.find(`${reference}@${descriptor.digest}`), id, 'a pushed image is known by its digest');
  await images.remove(id, { force: true, noPrune: false });
  const pulling = await growthDuring(images.pull(reference, {}));
  assert.equal(await images.find(reference), id);
  t.diagnostic(`${layerMebibytes} MiB: push ${pushing.toFixed(1)} MiB, pull ${pulling.toFixed(1)} MiB`);
  assert.ok(Math.max(pushing, pulling) < layerMebibytes / 3, `push ${pushing} MiB, pull ${pulling} MiB`);
});
