/** The parts of the daemon that the alarms need. */
import type { Clock, Logger } from '../../base/index.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import type { NodeQueries } from '../../swarm/rpc/index.ts';
import type { Finding } from '../doctor/index.ts';
import type { Message } from './messages.ts';

export type Manager = Pick<Control, 'store' | 'recorder'>;

export interface AlarmOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly node: () => { readonly id: string; readonly hostname: string };
  /** Undefined on a worker. */
  readonly manager: () => Manager | undefined;
  readonly hasLeader: (signal: AbortSignal) => Promise<boolean>;
  readonly queries: Pick<NodeQueries, 'answer' | 'ask'>;
  /** Runs the doctor, unless a run has begun within `ageMs`. Never rejects. `began` is of `clock.elapsed`. */
  readonly look: (ageMs: number) => Promise<{ readonly findings: readonly Finding[]; readonly began: number }>;
  /** Whether this host cannot start tasks. Its store may be unable to say so. */
  readonly isUnfit: () => boolean;
  /** @throws SkeinError with a reason that does not quote the address. */
  readonly post: (address: string, message: Message, signal: AbortSignal) => Promise<void>;
}
