import assert from 'node:assert/strict';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ProjectFolder } from '../testing.ts';
import { keepExecutable } from './executable-files.ts';

const specWith = (Mode: number) => ({
  TaskTemplate: { ContainerSpec: { Configs: [{ File: { Name: '/start.sh', Mode } }] } },
});

async function modeOf(onDisk: number, { deployed = 0, fields = '' } = {}): Promise<number | undefined> {
  using folder = new ProjectFolder({
    'start.sh': '#!/bin/sh',
    'compose.yaml': `services: {web: {image: a, configs: [{source: start, target: /start.sh, ${fields}}]}}
configs: {start: {file: start.sh}}`,
  });
  chmodSync(join(folder.path, 'start.sh'), onDisk);
  const { stack } = await folder.load(['compose.yaml'], { compose: true });
  const spec = specWith(0o444);
  keepExecutable(stack, 'web', spec, deployed ? { Spec: specWith(deployed) } : undefined);
  return spec.TaskTemplate.ContainerSpec.Configs[0]?.File.Mode;
}

test('a script stays executable, unless the file gives it a mode', async () => {
  assert.equal(await modeOf(0o755), 0o555);
  assert.equal(await modeOf(0o644), 0o444);
  assert.equal(await modeOf(0o755, { fields: 'mode: 0o444' }), 0o444);
});

test('a deployed file keeps its mode, so that no task restarts', async () => {
  assert.equal(await modeOf(0o755, { deployed: 0o444 }), 0o444);
  assert.equal(await modeOf(0o644, { deployed: 0o555 }), 0o555);
});
