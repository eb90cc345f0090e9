/** Runs the checks on a snapshot. Pure. */
import { checkAddresses } from './checks/addresses.ts';
import { checkBalancing } from './checks/balancing.ts';
import { checkConfinement } from './checks/confinement.ts';
import { checkControl } from './checks/control.ts';
import { checkEncryption } from './checks/encryption.ts';
import { checkHost } from './checks/host.ts';
import { checkLeftovers } from './checks/leftovers.ts';
import { checkListener } from './checks/listener.ts';
import { checkMembers } from './checks/members.ts';
import { checkNames } from './checks/names.ts';
import { checkPorts } from './checks/ports.ts';
import { checkRecords } from './checks/records.ts';
import { checkRows } from './checks/rows.ts';
import { checkTraffic } from './checks/traffic.ts';
import { checkMtu, checkTunnel } from './checks/tunnel.ts';
import { checkVersions } from './checks/versions.ts';
import { checkWireguard } from './checks/wireguard.ts';
import type { Snapshot } from './facts.ts';
import { allChecks, type CheckName, type DoctorReport, type Finding } from './types.ts';
import { View } from './view.ts';

const checks: Readonly<Partial<Record<CheckName, (view: View) => Finding[]>>> = {
  host: (view) => [...checkHost(view), ...checkConfinement(view)],
  control: checkControl,
  tunnel: (view) => [...checkWireguard(view), ...checkTunnel(view), ...checkEncryption(view)],
  mtu: checkMtu,
  members: checkMembers,
  records: checkRecords,
  rows: checkRows,
  balancing: checkBalancing,
  ports: checkPorts,
  listener: checkListener,
  names: checkNames,
  addresses: checkAddresses,
  leftovers: checkLeftovers,
  versions: checkVersions,
  traffic: checkTraffic,
};

export const availableChecks = allChecks.filter((name) => checks[name] !== undefined);

/** @returns the findings of one look, worst first. */
export function diagnose(snapshot: Snapshot, selected: readonly CheckName[] = availableChecks): Finding[] {
  const view = new View(snapshot);
  return selected.flatMap((name) => checks[name]?.(view) ?? []);
}

/** @returns the findings of the last snapshot that every snapshot has. A single look may see a change in progress. */
export function diagnoseAll(snapshots: readonly Snapshot[], selected?: readonly CheckName[]): Finding[] {
  const looks = snapshots.map((snapshot) => diagnose(snapshot, selected));
  const last = looks.pop() ?? [];
  return last.filter((finding) => looks.every((look) => look.some((other) => isSame(other, finding))));
}

const isSame = (one: Finding, other: Finding): boolean => one.check === other.check && one.subject === other.subject;

const order = { fail: 0, warn: 1, note: 2 } as const;

/** @returns the report on snapshots of one cluster, oldest first. */
export function reportOn(
  snapshots: readonly Snapshot[],
  selected: readonly CheckName[] = availableChecks,
  durationMs = 0,
): DoctorReport {
  const findings = diagnoseAll(snapshots, selected).sort((left, right) => order[left.severity] - order[right.severity]);
  const last = snapshots.at(-1);
  const { cluster } = last ?? {};
  return {
    findings,
    checks: selected,
    counted: {
      nodes: cluster?.nodes.length ?? last?.hosts.length ?? 0,
      ...(cluster && {
        services: cluster.services.length,
        tasks: cluster.tasks.filter(({ running }) => running).length,
      }),
    },
    worker: cluster === undefined && last?.node.id !== '',
    durationMs,
  };
}
