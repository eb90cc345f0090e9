import type { CountedAttempt, EgressConnection, Rule } from '../../base/policy/index.ts';
import type { OverlayContainer } from '../overlay/types.ts';

/** A task of a service on this host. */
export interface EgressTask {
  readonly service: string;
  readonly container: OverlayContainer;
  /** It is on internal networks, and may connect to nothing outside, whatever its service's rule says. */
  readonly onlyAnswers?: boolean;
}

export interface RuledTask extends EgressTask {
  readonly rule: Rule;
}

export type EgressCount = Extract<CountedAttempt, EgressConnection>;
