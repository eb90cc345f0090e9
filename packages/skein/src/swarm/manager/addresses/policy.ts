/** The policy rules of the objects in the store. */
import { type Labels, type Rules, readLabels } from '../../../base/policy/index.ts';
import type { Network, Service } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isOverlay } from './networks.ts';
import { attachmentConfigs } from './services.ts';

export const labelsOf = (object: Service | Network | undefined): Labels => object?.spec?.annotations?.labels ?? {};
export const nameOf = (object: Service | Network): string => object.spec?.annotations?.name ?? '';

/** Cached by object: the store replaces an object when it changes. */
const cached = new WeakMap<Service | Network, Rules>();

export function rulesOf(object: Service | Network): Rules {
  const kind = object.$typeName.endsWith('.Service') ? 'service' : 'network';
  return cached.getOrInsertComputed(object, () => readLabels(kind, nameOf(object), labelsOf(object)).rules);
}

export function networkIdsOf(service: Service | undefined): string[] {
  return attachmentConfigs(service?.spec).map(({ target }) => target);
}

export const enforcesFrom = (object: Service | Network): boolean => rulesOf(object).from?.mode === 'enforce';

export function enforcesEgress(service: Service | undefined): boolean {
  return service !== undefined && rulesOf(service).egress?.mode === 'enforce';
}

/** Managers reject `from` on other networks, but earlier releases stored any label. */
export const canBeGuarded = (network: Network): boolean => isOverlay(network) && !network.spec?.ingress;

/**
 * @returns whether the network or one of its services enforces `from`. Then all members need a node that checks their
 * packets. An audit restricts no placement, because it must not change how a swarm runs.
 */
export function isEnforced(tx: ReadTransaction, network: Network): boolean {
  if (!canBeGuarded(network)) return false;
  return (
    enforcesFrom(network) ||
    tx.list('service').some((service) => enforcesFrom(service) && networkIdsOf(service).includes(network.id))
  );
}
