import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deploymentLabel, prebuiltLabel } from '../../base/containers/compose-labels.ts';
import type { EngineClient, ServiceSpec } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { imageLabel } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import { withChosenBuilds } from './build-choice.ts';
import { nameFingerprint } from './build-sources.ts';
import type { Reporter } from './reporter.ts';

const name = 'vendor/server:1';

interface Situation {
  readonly image?: string;
  readonly policy?: string | undefined;
  readonly local?: { Id: string; RepoDigests?: string[] };
  readonly isInRegistry?: boolean;
  /** The ID of the latest build under the name. */
  readonly latest?: string;
  readonly deployed?: ServiceSpec;
  readonly isLimited?: boolean;
  readonly build?: boolean;
}

/** @returns where the service's image comes from, and the messages. */
async function choice({ image = name, policy, build = false, ...swarm }: Situation) {
  const answers: Record<string, unknown> = {
    images: swarm.local,
    distribution: swarm.isInRegistry && { Descriptor: { digest: 'sha256:released' } },
    [nameFingerprint(name)]: swarm.latest && { Image: swarm.latest },
  };
  const get = async (path: string) => {
    const [, first = '', , fingerprint = ''] = path.split('/');
    if (swarm.isLimited && first !== 'distribution') throw new EngineError(403, 'ci has the role deploy');
    const answer = answers[first] ?? answers[fingerprint];
    if (!answer) throw new EngineError(404, 'not found');
    return answer;
  };
  const list = async () => (swarm.deployed ? [{ Spec: swarm.deployed }] : []);
  const lines: string[] = [];
  const note = (line: string): number => lines.push(line);
  const target = {
    client: { get, list } as unknown as EngineClient,
    reporter: { say: note, warn: note } as unknown as Reporter,
  };
  const stack = { name: 'app', services: { web: { image, build: {}, pull_policy: policy } } } as unknown as Stack;
  const { web } = (await withChosenBuilds(target, stack, { credentials: () => ({}), build })).services;
  const isLocal = swarm.local && !web?.image?.includes('@');
  assert.equal(web?.deploy?.labels?.[prebuiltLabel], web?.build ? undefined : 'true');
  return { source: web?.build ? 'build' : isLocal ? 'local' : 'registry', said: lines.join('\n') };
}

const sourceOf = async (situation: Situation): Promise<string> => (await choice(situation)).source;
const loaded = { Id: 'sha256:loaded' };
const pulled = { Id: 'sha256:pulled', RepoDigests: ['vendor/server@sha256:released'] };
const deployedWith = (id: string, labels = {}): ServiceSpec => ({
  Name: 'app_web',
  Labels: { [imageLabel]: name, [deploymentLabel]: '1', ...labels },
  TaskTemplate: { ContainerSpec: { Image: `${name}@${id}` } },
});

test('a service with image and build gets the image that Compose 5.5.1 runs', async () => {
  const places = [{}, { local: loaded }, { isInRegistry: true }, { local: loaded, isInRegistry: true }];
  for (const [policy, expected] of [
    [undefined, 'build local registry local'],
    ['missing', 'build local registry local'],
    ['daily', 'build local registry local'],
    ['always', 'build local registry registry'],
    ['never', 'build local build local'],
    ['build', 'build build build build'],
  ]) {
    const sources = await Promise.all(places.map((place) => sourceOf({ ...place, policy })));
    assert.equal(sources.join(' '), expected, policy);
  }
  assert.equal(await sourceOf({ local: pulled, policy: 'always', isInRegistry: true, build: true }), 'build');
  assert.equal(await sourceOf({ image: 'app-web', local: loaded, isInRegistry: true }), 'build');
});

test("a deployment's own build follows its sources, until the user pulls a release", async () => {
  const pushed = { ...pulled, Id: 'sha256:built' };
  const deployed = deployedWith('sha256:built');
  for (const policy of [undefined, 'missing', 'never']) {
    const common = { policy, isInRegistry: true };
    assert.equal(await sourceOf({ ...common, deployed, local: pushed }), 'build');
    assert.equal(await sourceOf({ ...common, deployed }), 'build', 'on another manager');
    assert.equal(await sourceOf({ ...common, latest: pushed.Id, local: pushed }), 'build', 'after stack rm');
    assert.equal(await sourceOf({ ...common, deployed, latest: pushed.Id, local: pulled }), 'local');
  }
});

test('an existing image stays in use at the next deployment, also while the registry is down', async () => {
  const deployed = deployedWith(loaded.Id, { [prebuiltLabel]: 'true' });
  assert.equal(await sourceOf({ deployed, local: loaded }), 'local');
  for (const policy of [undefined, 'always']) assert.equal(await sourceOf({ deployed, policy }), 'registry');
});

test('a client that may not build uses the pushed image, or learns the remedy', async () => {
  const { source, said } = await choice({ isLimited: true, policy: 'build' });
  assert.equal(source, 'registry');
  assert.match(said, /^Service app_web uses image vendor\/server:1 without a build: this client may not build/);
  await assert.rejects(choice({ isLimited: true, image: 'app-web' }), /service web needs a build.*push.*"image"/);
  await assert.rejects(choice({ isLimited: true, build: true }), /deploy without --build/);
});
