import assert from 'node:assert/strict';
import { chmodSync, mkdtempDisposableSync, renameSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { EngineClient } from '../../base/engine-api/index.ts';
import type { ComposeBuild } from '../read/schema.ts';
import { packContext } from './build-context.ts';
import { fingerprintOf, imagesIn } from './build-sources.ts';

test('the images of a Dockerfile are found, unless only a build can tell', () => {
  const cases: readonly (readonly [dockerfile: string, images: string[] | undefined])[] = [
    ['FROM node AS node\nFROM node\nfrom scratch', ['node']],
    [
      'FROM --platform=$BUILDPLATFORM \\\n# note\n  a:1 as One\nFROM one\nCOPY --from=0 x y\nCOPY --from=b x y',
      ['a:1', 'b'],
    ],
    ['FROM a\nRUN --mount=type=bind,from=b,target=/b --mount=from=c,target=/c true', ['a', 'b', 'c']],
    [`ARG GIVEN=1 OWN="2" EMPTY\nFROM a:$GIVEN-\${OWN}-\${EMPTY:-3}`, ['a:given-2-3']],
    ['FROM a\nADD files.tar $HOME\nRUN <<END\nfrom os import path\nEND', ['a']],
    ['FROM a:$TARGETARCH', undefined],
    ['ARG B=b\nFROM a\nARG B=c\nCOPY --from=$B x y', undefined],
    ['FROM a\nADD https://example.org/file /', undefined],
    ['FROM a\nADD $SOURCE /', undefined],
    ['# escape=`\nFROM a', undefined],
  ];
  for (const [dockerfile, images] of cases)
    assert.deepEqual(imagesIn(dockerfile, { GIVEN: 'given' }), images, dockerfile);
});

test('the fingerprint changes with each source, but not with times or ignored files', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'skein-sources-'));
  const at = (name: string): string => join(folder.path, name);
  const files = { Dockerfile: 'FROM base', '.dockerignore': 'log', file: 'one' };
  for (const [name, text] of Object.entries(files)) writeFileSync(at(name), text);
  const base = { Id: 'local', Descriptor: { digest: 'remote' } };
  const client = { get: async () => base } as unknown as EngineClient;
  const build: ComposeBuild = {};
  const read = async () => fingerprintOf(client, build, await packContext({ context: folder.path }), () => ({}));

  const seen = new Set([await read()]);
  utimesSync(at('file'), 1, 1);
  writeFileSync(at('log'), 'ignored');
  assert.ok(seen.has(await read()));
  const changes = [
    () => writeFileSync(at('file'), 'two'),
    () => chmodSync(at('file'), 0o755),
    () => renameSync(at('file'), at('other')),
    () => writeFileSync(at('Dockerfile'), 'FROM base\nUSER 1'),
    () => Object.assign(base, { Id: 'loaded again' }),
    () => Object.assign(build, { pull: true }),
    () => Object.assign(base.Descriptor, { digest: 'pushed again' }),
    () => Object.assign(build, { args: { A: '1' } }),
    () => Object.assign(build, { labels: { A: '1' } }),
    () => Object.assign(build, { target: 'last' }),
  ];
  for (const change of changes) {
    change();
    const fingerprint = await read();
    assert.ok(fingerprint && !seen.has(fingerprint), String(change));
    seen.add(fingerprint);
  }
});
