/**
 * Follows what users have set, such as a service's spec or a node's role. A manager has to show the last acknowledged value of
 * each setting, or one that a user has asked for since: a command without an answer may still have had its effect.
 */
import { NodeSpec_Availability, type ServiceSpec } from '../../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { NodeRole } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { containerOf } from '../../../packages/skein/src/swarm/manager/testing/volume-specs.ts';
import type { ReadTransaction } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Finding } from '../verdicts.ts';

export const [present, absent] = ['present', 'absent'];

export function serviceValue(spec: ServiceSpec | undefined): string {
  const replicas = spec?.mode.case === 'replicated' ? spec.mode.value.replicas : spec?.mode.case;
  return `${replicas} of ${containerOf(spec?.task).image}, forced ${spec?.task?.forceUpdate}`;
}
export const rolledBackValue = (spec: ServiceSpec | undefined): string => `rolled back to ${serviceValue(spec)}`;
export const nodeValue = (spec: { availability: NodeSpec_Availability; desiredRole: NodeRole } | undefined): string =>
  spec ? `${NodeSpec_Availability[spec.availability]} ${NodeRole[spec.desiredRole]}` : absent;
export const pathValue = (path: { wireguard: boolean; port: number } | undefined): string =>
  `${path?.wireguard ? 'wireguard' : 'vxlan'} ${path?.port || 4789}`;

/** Yields each setting with the ways to read it. */
function* settingsIn(tx: ReadTransaction): Generator<[string, string[]]> {
  for (const { spec } of tx.list('config')) yield [`config ${spec?.annotations?.name}`, [present]];
  for (const { spec } of tx.list('network')) yield [`network ${spec?.annotations?.name}`, [present]];
  for (const { id, spec } of tx.list('node')) yield [`node ${id}`, [nodeValue(spec)]];
  for (const { spec, previousSpec, updateStatus } of tx.list('service')) {
    // Only a rollback after a failed task leaves an updated service without a previous spec.
    const rolledBack = updateStatus && !previousSpec ? [rolledBackValue(spec)] : [];
    yield [`service ${spec?.annotations?.name}`, [serviceValue(spec), ...rolledBack]];
  }
  for (const { spec, wireguard, vxlanUdpPort: port } of tx.list('cluster')) {
    yield ['autolock', [String(spec?.encryptionConfig?.autoLockManagers ?? false)]];
    yield ['rotation', [String(spec?.caConfig?.forceRotate)]];
    yield ['data path', [pathValue(tx.rows('dataPathChange')[0]?.to), pathValue({ wireguard, port })]];
    yield ['last move', tx.rows('move').map(({ id }) => id)];
  }
}

export interface Change {
  readonly values: readonly string[];
  readonly askedAt: number;
  acknowledgedAt: number;
  isJudged: boolean;
}

interface World {
  readonly now: number;
  judge(rule: 'changes', violation: Finding, excuse?: Finding): void;
}

export class Changes {
  readonly #world: World;
  /** By setting, in the order in which managers got them. */
  readonly #changes = new Map<string, Change[]>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Call it when a manager gets the command. @param values each of them fulfils it. */
  ask(setting: string, values: readonly string[]): Change {
    const change = { values, askedAt: this.#world.now, acknowledgedAt: Infinity, isJudged: false };
    this.#changes.set(setting, [...(this.#changes.get(setting) ?? []), change]);
    return change;
  }

  /** @param begunAt when the user began to read. */
  judge(tx: ReadTransaction, begunAt: number): void {
    const stored = new Map(settingsIn(tx));
    for (const [setting, changes] of this.#changes) {
      const index = changes.findLastIndex(({ acknowledgedAt }) => acknowledgedAt < begunAt);
      const [last, found = [absent]] = [changes[index], stored.get(setting)];
      if (last === undefined) continue;
      const isKept = changes.slice(index).some(({ values }) => values.some((value) => found.includes(value)));
      // Each read checks each setting, but a change counts as one case.
      if (!isKept || !last.isJudged)
        this.#world.judge('changes', !isKept && `${setting} is "${found[0]}", not "${last.values[0]}"`);
      last.isJudged = true;
    }
  }

  /** A restore undoes the changes since the backup. */
  forgetSince(ms: number): void {
    for (const [setting, changes] of this.#changes)
      this.#changes.set(
        setting,
        changes.filter(({ askedAt }) => askedAt < ms),
      );
  }

  /** Call it after the last read. */
  end(): void {
    for (const { acknowledgedAt, isJudged } of [...this.#changes.values()].flat())
      if (acknowledgedAt < Infinity && !isJudged)
        this.#world.judge('changes', false, 'another change came before the next read');
  }
}
