/** Policy rules that are not in force, that name nobody, or that deny much. Their findings belong to the existing checks. */
import type { DenialFacts, TrafficFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

/** Attempts in a minute. Fewer are what rules are for. */
const frequent = 10;
const mostFindings = 10;

const notInForce = findingKind(
  { name: 'policy-not-in-force', check: 'rows', reports: 'policy that a host does not enforce', standsAlone: true },
  (hostname: string, problems: readonly string[]) => ({
    severity: 'fail',
    subject: `policy rules are not in force on ${hostname}`,
    affects: 'forbidden connections may pass, and new tasks may fail',
    seen: problems.join('; '),
    remedy: `skeind retries every ten seconds: read its log on ${hostname}`,
    about: { nodes: [hostname] },
  }),
);

const outdated = findingKind(
  { name: 'policy-outdated', check: 'rows', reports: 'a host that enforces an old version of the policy' },
  (hostname: string, version: string, wanted: string) => ({
    severity: 'warn',
    subject: `${hostname} enforces an old version of the policy rules`,
    seen: `it has ${version || 'none'}, the managers have ${wanted || 'none'}`,
    remedy: 'skein policy status',
    about: { nodes: [hostname] },
  }),
);

/** Only a note: a name may be that of a standalone container, or of a stack that comes later. */
const unknownName = findingKind(
  { name: 'policy-name-unknown', check: 'names', reports: 'a name in a policy label that matches no service (a note)' },
  (subject: string) => ({
    severity: 'note',
    subject,
    remedy: 'correct the label, unless it names a standalone container or a future service',
  }),
);

const denies = findingKind(
  {
    name: 'policy-denies',
    check: 'traffic',
    reports: 'policy denies a connection 10 times in a minute',
    standsAlone: true,
  },
  ({ client, server, port, count, reason, command }: DenialFacts) => ({
    severity: 'warn',
    subject: `policy denies connections from ${client} to ${server} (${port})`,
    affects: `${count} attempts in the last minute`,
    because: reason,
    remedy: command === undefined ? 'skein policy status' : `if they are wanted: ${command}`,
    about: { services: [client, server] },
  }),
);

export function checkEnforcement(view: View): Finding[] {
  const wanted = view.snapshot.cluster?.policy?.version;
  return view.hosts.flatMap(({ node: { hostname }, policy }) => {
    if (policy === undefined) return [];
    const { version, problems } = policy;
    return [
      ...(problems.length > 0 ? [notInForce(hostname, problems)] : []),
      ...(wanted !== undefined && version !== wanted ? [outdated(hostname, version, wanted)] : []),
    ];
  });
}

export const checkPolicyNames = (view: View): Finding[] =>
  (view.snapshot.cluster?.policy?.warnings ?? []).map((subject) => unknownName(subject));

const denialsOf = (view: View): DenialFacts[] => view.hosts.flatMap(({ policy }) => policy?.denials ?? []);

/** @returns whether denials explain why these connections fail. */
export function isDenied(view: View, { client, server, ports }: TrafficFacts): boolean {
  const denials = view.hosts
    .flatMap(({ policy }) => policy?.denied ?? policy?.denials ?? [])
    .filter(
      // Denials of `skein.policy.egress` have no network, and an address or `host` as their server.
      (denial) =>
        denial.client === client && (denial.server === server || (denial.network === '' && server === 'outside')),
    );
  return denials.length > 0 && (ports.length === 0 || denials.some(({ port }) => ports.includes(port)));
}

/** Denials are counted for a minute, also those of a client that has been removed since. */
function isGone(view: View, client: string): boolean {
  const exists = view.hosts.some(({ containers }) => containers.some(({ name }) => name === client));
  return client !== 'unknown' && !exists && view.isRemoved(client);
}

export function checkDenials(view: View): Finding[] {
  const judged = denialsOf(view).filter(
    ({ client, server }) => !isGone(view, client) && ![client, server].some((name) => view.skips(name, 'traffic')),
  );
  const groups = Map.groupBy(judged, ({ client, server, port }) => `${client} ${server} ${port}`).values();
  const sums = [...groups].flatMap(([first, ...others]) =>
    first === undefined ? [] : { ...first, count: others.reduce((sum, { count }) => sum + count, first.count) },
  );
  return sums
    .filter(({ count }) => count >= frequent)
    .sort((left, right) => right.count - left.count)
    .slice(0, mostFindings)
    .map((denial) => denies(denial));
}
