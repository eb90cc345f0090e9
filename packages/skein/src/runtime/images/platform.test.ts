import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hostPlatform } from '../registry/manifest.ts';
import {
  acceptedPlatforms,
  isPlatform,
  machinePlatforms,
  type Platform,
  parsePlatform,
  platformText,
  selectPlatform,
  suitsPlatform,
} from './platform.ts';

test('platforms are compared by their usual names and default variants', () => {
  const { architecture } = hostPlatform();
  const cases: [wanted: string, image: string, matches: boolean][] = [
    ['linux/arm64', 'linux/arm64/v8', true],
    ['linux/aarch64', 'linux/arm64', true],
    ['x86_64', 'linux/amd64', true],
    ['linux', `linux/${architecture}`, true],
    ['linux/arm/v6', 'linux/arm/v7', false],
    ['linux/arm64', 'linux/amd64', false],
    ['windows/amd64', 'linux/amd64', false],
  ];
  for (const [wanted, image, matches] of cases) {
    const [os = '', name = '', variant] = image.split('/');
    assert.equal(isPlatform({ os, architecture: name, variant }, parsePlatform(wanted)), matches, `${wanted} ${image}`);
  }
  assert.equal(platformText(parsePlatform('linux/arm/7')), 'linux/arm');
});

function choice(accepted: readonly Platform[], offered: string): string | undefined {
  const entries = offered.split(' ').map((digest) => {
    const [architecture = '', variant] = digest.split('/');
    return { mediaType: '', size: 0, digest, platform: { os: 'linux', architecture, variant } };
  });
  return selectPlatform(entries, accepted)?.digest;
}

test('a machine gets the variant that containerd chooses, and never one that its processor lacks', () => {
  const level2 = machinePlatforms('amd64', 'flags\t\t: fpu cx16 lahf_lm popcnt pni sse4_1 sse4_2 ssse3 avx\n');
  assert.equal(choice(level2, 'amd64/v4 amd64/v2 386 amd64'), 'amd64');
  assert.equal(choice(level2, 'amd64/v3 386 amd64/v2'), 'amd64/v2');
  assert.equal(choice(level2, 'amd64/v3 386'), '386');
  assert.equal(choice(level2, 'amd64/v3 arm64'), undefined);
  const arm = machinePlatforms('arm64', '');
  assert.equal(choice(arm, 'arm64/v9 arm/v7 arm64/v8'), 'arm64/v8');
  assert.equal(choice(arm, 'arm/v5 amd64 arm/v7 arm/v6'), 'arm/v7');
});

test('--platform falls back to older variants', () => {
  const wanted = (text: string) => acceptedPlatforms(parsePlatform(text));
  assert.equal(choice(wanted('linux/amd64/v3'), 'amd64 amd64/v4 amd64/v2'), 'amd64/v2');
  assert.equal(choice(wanted('linux/arm/v7'), 'arm/v8 arm/v5 arm/v6'), 'arm/v6');
  assert.equal(choice(wanted('linux/arm64/v9'), 'arm64 arm64/v8.6 arm64/v8.2'), 'arm64/v8.2');
  assert.ok(suitsPlatform({ os: 'linux', architecture: 'arm' }, parsePlatform('linux/arm/v6')));
  assert.ok(!suitsPlatform({ os: 'linux', architecture: 'arm', variant: 'v7' }, parsePlatform('linux/arm/v6')));
});

test('an invalid platform is rejected', () => {
  for (const text of ['', 'linux/', 'a/b/c/d', 'linux/arm 64']) {
    assert.throws(() => parsePlatform(text), { code: 'InvalidArgument', message: /use OS\/ARCHITECTURE/ }, text);
  }
});
