/** Compose 5 judges files with one small change each. SKEIN_PART selects all changes with that text, in place of a sample. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CommandError } from '../../packages/skein/src/base/command-error.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { checkAsManager } from '../../packages/skein/src/compose/index.ts';
import { ProjectFolder } from '../../packages/skein/src/compose/testing.ts';
import { currentCompose } from '../support/compose.ts';
import { type Change, changes, otherFiles } from './compose-reading/changes.ts';

/** Compose's errors for what docs/reference/stack-files.md#mistakes accepts. */
const tolerated =
  /items at \d and \d are equal|volumes\.data\.labels must|container_name 'x'|(version|memory|driver_opts\.\w+|logging\.options\.\S+) must be/;

/** `compose config` lets these pass, but Skein may refuse them. They have no clear meaning. */
const meaningless = /^{"include"|"external":{"x"|:1\.5[,}]|"(path|source|target)":""|^{"volumes":{.*"name":""/;
/** The output of `compose config` loses these values. */
const unprintable = /"(count":0|mode":-1|content":""|capabilities":\[\]|shm_size":1\.5)|"source":"","target":"\/dev/;

const defaults: Readonly<Record<string, unknown>> = { Protocol: 'tcp', PublishMode: 'ingress' };

/** Leaves out what `compose config` does not print: empty values, defaults, repeated items and unset arguments. */
function essence(value: unknown, key = ''): unknown {
  // Compose 5 prints no `create_host_path` if it is true.
  if (value === defaults[key] || key === 'CreateMountpoint') return undefined;
  if (typeof value !== 'object' || value === null) return value || undefined;
  const entries = Object.entries(value).map(([name, item]) => [name, essence(item, name)] as const);
  const kept = entries.filter(([, item]) => item !== undefined && !String(item).startsWith('/run/secrets/'));
  if (kept.length === 0) return undefined;
  return Array.isArray(value) ? new Set(kept.map(([, item]) => item)) : Object.fromEntries(kept);
}

async function read(folder: ProjectFolder, text: string) {
  folder.write({ 'compose.yaml': text });
  try {
    const { stack, effect } = await folder.load(['compose.yaml'], { compose: true, profiles: ['one'] });
    checkAsManager(stack);
    return { effect: essence(effect) };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return { error: error.message };
  }
}

async function judge(folder: ProjectFolder, { name, text }: Change): Promise<void> {
  const ours = await read(folder, text);
  const options = { cwd: folder.path, env: {}, encoding: 'utf8', timeout: 60_000 } as const;
  const { status, stdout, stderr, error } = spawnSync(
    currentCompose.path,
    ['-p', 'app', '--profile', 'one', 'config'],
    options,
  );
  assert.ifError(error);
  if (status !== 0) return assert.ok(ours.error || tolerated.test(stderr), `Compose refuses it: ${stderr}`);
  if (unprintable.test(name) || (meaningless.test(name) && ours.error)) return;
  const theirs = await read(folder, stdout);
  // If both are refused, the value has the right type, and an engine would refuse it.
  assert.deepEqual(ours.effect, theirs.effect, ours.error ?? theirs.error);
}

test('Skein refuses what Compose refuses, and reads the rest alike', { skip: currentCompose.skip }, async () => {
  using folder = new ProjectFolder(otherFiles);
  const part = process.env.SKEIN_PART;
  const sample = await fc.sample(fc.noBias(fc.constantFrom(...changes)), { seed: testSeed(), numRuns: 700 });
  const differences: string[] = [];
  for (const change of part ? changes.filter(({ name }) => name.includes(part)) : new Set(sample))
    await judge(folder, change).catch((error) => differences.push(`${change.name}\n${error.message}`));
  assert.equal(differences.length, 0, differences.join('\n\n'));
});
