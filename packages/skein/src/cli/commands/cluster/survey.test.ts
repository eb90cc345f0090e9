import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import type { Server } from './server.ts';
import { survey } from './survey.ts';

/** At 1,800,000,000.25 s. As in uutils 0.8, which Ubuntu 26.04 has, %N ignores its width. */
const date = `date() { echo "\${1#+}" | sed 's/%s/1800000000/; s/%[0-9]*N/250000000/'; }`;

test("the survey reads a host's clock with uutils' date", async (context) => {
  context.mock.timers.enable({ apis: ['Date'], now: 1_800_000_000_250 });
  const run = async (script: string): Promise<string> => {
    const lines = script.split('\n').filter((line) => line.includes('$(date '));
    return execFileSync('sh', ['-c', [date, ...lines].join('\n')], { encoding: 'utf8', timeout: 60_000 });
  };
  const { clockMs } = (await survey({ run } as Pick<Server, 'run'> as Server)).facts;
  assert.ok(Math.abs(clockMs) <= 500, `the clock is ${clockMs} ms ahead`);
});
