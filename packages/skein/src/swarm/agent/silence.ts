import { Code, ConnectError } from '@connectrpc/connect';
import { everyTick } from '../../base/index.ts';
import type { ManagerConnection } from '../identity/index.ts';

/** One pause and the time for an answer match the managers' election timeout. */
const pingMs = 1_000;
const answerTicks = 3;

/**
 * Pings a manager, and ends the connection if it does not answer. The pings of all nodes leave at the same tick, so they wake the
 * manager only once. Time counts in ticks, so a pause of this process is not blamed on the manager.
 * @param expectsAnswers false while the manager may be slow.
 */
export function watchSilence(
  connection: Pick<ManagerConnection, 'ping' | 'abort'>,
  expectsAnswers: () => boolean,
): Disposable {
  /** Undefined while no ping is under way. */
  let ticksWaited: number | undefined;
  return everyTick(pingMs, () => {
    if (!expectsAnswers()) return;
    if (ticksWaited === undefined) {
      ticksWaited = 0;
      connection.ping(() => {
        ticksWaited = undefined;
      });
    } else if (++ticksWaited >= answerTicks) connection.abort(new ConnectError('PING timed out', Code.Unavailable));
  });
}
