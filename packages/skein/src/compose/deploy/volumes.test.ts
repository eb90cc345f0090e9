import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineClient, ServiceSpec, VolumeCheck } from '../../base/engine-api/index.ts';
import { partOf } from '../../base/testing.ts';
import { serviceSpec } from '../convert/service.ts';
import { ProjectFolder } from '../testing.ts';
import { changesOf } from './changes.ts';
import type { ImageOptions } from './services.ts';
import type { Target } from './target.ts';
import { withLastingData } from './volumes.ts';

/** @returns the specs that the manager was asked about, and that of `a` with the manager's answer. */
async function prepared(architectures: string[], Nodes: VolumeCheck['Nodes'] = []) {
  using folder = new ProjectFolder({
    'compose.yaml': '{services: {a: {image: i, volumes: ["x:/x"]}, b: {image: i}}, volumes: {x: {}}}',
  });
  const { stack } = await folder.load([], { compose: true });
  const asked: ServiceSpec[] = [];
  const client = {
    list: async () => architectures.map((Architecture) => ({ Description: { Platform: { Architecture } } })),
    get: async () => ({ Platforms: [{ architecture: 'arm64', os: 'linux' }] }),
    post: async (_: string, { body }: { body: { Services: ServiceSpec[] } }): Promise<VolumeCheck> => {
      asked.push(...body.Services);
      return { Groups: [], Nodes, Ties: [], Errors: [], Warnings: [] };
    },
  } as unknown as EngineClient;
  const result = await withLastingData(
    partOf<Target>({ client }),
    stack,
    partOf<ImageOptions>({ resolveImage: 'always' }),
  );
  return { asked, spec: serviceSpec(stack.name, 'a', result) };
}

test('the manager hears of the platforms of images with volumes, if the nodes differ', async () => {
  const platformsOn = async (...architectures: string[]) =>
    (await prepared(architectures)).asked.map(({ TaskTemplate }) => TaskTemplate?.Placement?.Platforms);
  assert.deepEqual(await platformsOn('x86_64', 'aarch64'), [[{ Architecture: 'arm64', OS: 'linux' }], undefined]);
  assert.deepEqual(await platformsOn('x86_64', 'x86_64'), [undefined, undefined]);
});

test('the planned node becomes a label, and that label alone updates no service', async () => {
  const [planned, plain] = [await prepared([], [{ Services: ['app_a'], NodeID: 'n2' }]), await prepared([])];
  assert.equal(planned.spec.Labels?.['skein.stack.node'], 'n2');
  assert.deepEqual(changesOf(planned.spec, plain.spec, new Map()), []);
  assert.deepEqual(changesOf(plain.spec, planned.spec, new Map()), []);
});
