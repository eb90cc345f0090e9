import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { requests } from '../packages/skein/src/api/compatibility/index.ts';
import { hasDockerCli } from '../packages/skein/src/api/testing/fake-engine.ts';
import { commands } from './compatibility-page.ts';

/** @returns the flags that the installed client has. */
function flagsOf(command: string): string[] {
  const help = execFileSync('docker', [...command.split(' '), '--help'], { encoding: 'utf8' });
  return [...help.matchAll(/^ {2}(?:-\w, | {4})(--[a-z0-9-]+)/gm)].map((match) => match[1] ?? '');
}

test('docs/reference/compatibility.md lists every flag of the installed docker client', {
  skip: !hasDockerCli && 'no docker command',
}, () => {
  for (const { name, request, clientFlags } of commands) {
    const listed = new Set([
      ...Object.values(requests[request] ?? {}).map(({ flag }) => flag),
      ...Object.keys(clientFlags),
    ]);
    assert.deepEqual(
      flagsOf(name).filter((flag) => !listed.has(flag)),
      [],
      name,
    );
  }
});
