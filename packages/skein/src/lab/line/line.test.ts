import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Direction } from './direction.ts';
import { parseDelay, parseLoss } from './settings.ts';

test('a delay and a loss need their unit, and an error names the valid range', () => {
  assert.deepEqual(['80ms', '0.5s', '0', '10s'].map(parseDelay), [80, 500, 0, 10_000]);
  assert.deepEqual(['1%', '.5%', '0', '100%'].map(parseLoss), [1, 0.5, 0, 100]);
  for (const text of ['80', '', '-5ms', '11s', '1m', '80 ms', 'far'])
    assert.throws(() => parseDelay(text), {
      message: `invalid delay "${text}": use 0 to 10s with the unit ms or s, such as 80ms`,
    });
  for (const text of ['0.5', '', '-1%', '101%', '1,5%', '%'])
    assert.throws(() => parseLoss(text), {
      message: `invalid loss "${text}": use 0 to 100% with the percent sign, such as 0.5%`,
    });
});

test('frames take half of the delay, and keep their order when it shrinks', () => {
  const frames = new Direction();
  frames.send(Uint8Array.of(1), 0, { delayMs: 100, lossPercent: 0 });
  frames.send(Uint8Array.of(2), 10, { delayMs: 0, lossPercent: 0 });
  assert.equal(frames.due, 50);
  assert.deepEqual(
    [49, 50, 50, 50].map((now) => frames.receive(now)?.[0]),
    [undefined, 1, 2, undefined],
  );
  frames.send(Uint8Array.of(3), 60, { delayMs: 0, lossPercent: 0 });
  assert.equal(frames.receive(60)?.[0], 3);
});

function carried(frames: Direction, count: number, frame: Uint8Array, lossPercent: number): number {
  for (let sent = 0; sent < count; sent++) frames.send(frame, 0, { delayMs: 0, lossPercent });
  let arrived = 0;
  while (frames.receive(0)) arrived++;
  return arrived;
}

test('a line drops its share of the frames', () => {
  let draws = 0;
  const evenly = () => ((draws++ % 1000) + 0.5) / 1000;
  const arrived = [0, 0.5, 100].map((loss) => carried(new Direction(evenly), 1000, Uint8Array.of(0), loss));
  assert.deepEqual(arrived, [1000, 995, 0]);
});

test('a full line drops frames, and takes new ones when it is empty again', () => {
  const [frames, mebibyte] = [new Direction(), new Uint8Array(1024 * 1024)];
  assert.deepEqual([carried(frames, 100, mebibyte, 0), carried(frames, 100, mebibyte, 0)], [64, 64]);
});
