import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { SkeinError } from '../../base/index.ts';
import { type ServiceSpec, ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { ManagerStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import { partOf } from '../../base/testing.ts';
import type { ImageFacts } from '../../runtime/container/index.ts';
import { imagePinOf } from '../../swarm/manager/index.ts';
import { serviceSpec, setImage, TestCluster, withoutFeatures } from '../../swarm/manager/testing/cluster.ts';
import type { ManagerGroup, SwarmStatus } from '../../swarm/node/types.ts';
import { ImagePins } from './pins.ts';

const digest = (digit: number | string): string => `sha256:${String(digit).repeat(64)}`;
/** A later build has a higher number, and all of them are newer than the services. */
const build = (number: number): ImageFacts => ({
  id: digest(number),
  content: digest('abcdef'[number] ?? ''),
  platform: 'linux/amd64',
  taggedMs: 9e12 + number,
  isLocal: true,
});

/** The managers n1 and n2, and the service `app`. */
class Swarm extends TestCluster {
  /** Node ID → what any name means there. */
  readonly images: Record<string, ImageFacts | 'silent' | undefined> = {};
  current = async (): Promise<void> => {};
  readonly pins = new ImagePins({
    swarm: {
      control: () => this.control,
      status: () => partOf<SwarmStatus>({ nodeId: 'n1', controlAvailable: true, mayBeManager: true }),
      managerGroup: () => partOf<ManagerGroup>({ current: () => this.current() }),
    },
    queries: {
      nodes: () => [],
      ask: async (nodeId) => {
        const facts = this.images[nodeId];
        if (facts === 'silent') throw new SkeinError('Unavailable', 'timed out');
        return facts ? { ...facts } : null;
      },
    },
  });

  constructor() {
    super();
    for (const id of ['n1', 'n2'])
      this.addNode(id, (node) => Object.assign(node, { managerStatus: create(ManagerStatusSchema) }));
  }

  async create(image = 'app:latest', global = false): Promise<string[]> {
    const spec = serviceSpec('app', { image, global });
    const warnings = await this.pins.pin(spec);
    this.control.createService(spec);
    this.run(1_000);
    return warnings;
  }

  /** Sends the spec back as a client does, which never sees the pin. */
  async change(change: (spec: ServiceSpec) => void): Promise<string[]> {
    const service = this.control.findService('app');
    const spec = clone(ServiceSpecSchema, service.spec ?? assert.fail());
    Object.assign(spec.task?.runtime.value ?? {}, { imagePin: undefined });
    change(spec);
    const warnings = await this.pins.pin(spec, service);
    this.update(service.id, (stored) => Object.assign(stored, spec));
    this.run(20_000, 1_000);
    return warnings;
  }

  get yields(): boolean | undefined {
    return imagePinOf(this.control.findService('app').spec?.task)?.yields;
  }

  get pin(): string | undefined {
    return imagePinOf(this.control.findService('app').spec?.task)?.id;
  }
}

const force = ({ task }: ServiceSpec): void => void (task && task.forceUpdate++);
const resolved = (facts: ImageFacts) => (spec: ServiceSpec) => setImage(spec, `app:latest@${facts.content}`);

test('a name means its latest image on any manager, and a service follows only when its tasks are replaced', async () => {
  await using swarm = new Swarm();
  Object.assign(swarm.images, { n1: build(1), n2: build(2) });
  assert.match(
    (await swarm.create()).join(),
    /^tasks on host-n1 run the node's own build of app:latest\. .*@sha256:2+$/,
  );
  assert.equal(swarm.pin, digest(2));
  swarm.images.n1 = build(3);
  await swarm.change(({ annotations }) => Object.assign(annotations?.labels ?? {}, { a: 'b' }));
  assert.equal(swarm.pin, digest(2));
  await swarm.change(force);
  assert.equal(swarm.pin, digest(3));
  assert.deepEqual(swarm.pins.wanted(), new Set([digest(2), digest(3)]));
  swarm.images.n2 = build(4);
  assert.match((await swarm.change(resolved(build(4)))).join(), /^image app:latest was built or loaded on host-n2/);
  assert.deepEqual(
    swarm.running().map(({ spec }) => imagePinOf(spec)?.id),
    [digest(4)],
  );
});

test("an image that was pulled or pushed, and a registry's digest, stay with the registry", async () => {
  await using swarm = new Swarm();
  swarm.images.n1 = build(1);
  await swarm.create(`app:latest@${digest(9)}`);
  assert.equal(swarm.pin, undefined);
  await swarm.change((spec) => setImage(spec, 'app:latest'));
  assert.equal(swarm.pin, digest(1));
  swarm.images.n2 = { ...build(2), isLocal: false };
  assert.equal(await swarm.pins.resolve('app:latest', async () => true), undefined);
  await swarm.change(force);
  assert.equal(swarm.pin, undefined);
});

test('a service keeps its image if the manager that has it is away, or has lost the tag', async () => {
  await using swarm = new Swarm();
  Object.assign(swarm.images, { n1: build(1), n2: build(2) });
  await swarm.create();
  swarm.images.n2 = 'silent';
  assert.match((await swarm.change(force)).join(), /manager host-n2, which could not be asked: timed out/);
  assert.equal(swarm.pin, digest(2));
  Object.assign(swarm.images, { n1: undefined, n2: undefined });
  await swarm.change(force);
  assert.equal(swarm.pin, digest(2));
});

test('no task restarts because an earlier release made the service, or has updated it', async () => {
  await using swarm = new Swarm();
  await swarm.create();
  const ids = () => swarm.running().map(({ id }) => id);
  const unpinned = ids();
  swarm.images.n1 = { ...build(1), taggedMs: 0 };
  await swarm.change(resolved(build(1)));
  assert.deepEqual(ids(), unpinned);
  await swarm.change(force);
  const pinned = ids();
  assert.equal(swarm.pin, digest(1));
  swarm.update(swarm.control.findService('app').id, ({ task }) =>
    Object.assign(task?.runtime.value ?? {}, { imagePin: undefined }),
  );
  swarm.run(20_000, 1_000);
  assert.deepEqual(ids(), pinned);
});

test('nodes that cannot get images run a plain name with a warning, and never NAME@ID', async () => {
  await using swarm = new Swarm();
  swarm.addNode('old', withoutFeatures);
  swarm.images.n1 = build(1);
  assert.equal((await swarm.pins.resolve('app:latest', async () => false))?.digest, build(1).content);
  assert.equal((await swarm.pins.resolve('app:latest', async () => true))?.digest, digest(1));
  const nodes = () => swarm.running().map(({ nodeId }) => nodeId);
  assert.match((await swarm.create('app:latest', true)).join(), /^host-old cannot get images.* app:latest@sha256:1+$/);
  assert.deepEqual(nodes().sort(), ['n1', 'n2', 'old']);
  swarm.control.removeService(swarm.control.findService('app').id);
  assert.deepEqual(await swarm.create(`app:latest@${digest(1)}`, true), []);
  assert.deepEqual(nodes().sort(), ['n1', 'n2']);
});

test("nodes' own builds come first until a manager builds the name again", async () => {
  await using swarm = new Swarm();
  swarm.images.n1 = build(1);
  await swarm.create();
  await swarm.change(force);
  assert.equal(swarm.yields, true);
  swarm.images.n1 = build(2);
  await swarm.change(resolved(build(2)));
  assert.deepEqual([swarm.pin, swarm.yields], [digest(2), false]);
  await swarm.change((spec) => setImage(spec, `app:latest@${digest(2)}`));
  assert.equal(swarm.yields, false);
});

test("a migrated name is not a new build: it restarts nothing, and hides neither a node's build nor a registry's", async () => {
  await using swarm = new Swarm();
  await swarm.create();
  swarm.images.n2 = { ...build(2), taggedMs: 0 };
  assert.equal(await swarm.pins.resolve('app:latest', async () => true), undefined);
  await swarm.change(resolved(build(2)));
  assert.equal(swarm.pin, undefined);
  assert.deepEqual(swarm.pins.wanted(), new Set(['app:latest']));
  await swarm.change(force);
  assert.deepEqual([swarm.pin, swarm.yields], [digest(2), true]);
  swarm.images.n1 = { ...build(1), taggedMs: 0 };
  await swarm.change(resolved(build(1)));
  assert.equal(swarm.pin, digest(2));
});

test('a manager without a leader does not know which images services need', async () => {
  await using swarm = new Swarm();
  swarm.current = () => Promise.reject(new SkeinError('Unavailable', 'The swarm does not have a leader.'));
  await assert.rejects(
    swarm.pins.requireCurrent(new AbortController().signal),
    /cannot prune .* not have a leader\. "/,
  );
});

test('a registry that does not answer does not turn its service to a migrated image', async () => {
  await using swarm = new Swarm();
  swarm.images.n1 = { ...build(1), taggedMs: 0 };
  await swarm.create(`app:latest@${digest(9)}`);
  await swarm.change(resolved(build(1)));
  assert.equal(swarm.pin, undefined);
});
