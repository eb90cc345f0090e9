import type { Logger } from '../../base/index.ts';
import type { Audit, Layout } from '../../base/state/index.ts';

export interface AuditContext {
  readonly audit: Audit;
  readonly layout: Layout;
  readonly execRoot: string;
  /** Whether the user gives up all damaged files. */
  readonly givesUp: boolean;
  readonly setAside: (path: string) => void;
  /** Receives the IDs of running containers whose network was given up. */
  readonly toStop: Set<string>;
  readonly logger: Logger;
}
