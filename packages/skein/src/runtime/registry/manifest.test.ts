import assert from 'node:assert/strict';
import { test } from 'node:test';
import { digestOf, manifestType, mediaTypes, parseImageConfig, parseIndex, parseManifest } from './manifest.ts';

const bytes = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
const blob = { digest: digestOf(''), size: 0 };

test('documents are read as Go reads them: null is missing, and names have any case', () => {
  const config = parseImageConfig(
    bytes({
      author: null,
      Architecture: 'amd64',
      variant: null,
      config: {
        env: ['A=1'],
        Labels: { a: null },
        Volumes: { '/v': null },
        Healthcheck: { Interval: null },
        Own: null,
      },
      rootfs: { type: 'layers', diff_ids: null },
      history: [null, { created: null, comment: 'c' }],
    }),
  );
  assert.deepEqual(config, {
    architecture: 'amd64',
    os: 'linux',
    config: { Env: ['A=1'], Labels: { a: '' }, Volumes: { '/v': null }, Healthcheck: {}, Own: null },
    rootfs: { type: 'layers', diff_ids: [] },
    history: [{}, { comment: 'c' }],
  });
  assert.deepEqual(parseManifest(bytes({ mediaType: null, config: blob, layers: null })).layers, []);
  assert.equal(parseIndex(bytes({ manifests: [{ ...blob, platform: null }] })).manifests[0]?.platform, undefined);
  assert.throws(() => parseImageConfig(bytes({ author: 1 })), /image config is malformed: author: /);
});

test('the kind of a manifest does not depend on Content-Type', () => {
  const { dockerManifest, ociIndex, ociManifest } = mediaTypes;
  assert.equal(manifestType(bytes({ mediaType: dockerManifest }), 'text/plain'), dockerManifest);
  assert.equal(manifestType(bytes({ manifests: [] }), 'application/json'), ociIndex);
  assert.equal(manifestType(bytes({ config: blob }), ''), ociManifest);
  assert.throws(() => manifestType(bytes({ schemaVersion: 1 }), ''), /schema 1/);
  assert.throws(() => manifestType(Buffer.from('<html>'), 'text/html'), /\(text\/html\) is malformed: it is not JSON/);
});
