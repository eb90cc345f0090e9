/**
 * How tests observe the fields of requests. Every supported field of every request has a probe: `index.ts` lists them.
 *
 * Probes share a container or service, so that a hundred fields take a few seconds. A probe that would disturb others
 * names a group, and shares with that group only. Each numbered set has probes that get along: they set different
 * fields, and at most one of them ends the container.
 */

/** One field of a request that creates a container or a service: a value, and what then happens. */
export interface Probe {
  /** The field's value, or several fields by path if one alone has no effect. */
  readonly value: unknown;
  /** Further fields by path that the effect needs. */
  readonly also?: Readonly<Record<string, unknown>>;
  /** Shell command on the host before the container is created. */
  readonly prepare?: string;
  /** Shell command in the container. */
  readonly run?: string;
  /** Shell command on the container's host. `$id` is the container, `$pid` its first process. */
  readonly host?: string;
  /** Like `host`, but repeated until it prints what is expected. */
  readonly until?: string;
  /** For services: shell command on a manager that changes the new service. `$service` is its name. */
  readonly act?: string;
  /** For services: shell command on a manager, repeated until it prints what is expected. */
  readonly manager?: string;
  /** What the command prints. */
  readonly prints: string | RegExp;
  readonly group?: string;
  /** The engine's answer on a host whose kernel cannot do this. */
  readonly unless?: RegExp;
}

/** Any other request: a script that makes it. The shell command `see` is repeated until it prints what is expected. */
export interface Story {
  readonly act?: string;
  readonly see: string;
  readonly prints: string | RegExp;
}

/** A test elsewhere that observes a field. Its file has a test with this title. */
export interface ObservedBy {
  /** Path from the root of the repository. */
  readonly file: string;
  readonly test: string;
}

/** The probes of one request by field. A string names the field whose probe observes this one as well. */
export type Probes<Kind = Probe> = Readonly<Record<string, Kind | ObservedBy | string>>;

/** Each of `fields` is observed by the same test. */
export const observedBy = (file: string, test: string, fields: readonly string[]): Probes<never> =>
  Object.fromEntries(fields.map((field) => [field, { file, test }]));

export const isMatch = (seen: string, prints: string | RegExp): boolean =>
  typeof prints === 'string' ? seen === prints : prints.test(seen);

const isProbe = <Kind extends object>(probe: Kind | ObservedBy | string): probe is Kind =>
  typeof probe === 'object' && !('test' in probe);

/** @returns the probes that this table defines by itself. */
export function ownProbes<Kind extends object>(probes: Probes<Kind>): [string, Kind][] {
  return Object.entries(probes).filter((entry): entry is [string, Kind] => isProbe(entry[1]));
}

/** @returns the probes that share a container or service, by group. */
export function groupsOf(probes: Probes): Map<string, [string, Probe][]> {
  const groups = new Map<string, [string, Probe][]>();
  for (const [field, probe] of ownProbes(probes)) {
    const group = probe.group ?? 'everything else';
    groups.set(group, [...(groups.get(group) ?? []), [field, probe]]);
  }
  return groups;
}
