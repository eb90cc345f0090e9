import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ImagePinSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { partOf } from '../../base/testing.ts';
import type { ImageFacts } from '../../runtime/container/types.ts';
import { PinnedImages } from './pinned-images.ts';

/** @param own the node's image of that name. @returns the image that a task runs, and whether it was downloaded. */
async function provide(
  name: string,
  platform: string,
  own?: Partial<ImageFacts>,
  { yields = false, isManager = false, hasPinned = false } = {},
): Promise<string> {
  let how = 'found';
  const describe = async (text: string) =>
    text === 'pinned'
      ? hasPinned
        ? partOf<ImageFacts>({})
        : undefined
      : own && partOf<ImageFacts>({ platform: '', taggedMs: 1, isLocal: false, ...own });
  const images = new PinnedImages(
    { describe },
    async () => {
      how = 'downloaded';
    },
    () => isManager,
  );
  const pin = create(ImagePinSchema, { id: 'pinned', content: 'same', platform, taggedMs: 5, yields });
  const id = await images.provide(name, pin, new AbortController().signal);
  return `${id} ${how}`;
}

test("after a rebuild on a manager, a node's earlier image of the name counts only if it has the same content", async () => {
  assert.equal(await provide('app', ''), 'pinned downloaded');
  assert.equal(await provide('app', '', { id: 'own', content: 'same' }), 'own found');
  assert.equal(await provide('app', '', { id: 'own', content: 'other', isLocal: true }), 'pinned downloaded');
});

test("a node of another platform runs its own build of the name, but never a registry's", async () => {
  const own = { id: 'own', content: 'other', isLocal: true };
  assert.equal(await provide('app', 'linux/s390x', own), 'own found');
  await assert.rejects(provide('app', 'linux/s390x', { ...own, isLocal: false }), /was built for linux\/s390x/);
  await assert.rejects(provide('app@pinned', 'linux/s390x', own), /was built for linux\/s390x/);
});

test("a worker runs its own build, unless a manager has built the service's image again since", async () => {
  const own = { id: 'own', content: 'other', isLocal: true };
  assert.equal(await provide('app', '', own, { yields: true }), 'own found');
  assert.equal(await provide('app', '', { ...own, taggedMs: 9 }, { hasPinned: true }), 'own found');
  assert.equal(await provide('app', '', { ...own, isLocal: false }, { yields: true }), 'pinned downloaded');
  assert.equal(await provide('app@pinned', '', { ...own, taggedMs: 9 }), 'pinned downloaded');
});

test("a manager's later build waits for an update of the service", async () => {
  const own = { id: 'own', content: 'other', isLocal: true, taggedMs: 9 };
  assert.equal(await provide('app', '', own, { isManager: true, hasPinned: true, yields: true }), 'pinned found');
  assert.equal(await provide('app', '', own, { isManager: true }), 'pinned downloaded');
});
