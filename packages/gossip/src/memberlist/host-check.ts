import { type Clock, sleep } from '../runtime/index.ts';
import type { Address } from '../wire/index.ts';
import type { Channel } from './channel.ts';

/**
 * Connection attempts, one after the other, so that lost packets do not make a host look silent. Every node checks a suspect, and
 * one wrong verdict spreads to all.
 */
const TRIES = 6;

/**
 * Whether the host at an address answers within `timeout` ms. Its kernel accepts or refuses connections even while the
 * daemon is stopped, busy or down. Its containers are probably still running then.
 */
export async function hostAnswers(channel: Channel, clock: Clock, to: Address, timeout: number): Promise<boolean> {
  const over = new AbortController();
  let answers = false;
  const answered = (): void => {
    answers = true;
    over.abort();
  };
  for (let tried = 0; tried < TRIES && !answers; tried++) {
    channel.reach(to, over.signal).then(answered, () => {
      // The next attempt may succeed.
    });
    await sleep(clock, timeout / TRIES, over.signal);
  }
  over.abort();
  return answers;
}
