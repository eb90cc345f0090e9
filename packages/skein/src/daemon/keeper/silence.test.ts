import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Look, Silence } from './silence.ts';

/** @returns the verdict on up to an hour of looks, and the second in which it came. */
function judge(lookAt: (second: number) => Look) {
  const silence = new Silence();
  for (let second = 1; second <= 3600; second++) {
    const verdict = silence.add(lookAt(second));
    if (verdict) return `${verdict} ${second}`;
  }
  return 'none';
}

test('a daemon that does nothing, or only computes, hangs after 50 looks', () => {
  const verdicts = ['T', 'D', 'S'].map((state) => judge(() => ({ state, cpuMs: 700, switches: 9 })));
  assert.deepEqual(verdicts, ['stopped 50', 'waiting 50', 'waiting 50']);
  assert.equal(
    judge((second) => ({ state: 'R', cpuMs: second * 1000, switches: second })),
    'looping 51',
  );
});

test('a daemon does not hang while it waits for a processor, for a slow disk or for a debugger', () => {
  assert.deepEqual(
    [
      judge(() => ({ state: 'R', cpuMs: 700, switches: 9 })),
      judge((second) => ({ state: 'D', cpuMs: 700, switches: second })),
      judge(() => ({ state: 't', cpuMs: 700, switches: 9 })),
    ],
    ['none', 'none', 'none'],
  );
});

test('with a twentieth of a processor, a daemon has twenty times as long', () => {
  assert.equal(
    judge((second) => ({ state: 'R', cpuMs: second * 50, switches: second })),
    'looping 1001',
  );
});
