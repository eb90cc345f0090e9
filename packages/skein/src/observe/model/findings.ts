/** The doctor's report. */

/** All checks, in the order of the report. */
export const allChecks = [
  'host',
  'control',
  'tunnel',
  'mtu',
  'members',
  'records',
  'rows',
  'balancing',
  'ports',
  'listener',
  'names',
  'addresses',
  'leftovers',
  'versions',
  'https',
  'nodes',
  'services',
  'programs',
  'traffic',
] as const;
/** Checks that say that something does not work, whatever the cause. The others look for known causes. */
export const symptomChecks: readonly CheckName[] = ['nodes', 'services', 'programs', 'traffic'];
export type CheckName = (typeof allChecks)[number];

/** `fail`: connections fail. `warn`: they may fail. `note`: the doctor could not check everything, or has to wait. */
export type Severity = 'fail' | 'warn' | 'note';

/** The worst severity. `unknown`: nothing was found, but a check could not run. */
export type Verdict = 'pass' | 'unknown' | 'warn' | 'fail';

/** A cause that the evidence neither proves nor excludes. */
export type Possibility = {
  readonly cause: string;
  /** The command that tells it from the others, and the result that confirms it. */
  readonly test: string;
  /** What helps if the test confirms it. */
  readonly remedy?: string;
};

export type Finding = {
  /** The name of its declaration, such as `tunnel-silent`. */
  readonly kind?: string;
  readonly check: CheckName;
  readonly severity: Severity;
  /** The fault, without numbers that change: findings with the same subject are the same. */
  readonly subject: string;
  /** The users or services that notice it. */
  readonly affects?: string;
  /** Observations, without any conclusion. */
  readonly seen?: string;
  /** The experiments, each with its result. */
  readonly tested?: readonly string[];
  /** The cause, only if the evidence excludes all others that the doctor knows. */
  readonly because?: string;
  /** Otherwise the causes that remain, the most likely first. */
  readonly possible?: readonly Possibility[];
  /** `seen`, `because` and `possible` in one text, for programs that do not know these fields. */
  readonly cause?: string;
  /** A command if there is one. Without a known cause, it is the first test. */
  readonly remedy: string;
  /** The services or standalone containers, and the host names, that take part. */
  readonly about?: { readonly services?: readonly string[]; readonly nodes?: readonly string[] };
  /** The subject of another finding in the same report, if this one is only a symptom of it. */
  readonly symptomOf?: string;
  /** The facts behind it. */
  readonly evidence?: readonly string[];
  /** The checks that could not run everywhere because of it, and so have not passed. */
  readonly unchecked?: readonly CheckName[];
  /** One container with the trouble, its node, and the address that it uses. `formerName` had that address some minutes ago. */
  readonly connection?: {
    readonly nodeId: string;
    readonly name: string;
    readonly service: string;
    readonly address: string;
    readonly port: number;
    readonly formerName?: string;
  };
  /** The pair of services, if it is about their traffic. */
  readonly flow?: { readonly client: string; readonly server: string };
};

/** Event `findings` of `GET /skein/live`. */
export type FindingsUpdate = {
  /** Without notes, except those about checks that could not run. */
  readonly findings: readonly Finding[];
  readonly verdict: Verdict;
  /** When the doctor ran last, as ISO 8601. '' if it has not yet. */
  readonly checkedAt: string;
};

/** The round trips between hosts. */
export type RoundTrips = {
  /** The number of pairs of hosts that were measured. */
  readonly pairs: number;
  readonly shortestMs: number;
  readonly medianMs: number;
  /** Up to ten pairs with their host names, the longest first. */
  readonly longest: readonly { readonly nodes: readonly string[]; readonly milliseconds: number }[];
};

/** The result of all checks. */
export type DoctorReport = {
  readonly findings: readonly Finding[];
  readonly verdict: Verdict;
  readonly checks: readonly CheckName[];
  /** Numbers for the summary. Services and tasks are only known on a manager. */
  readonly counted: { readonly nodes: number; readonly services?: number; readonly tasks?: number };
  /** The doctor looked at this host only, because it is a worker. */
  readonly worker: boolean;
  /** Absent with a single host. */
  readonly roundTrips?: RoundTrips;
  readonly durationMs: number;
};

/** A finding has a cause, or possible ones, or needs neither because its subject says everything. */
export type Explanation = Pick<Finding, 'seen' | 'tested'> &
  (
    | { readonly because?: string; readonly possible?: never; readonly remedy: string }
    | { readonly because?: never; readonly possible: readonly Possibility[]; readonly remedy?: string }
  );
