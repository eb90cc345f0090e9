import assert from 'node:assert/strict';
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { Replication } from '../../../replication/index.ts';
import { LeaderWatch } from './leader-watch.ts';

/** A replication that only knows who leads. */
function group(leaderId: string) {
  let notify = (): void => {};
  const known: { leaderId: string | undefined } = { leaderId };
  const replication = {
    get state() {
      return known.leaderId === undefined ? 'leaderless' : 'following';
    },
    get leaderId() {
      return known.leaderId;
    },
    watch: (listener: () => void) => {
      notify = listener;
      return () => {};
    },
  };
  const elect = (nodeId: string | undefined): void => {
    known.leaderId = nodeId;
    notify();
  };
  return { watch: new LeaderWatch<object>(replication as unknown as Replication, 'own'), elect };
}

const never = new AbortController().signal;

test('a connection to the leader lasts through an election that it wins again', async () => {
  const { watch, elect } = group('first');
  const connection = await watch.connect('first', never, async () => new PassThrough());
  elect(undefined);
  elect('first');
  await setImmediate();
  assert.equal(connection.destroyed, false);
  elect('second');
  await once(connection, 'close');
});

test('a connection to a leader that nobody replaces ends after a while', async () => {
  const { watch, elect } = group('first');
  const connection = await watch.connect('first', never, async () => new PassThrough(), 20);
  elect(undefined);
  await once(connection, 'close');
});

test('an attempt to reach a leader whose host is gone ends when another manager leads', async () => {
  const { watch, elect } = group('first');
  const attempt = watch.connect('first', never, async (signal) => {
    await once(signal, 'abort');
    throw new Error('given up');
  });
  elect(undefined);
  elect('second');
  await assert.rejects(attempt, /given up/);
});
