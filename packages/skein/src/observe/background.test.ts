import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '../base/index.ts';
import { BackgroundDoctor } from './background.ts';
import { updateOf } from './doctor/index.ts';
import type { Doctor } from './examine.ts';

test('docker info says how old its warnings are, unless they are new', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  const findings = [{ check: 'tunnel', severity: 'fail', subject: 'UDP 4789 does not arrive', remedy: '' }];
  const doctor = { examine: async () => ({ report: { findings } }) } as unknown as Doctor;
  using background = new BackgroundDoctor({ doctor, isManager: () => true, logger: silentLogger() });
  t.mock.timers.tick(30_000);
  await turn();
  assert.deepEqual(background.warnings(), ['WARNING: UDP 4789 does not arrive. Run "skein doctor" for the cause.']);
  t.mock.timers.tick(8 * 60_000);
  assert.deepEqual(background.warnings(), [
    'WARNING: UDP 4789 does not arrive (8 min ago). Run "skein doctor" for the cause.',
  ]);
});

test('nothing has passed before the first run, or after a run that failed', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  const examine = t.mock.fn(async () => ({ report: { findings: [] } }));
  const doctor = { examine } as unknown as Doctor;
  using background = new BackgroundDoctor({ doctor, isManager: () => true, logger: silentLogger() });
  const verdictAfter = async (ms: number): Promise<string> => {
    t.mock.timers.tick(ms);
    await turn();
    return updateOf(background).verdict;
  };
  assert.equal(await verdictAfter(0), 'unknown');
  assert.equal(await verdictAfter(30_000), 'pass');
  examine.mock.mockImplementation(() => Promise.reject(new Error('containerd does not answer')));
  assert.equal(await verdictAfter(60_000), 'unknown');
});
