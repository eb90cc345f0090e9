import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { partOf } from '../common/testing.ts';
import type { ImageFacts } from '../container/types.ts';
import { ImagePinSchema } from '../swarm/gen/specs_pb.js';
import { PinnedImages } from './pinned-images.ts';

/** @param own the node's image of that name. @returns the image that a task runs, and whether it was downloaded. */
async function provide(name: string, platform: string, own?: Partial<ImageFacts>): Promise<string> {
  let how = 'found';
  const describe = async (text: string) => (text === 'pinned' ? undefined : own && partOf<ImageFacts>(own));
  const images = new PinnedImages({ describe }, async () => {
    how = 'downloaded';
  });
  const pin = create(ImagePinSchema, { id: 'pinned', content: 'same', platform });
  const id = await images.provide(name, pin, new AbortController().signal);
  return `${id} ${how}`;
}

test("a node's own image of the name counts only if it has the same content", async () => {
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
