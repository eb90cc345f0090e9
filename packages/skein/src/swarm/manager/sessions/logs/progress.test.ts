import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { LogMessageSchema, LogStream } from '../../../../base/swarmkit/gen/logbroker_pb.js';
import { type LogFilter, Progress } from './progress.ts';

/** Each word is a line: the task's letter, the time, `!` for stderr, and a name. @returns the accepted words. */
function send(filter: LogFilter, words: string): string {
  const lineOf = (word: string) =>
    create(LogMessageSchema, {
      context: { taskId: word.slice(0, 1) },
      timestamp: { nanos: Number.parseInt(word.slice(1), 10) },
      stream: word.includes('!') ? LogStream.STDERR : LogStream.STDOUT,
    });
  return words
    .split(' ')
    .filter((word) => filter(lineOf(word)))
    .join(' ');
}

const cases = [
  ['each task resumes at its own line', 1, 'a5 b2 a6', 2n, 'a3 a5 a6 a7 b2 b3 c4', 'a7 b3 c4'],
  ['lines with one time are counted', 0, 'a5x a5y', 5n, 'a5x a5y a5z a6', 'a5z a6'],
  ['a tail may begin among lines with one time', 2, 'a5y a5z', 5n, 'a5w a5x a5y a5z a6', 'a6'],
  ['lines before the tail stay hidden in the other stream', 1, 'a5 b1', 1n, 'a2! a5 a6! b1', 'a6!'],
  ['the streams may be out of order', 0, 'a5 a4! a7', 4n, 'a5 a4! a7 a6!', 'a6!'],
  ['a request without a tail is repeated', undefined, 'a1 a2', undefined, 'a1 a2 a3 b1', 'a3 b1'],
  ['the clock may go back while a node is connected', 0, 'a5 a3', 3n, 'a3 a4 a1', 'a4 a1'],
] as const;

for (const [name, tail, before, since, replay, expected] of cases) {
  test(name, () => {
    const progress = new Progress(tail, 0n);
    assert.equal(send(progress.newFilter(), before), before);
    assert.equal(progress.resumeTime(), since);
    assert.equal(send(progress.newFilter(), replay), expected);
  });
}

test('late lines of the old call are delivered once', () => {
  const progress = new Progress(0, 0n);
  const [old, next] = [progress.newFilter(), progress.newFilter()];
  const got = [send(old, 'a1'), send(next, 'a1 a2'), send(old, 'a2 a3'), send(next, 'a3 a4')];
  assert.deepEqual(got, ['a1', 'a2', 'a3', 'a4']);
});

test('without a known task, only a tail of 0 resumes at the first request', () => {
  const progress = new Progress(0, 7n);
  send(progress.newFilter(), 'a9');
  progress.forget('a');
  assert.equal(progress.resumeTime(), 7n);
  assert.equal(new Progress(5, 7n).resumeTime(), undefined);
});
