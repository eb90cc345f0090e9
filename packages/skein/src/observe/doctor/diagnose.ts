/** Runs the checks on a snapshot. Pure. */

import type { Snapshot } from '../model/facts.ts';
import { allChecks, type CheckName, type DoctorReport, type Finding, symptomChecks } from '../model/findings.ts';
import { withSymptoms } from './causes.ts';
import { checkAddresses } from './checks/addresses.ts';
import { checkPrograms, checkStandalone } from './checks/applications.ts';
import { checkBalancing } from './checks/balancing.ts';
import { checkBpf } from './checks/bpf.ts';
import { checkClients } from './checks/clients.ts';
import { checkCondition } from './checks/condition.ts';
import { checkConfinement } from './checks/confinement.ts';
import { checkConnections } from './checks/connections.ts';
import { checkControl } from './checks/control.ts';
import { checkEncryption } from './checks/encryption.ts';
import { checkHost } from './checks/host.ts';
import { checkHttps } from './checks/https.ts';
import { checkLeftovers } from './checks/leftovers.ts';
import { checkLinks } from './checks/links.ts';
import { checkListener } from './checks/listener.ts';
import { checkLookups } from './checks/lookups.ts';
import { checkMembers } from './checks/members.ts';
import { checkNames } from './checks/names.ts';
import { checkNodes } from './checks/nodes.ts';
import { checkPlugins } from './checks/plugins.ts';
import { checkDenials, checkEnforcement, checkPolicyNames } from './checks/policy.ts';
import { checkPorts } from './checks/ports.ts';
import { checkLoss, checkPublished } from './checks/probes.ts';
import { checkRecords } from './checks/records.ts';
import { checkSingleRepairs } from './checks/repairs.ts';
import { checkRescues } from './checks/rescues.ts';
import { checkRows } from './checks/rows.ts';
import { checkServices } from './checks/services.ts';
import { checkSettings } from './checks/settings.ts';
import { checkStrain } from './checks/strain.ts';
import { checkTraffic } from './checks/traffic.ts';
import { checkMtu, checkTunnel } from './checks/tunnel.ts';
import { checkTwins } from './checks/twins.ts';
import { checkVersions } from './checks/versions.ts';
import { checkVolumes } from './checks/volumes.ts';
import { checkWebhook } from './checks/webhook.ts';
import { checkWireguard } from './checks/wireguard.ts';
import { findingKind } from './kind.ts';
import { roundTripsOf } from './round-trips.ts';
import { isProblem, verdictOf } from './verdict.ts';
import { View } from './view.ts';

const checks: Readonly<Partial<Record<CheckName, (view: View) => Finding[]>>> = {
  host: (view) => [
    ...checkCondition(view),
    ...checkHost(view),
    ...checkConfinement(view),
    ...checkBpf(view),
    ...checkPlugins(view),
  ],
  control: checkControl,
  tunnel: (view) => [...checkWireguard(view), ...checkTunnel(view), ...checkEncryption(view)],
  mtu: checkMtu,
  members: checkMembers,
  records: checkRecords,
  rows: (view) => [...checkRows(view), ...checkSingleRepairs(view), ...checkLinks(view), ...checkEnforcement(view)],
  balancing: checkBalancing,
  ports: (view) => [...checkPorts(view), ...checkClients(view)],
  listener: checkListener,
  names: (view) => [...checkNames(view), ...checkPolicyNames(view)],
  addresses: (view) => [...checkAddresses(view), ...checkTwins(view)],
  leftovers: checkLeftovers,
  versions: checkVersions,
  https: checkHttps,
  nodes: (view) => [...checkNodes(view), ...checkWebhook(view)],
  services: (view) => [...checkServices(view), ...checkVolumes(view), ...checkRescues(view)],
  programs: (view) => [...checkPrograms(view), ...checkStandalone(view), ...checkStrain(view)],
  traffic: (view) => [
    ...checkLoss(view),
    ...checkTraffic(view),
    ...checkConnections(view),
    ...checkLookups(view),
    ...checkSettings(view),
    ...checkPublished(view),
    ...checkDenials(view),
  ],
};

export const availableChecks = allChecks.filter((name) => checks[name] !== undefined);

/** @returns the findings of one look, worst first. */
export function diagnose(snapshot: Snapshot, selected: readonly CheckName[] = availableChecks): Finding[] {
  const view = new View(snapshot);
  return [...selected.flatMap((name) => checks[name]?.(view) ?? []), ...uncheckedHosts(view, selected)];
}

const notChecked = findingKind(
  { name: 'host-not-checked', check: 'control', reports: 'a node whose facts are missing, so the verdict is unknown' },
  (subject: string, seen: string) => ({
    severity: 'note',
    subject,
    seen,
    remedy: 'run skein doctor again when it answers',
  }),
);

const notConfirmed = findingKind(
  {
    name: 'not-confirmed',
    check: 'control',
    reports: 'a finding whose node has missed the earlier look, so the verdict is unknown',
  },
  (subject: string, late: readonly string[]) => ({
    severity: 'note',
    subject: `not confirmed: ${subject}`,
    seen: `it was seen only once: ${late.join(', ')} missed the earlier look`,
    remedy: 'run skein doctor again',
  }),
);

/** All checks but `services` and `https` need the facts of each host. A dockerd never has any, and `versions` says so. */
function uncheckedHosts(view: View, selected: readonly CheckName[]): Finding[] {
  const unchecked = selected.filter((name) => name !== 'services' && name !== 'https');
  const check = unchecked.includes('control') ? 'control' : unchecked[0];
  if (check === undefined) return [];
  const note = (subject: string, seen: string): Finding => ({ ...notChecked(subject, seen), check, unchecked });
  const notes = view.snapshot.silent
    .filter(({ answers }) => answers)
    .map(({ address, busy, alive, reason }) => ({
      ...note(
        `${view.host(address)} was not checked`,
        busy && alive ? 'it was too busy to answer, or is too far away' : reason,
      ),
      about: { nodes: [view.host(address)] },
    }));
  const unseen = view.unseenNodes();
  if (unseen === undefined) return notes;
  const verb = unseen.addresses.length === 1 ? 'was' : 'were';
  return [...notes, note(`${unseen.names} ${verb} not checked`, 'the doctor can only ask nodes that the gossip knows')];
}

/** @returns the findings of the last snapshot that an earlier one has, too. A single look may see a change in progress. */
export function diagnoseAll(snapshots: readonly Snapshot[], selected?: readonly CheckName[]): Finding[] {
  const looks = snapshots.map((snapshot) => diagnose(snapshot, selected));
  const last = looks.pop() ?? [];
  const earlier = new Set(looks.flat().map(keyOf));
  const isLasting = (each: Finding): boolean =>
    looks.length === 0 || each.unchecked !== undefined || earlier.has(keyOf(each));
  const seenOnce = last.filter((each) => !isLasting(each) && isProblem(each));
  return [...last.filter(isLasting), ...unconfirmed(snapshots, seenOnce, selected)];
}

/** @returns notes on the findings that no earlier look could have had, because their host missed it. */
function unconfirmed(snapshots: readonly Snapshot[], seenOnce: readonly Finding[], selected?: readonly CheckName[]) {
  const last = snapshots.at(-1);
  const answered = new Set(snapshots.slice(0, -1).flatMap(({ hosts }) => hosts.map(({ node }) => node.id)));
  const late = last?.hosts.filter(({ node }) => !answered.has(node.id)) ?? [];
  if (last === undefined || late.length === 0 || seenOnce.length === 0) return [];
  const without = diagnose({ ...last, hosts: last.hosts.filter((host) => !late.includes(host)) }, selected);
  const ofOthers = new Set(without.map(({ subject }) => subject));
  const hostnames = late.map(({ node }) => node.hostname);
  return seenOnce
    .filter(({ subject }) => !ofOthers.has(subject))
    .map(({ check, subject }): Finding => ({ ...notConfirmed(subject, hostnames), check, unchecked: [check] }));
}

/** One outage may have another symptom at each look: a task that is missing at first may then run and fail. */
const keyOf = (finding: Finding): string =>
  isProblem(finding) && symptomChecks.includes(finding.check) ? finding.check : `${finding.check} ${finding.subject}`;

const order = { fail: 0, warn: 1, note: 2 } as const;

/** @returns the report on snapshots of one cluster, oldest first. */
export function reportOn(
  snapshots: readonly Snapshot[],
  wanted: readonly CheckName[] = availableChecks,
  durationMs = 0,
): DoctorReport {
  const last = snapshots.at(-1);
  const { cluster } = last ?? {};
  // Only managers have services to check, and only some swarms have HTTPS. If nothing else is wanted, the check runs anyway.
  const idle = [...(cluster ? [] : ['services']), ...(last?.https ? [] : ['https'])];
  const selected = wanted.filter((name) => !idle.includes(name) || wanted.length === 1);
  const findings = withSymptoms(
    diagnoseAll(snapshots, selected).sort((left, right) => order[left.severity] - order[right.severity]),
  );
  const roundTrips = last && roundTripsOf(new View(last));
  return {
    findings,
    verdict: verdictOf(findings),
    checks: selected,
    counted: {
      nodes: cluster?.nodes.length ?? last?.hosts.length ?? 0,
      ...(cluster && {
        services: cluster.services.length,
        tasks: cluster.tasks.filter(({ running }) => running).length,
      }),
    },
    worker: cluster === undefined && last?.node.id !== '',
    ...(roundTrips && { roundTrips }),
    durationMs,
  };
}
