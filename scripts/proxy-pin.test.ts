import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hostPlatform } from '../packages/skein/src/runtime/registry/manifest.ts';
import { defaultRegistrySettings } from '../packages/skein/src/runtime/registry/settings.ts';
import { startRegistry } from '../packages/skein/src/runtime/registry/testing.ts';
import { pinProblem } from './proxy-pin.ts';

test('a pin passes only with the newest stable tag, its present digest, and all architectures', async () => {
  await using registry = await startRegistry('none');
  const push = (tag: string, content = tag): string =>
    `${registry.host}/caddy:${tag}@${registry.add('caddy', tag, [Buffer.from(content)]).index}`;
  const problemOf = async (pinned: string, architecture = hostPlatform().architecture): Promise<string> =>
    (await pinProblem(pinned, [architecture], defaultRegistrySettings)) ?? 'none';
  const pinned = push('2.11.9-alpine');
  push('2.12.0-beta.1-alpine');
  assert.equal(await problemOf(pinned), 'none');
  assert.match(await problemOf(pinned, 'mips'), /has no image for mips/);
  for (const tag of ['2.11.9-alpine', '2.11.10-alpine']) {
    const newer = push(tag, 'built again');
    assert.equal((await problemOf(pinned)).split(',')[0], `pin ${newer}`);
  }
});
