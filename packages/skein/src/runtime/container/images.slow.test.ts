/** Images under a separate containerd: pulled from a registry on loopback, and loaded from both kinds of archives. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { EventBus, silentLogger } from '../../base/index.ts';
import { connectContainerd } from '../containerd/client.ts';
import { digestOf, mediaTypes } from '../registry/manifest.ts';
import { credentials, packImage, startRegistry } from '../registry/testing.ts';
import {
  type ContainerRuntime,
  type Images,
  openContainerRuntime,
  type PullProgress,
  type RegistryAuth,
} from './index.ts';
import { streamOf, tarOf } from './testing/image.ts';

describe('images', { timeout: 300_000 }, () => {
  let directory: string;
  let runtime: ContainerRuntime;
  let images: Images;
  let bottom: Buffer;
  let top: Buffer;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-images-'));
    const managed = { root: join(directory, 'root'), state: join(directory, 'run'), socket: join(directory, 'c.sock') };
    runtime = await openContainerRuntime({
      stateDirectory: join(directory, 'state'),
      runDirectory: join(directory, 'fifos'),
      containerd: { managed },
      events: new EventBus(),
      logger: silentLogger(),
      cgroupParent: '/skein-images-test',
    });
    images = runtime.images;
    bottom = await tarOf({ 'etc/a': 'a'.repeat(100_000) });
    top = await tarOf({ 'etc/b': 'b' });
  });

  after(async () => {
    await runtime?.[Symbol.asyncDispose]();
    await rm(directory, { recursive: true, force: true });
  });

  async function pull(reference: string, auth?: RegistryAuth): Promise<string[]> {
    const lines: PullProgress[] = [];
    for await (const line of images.pull(reference, auth ? { auth } : {})) lines.push(line);
    return lines.map(({ id, status }) => (id ? `${id}: ${status}` : status));
  }

  async function load(archive: Buffer): Promise<string> {
    let text = '';
    for await (const { stream } of images.load(streamOf(archive), {})) text += stream;
    return text;
  }

  async function clear(): Promise<void> {
    for (const { Id } of await images.list({}, { all: true, digests: true })) {
      await images.remove(Id, { force: true, noPrune: false });
    }
  }

  test('pulls the platform’s image with a token, and each layer only once', async () => {
    await using registry = await startRegistry('token');
    const added = registry.add('team/app', 'v1', [bottom, top]);
    const reference = `${registry.host}/team/app:v1`;
    await assert.rejects(pull(reference), /unauthorized: authentication required/);
    const lines = await pull(reference, credentials);
    assert.deepEqual(lines.slice(-2), [`Digest: ${added.index}`, `Status: Downloaded newer image for ${reference}`]);
    assert.equal(lines[0], `v1: Pulling from ${registry.host}/team/app`);
    const inspected = await images.inspect(reference);
    assert.equal(inspected.Id, added.config);
    assert.deepEqual(inspected.RepoTags, [reference]);
    assert.deepEqual(inspected.RepoDigests, [`${registry.host}/team/app@${added.index}`]);
    const history = await images.history(reference);
    assert.deepEqual(
      history.map((step) => step.CreatedBy),
      ['step 1', 'step 0'],
    );
    registry.requests.length = 0;
    const again = await pull(reference, credentials);
    assert.equal(again.at(-1), `Status: Image is up to date for ${reference}`);
    assert.ok(again.includes(`${added.layers[0]?.slice(7, 19)}: Already exists`), again.join('\n'));
    assert.ok(!again.some((line) => /Extracting|Pull complete/.test(line)), again.join('\n'));
    assert.deepEqual(
      registry.requests.filter((line) => added.layers.some((layer) => line.includes(layer))),
      [],
    );
    const byDigest = await pull(`${registry.host}/team/app@${added.index}`, credentials);
    assert.match(byDigest.at(-1) ?? '', /Status: /);
    const resolved = await images.resolve(reference, credentials);
    assert.equal(resolved.descriptor.digest, added.index);
    assert.deepEqual(resolved.platforms.map(({ architecture }) => architecture).includes('s390x'), true);
    const removed = await images.remove(reference, { force: false, noPrune: false });
    assert.deepEqual(
      removed.slice(0, 3).map((line) => Object.keys(line)[0]),
      ['Untagged', 'Untagged', 'Deleted'],
    );
    assert.deepEqual(await images.list({}, { all: true, digests: true }), []);
  });

  test('an image that is up to date costs no download of a manifest, and a moved tag is followed', async () => {
    await using registry = await startRegistry('token');
    const reference = `${registry.host}/app:v1`;
    const first = registry.add('app', 'v1', [bottom]);
    const asked = async (name: string): Promise<string[]> => {
      registry.requests.length = 0;
      await pull(name, credentials);
      return [...new Set(registry.requests.filter((line) => line.includes('/v2/app/')))];
    };
    await pull(reference, credentials);
    assert.deepEqual(await asked(reference), ['HEAD /v2/app/manifests/v1']);
    const second = registry.add('app', 'v1', [top]);
    assert.ok((await asked(reference)).includes('GET /v2/app/manifests/v1'));
    assert.equal(await images.find(reference), second.config);
    registry.add('app', 'v1', [bottom]);
    assert.deepEqual(await asked(reference), ['HEAD /v2/app/manifests/v1']);
    assert.equal(await images.find(reference), first.config);
    const otherPlatform = images.pull(reference, { auth: credentials, platform: 'linux/riscv64' });
    await assert.rejects(otherPlatform[Symbol.asyncIterator]().next(), /no matching manifest for linux\/riscv64/);
    registry.intercept = ({ method }, response) => method === 'HEAD' && Boolean(response.writeHead(405).end());
    assert.match((await pull(reference, credentials)).at(-1) ?? '', /up to date/);
    await clear();
  });

  test('an image counts as being in its registry only while each of its tags leads to it there', async () => {
    await using registry = await startRegistry('token');
    const reference = `${registry.host}/private:v1`;
    registry.add('private', 'v1', [bottom]);
    await pull(reference, credentials);
    const { Id: id, RepoDigests } = await images.inspect(reference);
    const isThere = (...names: string[]): Promise<boolean> =>
      images.spare.isInRegistry({ id, names, usedMs: 0 }, new AbortController().signal);
    assert.equal(await isThere(reference, ...RepoDigests), true);
    assert.equal(await isThere(reference), false);
    assert.equal(await isThere(reference, `${registry.host}/private:mine`, ...RepoDigests), false);
    registry.add('private', 'v1', [top]);
    assert.equal(await isThere(reference, ...RepoDigests), false);
    assert.equal(await isThere(...RepoDigests), true);
    await clear();
  });

  test('pulls all tags of a repository, and checks credentials', async () => {
    await using registry = await startRegistry('token');
    for (const tag of ['one', 'two', 'three']) registry.add('team/many', tag, [top]);
    await pull(`${registry.host}/team/many`, credentials);
    const [image] = await images.list({}, { all: true, digests: true });
    const names = ['one', 'three', 'two'].map((tag) => `${registry.host}/team/many:${tag}`);
    assert.deepEqual(image?.RepoTags, names);
    await clear();
    const login = { ...credentials, serveraddress: registry.host };
    const { signal } = new AbortController();
    await images.login(login, signal);
    await assert.rejects(images.login({ ...login, password: 'wrong' }, signal), { code: 'Unauthenticated' });
  });

  for (const authentication of ['token', 'basic'] as const) {
    test(`pushes with ${authentication} authentication, and each layer only once`, async () => {
      await using registry = await startRegistry(authentication);
      const reference = `${registry.host}/team/pushed:v1`;
      const id = await images.import(streamOf(top), { reference, changes: [], message: '' });
      const push = async (auth?: RegistryAuth): Promise<string[]> => {
        const lines: string[] = [];
        const options = { signal: new AbortController().signal, ...(auth && { auth }) };
        for await (const { status } of images.push(reference, options)) lines.push(status);
        return lines;
      };
      await assert.rejects(push(), /unauthorized|no basic auth credentials/);
      assert.ok((await push(credentials)).includes('Pushed'));
      const again = await push(credentials);
      assert.ok(again.includes('Layer already exists'), again.join('\n'));
      assert.match(again.at(-1) ?? '', /^v1: digest: sha256:[0-9a-f]{64} size: \d+$/);
      await clear();
      await pull(reference, credentials);
      assert.equal((await images.inspect(reference)).Id, id);
      await clear();
    });
  }

  test('pulls with basic authentication, and resumes an interrupted transfer', async () => {
    await using registry = await startRegistry('basic');
    const added = registry.add('app', 'latest', [bottom]);
    registry.cutOnce(added.layers[0] ?? '');
    await assert.rejects(pull(`${registry.host}/app`), /no basic auth credentials/);
    await pull(`${registry.host}/app`, credentials);
    assert.equal((await images.inspect(`${registry.host}/app`)).Id, added.config);
    await clear();
  });

  test('survives an outage of the registry between two downloads', async () => {
    await using registry = await startRegistry('none');
    const added = registry.add('app', 'latest', [bottom]);
    for (const digest of [added.config, ...added.layers]) registry.refuseOnce(digest);
    await pull(`${registry.host}/app`);
    assert.equal((await images.inspect(`${registry.host}/app`)).Id, added.config);
    await clear();
  });

  test('unpacks a layer while a later one is still on its way', async () => {
    await using registry = await startRegistry('none');
    const added = registry.add('overlap', 'v1', [bottom, top]);
    const [first, second = ''] = added.layers;
    const unpacked = Promise.withResolvers();
    registry.intercept = ({ url }, response) => {
      if (!url?.endsWith(second)) return false;
      void unpacked.promise.then(() => response.end(packImage([bottom, top]).blobs.get(second)));
      return true;
    };
    for await (const { id, status } of images.pull(`${registry.host}/overlap:v1`, {}))
      if (id === first?.slice(7, 19) && status === 'Pull complete') unpacked.resolve(undefined);
    assert.equal((await images.inspect(`${registry.host}/overlap:v1`)).Id, added.config);
    await clear();
  });

  test('a layer that fails ends the pull at once, although an earlier one never arrives', async () => {
    await using registry = await startRegistry('none');
    const [first = '', second = ''] = registry.add('stalled', 'v1', [bottom, top]).layers;
    registry.intercept = ({ url }) => url?.endsWith(first) === true;
    registry.corrupt(second);
    await assert.rejects(pull(`${registry.host}/stalled:v1`), new RegExp(second));
    assert.deepEqual(await images.list({}, { all: true, digests: true }), []);
  });

  test('rejects contents that do not match the digest', async () => {
    await using registry = await startRegistry('none');
    const added = registry.add('app', 'latest', [bottom]);
    registry.corrupt(added.layers[0] ?? '');
    await assert.rejects(pull(`${registry.host}/app`), /unexpected commit digest/);
    await assert.rejects(images.inspect(`${registry.host}/app`), /No such image/);
  });

  test('reports missing images and unreachable registries in Docker’s words', async () => {
    await using registry = await startRegistry('none');
    await assert.rejects(pull(`${registry.host}/none:v9`), {
      code: 'NotFound',
      message: `manifest for ${registry.host}/none:v9 not found: manifest unknown: manifest unknown`,
    });
    await registry[Symbol.asyncDispose]();
    await assert.rejects(
      pull(`${registry.host}/none`),
      /Get "http:.*": dial tcp 127\.0\.0\.1:\d+: connect: connection refused/,
    );
  });

  test('loads an archive of docker save', async () => {
    const config = {
      os: 'linux',
      architecture: 'amd64',
      rootfs: { type: 'layers', diff_ids: [digestOf(bottom), digestOf(top)] },
    };
    const archive = await tarOf({
      'one/layer.tar': bottom,
      'two/layer.tar': gzipSync(top),
      'config.json': JSON.stringify(config),
      'manifest.json': JSON.stringify([
        { Config: 'config.json', RepoTags: ['saved:1', 'saved:2'], Layers: ['one/layer.tar', 'two/layer.tar'] },
      ]),
    });
    assert.equal(await load(gzipSync(archive)), 'Loaded image: saved:1\nLoaded image: saved:2\n');
    assert.deepEqual((await images.inspect('saved:1')).RepoTags, ['saved:1', 'saved:2']);
    await images.tag('saved:1', 'other/name:v1');
    const [asked] = await images.list({ reference: ['other/*'] }, { all: false, digests: false });
    assert.deepEqual(asked?.RepoTags, ['other/name:v1']);
    await assert.rejects(load(archive.subarray(0, 700)), { code: 'InvalidArgument', message: 'unexpected EOF' });
    await assert.rejects(load(await tarOf({ 'manifest.json': '[{"Config":"none","Layers":[]}]' })), /none is missing/);
    await assert.rejects(load(await tarOf({ other: 'x' })), /open manifest.json: no such file or directory/);
    await clear();
  });

  test('loads an OCI archive with an index of platforms or a single image', async () => {
    const image = packImage([bottom, top]);
    const blobs = new Map([
      ...image.blobs,
      ...[...image.documents].map(([digest, { bytes }]) => [digest, bytes] as const),
    ]);
    const files = Object.fromEntries([...blobs].map(([digest, bytes]) => [`blobs/${digest.replace(':', '/')}`, bytes]));
    const layout = (digest: string, mediaType: string, name?: string): Promise<Buffer> =>
      tarOf({
        'oci-layout': '{"imageLayoutVersion":"1.0.0"}',
        ...files,
        'index.json': JSON.stringify({
          schemaVersion: 2,
          manifests: [
            {
              mediaType,
              digest,
              size: blobs.get(digest)?.length,
              annotations: name && { 'io.containerd.image.name': name },
            },
          ],
        }),
      });
    const named = await layout(image.index, mediaTypes.dockerManifestList, 'docker.io/library/oci:v1');
    assert.equal(await load(named), 'Loaded image: oci:v1\n');
    const forPlatform = async (platform: string): Promise<void> => {
      for await (const _ of images.load(streamOf(named), { platform }));
    };
    await forPlatform('linux');
    await assert.rejects(forPlatform('linux/s390x'), /the archive has no image .*oci:v1 for platform linux\/s390x/);
    const unnamed = await layout(image.manifest, mediaTypes.dockerManifest);
    assert.equal(await load(unnamed), `Loaded image ID: ${image.config}\n`);
    assert.equal((await images.inspect('oci:v1')).Id, image.config);
    await clear();
  });

  const imported = (layer: Buffer, reference: string) =>
    images.import(streamOf(layer), { reference, changes: [], message: '' });
  const saved = async (name: string, base?: string) =>
    await buffer(await images.save([name], new AbortController().signal, base));
  const archiveOf = (layers: Buffer[], entry: object, files: Record<string, Buffer>) =>
    tarOf({
      ...files,
      'config.json': JSON.stringify({ rootfs: { type: 'layers', diff_ids: layers.map(digestOf) } }),
      'manifest.json': JSON.stringify([{ Config: 'config.json', ...entry }]),
    });

  test('an ID never becomes a name', async () => {
    const [id, other] = [await imported(bottom, 'one'), await imported(top, 'other')];
    const refusal = { code: 'InvalidArgument', message: /refusing to create an ambiguous tag/ };
    for (const name of [id, `docker.io/library/${id}`, 'sha256', id.slice(0, 19)]) {
      await assert.rejects(images.tag(other, name), refusal);
      await assert.rejects(imported(top, name), refusal);
      await assert.rejects(pull(name), refusal);
    }
    for (const name of [id, id.slice(0, 19)]) assert.doesNotMatch((await saved(name)).toString(), /"RepoTags":\[/);
    const named = (name: string) => archiveOf([top], { RepoTags: [name], Layers: ['top'] }, { top });
    assert.match(await load(await named(id)), /^Loaded image ID: /);
    await assert.rejects(load(await named(id.slice(0, 19))), refusal);
    assert.equal(await images.find(id), id);
    await clear();
  });

  test('an ID that an earlier release has stored as a name hides no image, and goes with its own', async () => {
    const [id, other] = [await imported(bottom, 'one'), await imported(top, 'other')];
    using containerd = connectContainerd(join(directory, 'c.sock'));
    const { image } = await containerd.images.get({ name: other });
    for (const name of [id, id.slice(0, 19)])
      await containerd.images.create({ image: { ...(image ?? assert.fail()), name: `docker.io/library/${name}` } });
    assert.deepEqual([await images.find(id), await images.find(id.slice(0, 19))], [id, id]);
    await images.remove(id, { force: false, noPrune: false });
    await assert.rejects(images.find(id), { code: 'NotFound' });
    await clear();
    assert.deepEqual((await containerd.images.list({})).images, []);
  });

  test('removing another platform of an image removes nothing', async () => {
    const id = await imported(top, 'kept');
    const remove = (platform: string, force = true) =>
      images.remove('kept', { force, noPrune: false, platforms: [platform] });
    await assert.rejects(remove('linux/s390x'), /does not provide the specified platform \(linux\/s390x\)/);
    await assert.rejects(remove('linux', false), /--force/);
    assert.deepEqual((await remove('linux'))[1], { Deleted: id });
  });

  test('an archive may lack only the layers that this host has', async () => {
    const upper = await archiveOf([bottom, top], { RepoTags: ['upper:1'], Layers: ['bottom', 'top'] }, { top });
    await assert.rejects(load(upper), /bottom is missing/);
    await assert.rejects(load(await archiveOf([bottom, top], { Layers: ['bottom'] }, { bottom })), /length mismatch/);
    await assert.rejects(load(await tarOf({ 'manifest.json': '[]' })), /it has no image/);
    await imported(bottom, 'base');
    assert.equal(await load(upper), 'Loaded image: upper:1\n');
    assert.ok((await saved('upper:1')).length > bottom.length);
    assert.ok((await saved('upper:1', 'base')).length < bottom.length);
    await clear();
  });

  test('a damaged archive of an image that this host has does not replace the good one', async () => {
    const archive = (layer: Buffer) => archiveOf([bottom], { RepoTags: ['good:1'], Layers: ['layer'] }, { layer });
    await load(await archive(bottom));
    const before = await saved('good:1');
    await assert.rejects(load(await archive(Buffer.from(bottom).fill('x', 5_000, 5_001))), /invalid diffID/);
    assert.ok((await saved('good:1')).equals(before));
    await load(await archive(gzipSync(bottom)));
    await clear();
  });

  test('a migrated name has no time until it is given again', async () => {
    await images.tag(await imported(top, 'first'), 'moved', { isMigrated: true });
    assert.equal((await images.exchange.describe('moved'))?.taggedMs, 0);
    await imported(bottom, 'moved');
    assert.notEqual((await images.exchange.describe('moved'))?.taggedMs, 0);
    await clear();
  });

  test('removing an image removes its layers from containerd', async () => {
    const changes = ['CMD ["a", "b"]', 'HEALTHCHECK --interval=5s --retries=2 CMD true', 'ONBUILD RUN x'];
    await images.import(streamOf(bottom), { reference: 'gone', changes, message: 'why' });
    const { Id, Comment, Config } = await images.inspect('gone');
    assert.equal(Comment, 'why');
    const { Cmd, Healthcheck, OnBuild } = Config as Record<string, unknown>;
    assert.deepEqual([Cmd, OnBuild], [['a', 'b'], ['RUN x']]);
    assert.deepEqual(Healthcheck, { Test: ['CMD-SHELL', 'true'], Interval: 5e9, Retries: 2 });
    const removed = await images.remove('gone', { force: false, noPrune: false });
    assert.deepEqual(removed, [{ Untagged: 'gone:latest' }, { Deleted: Id }, { Deleted: digestOf(bottom) }]);
    await assert.rejects(
      images.import(streamOf(top), { changes: ['RUN x'], message: '' }),
      /run is not a valid change command/,
    );
  });
});
