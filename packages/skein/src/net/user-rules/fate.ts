/** Follows a packet through the chains of a firewall. Pure. */
import type { Family } from '@skein/netlink';
import { baseChains, type Chain, type Firewall, matches, type Packet } from './rule.ts';

/** Both are set if the fate depends on a condition that is unknown. */
export interface Fate {
  /** The place of the first rule that may drop the packet. */
  readonly droppedBy: string | undefined;
  readonly mayPass: boolean;
}

interface Outcomes {
  droppedBy: string | undefined;
  accepts: boolean;
  /** The packet may leave the chain without a verdict. */
  returns: boolean;
}

/** @param packetAt returns the packet as a hook sees it, or undefined if the packet does not pass that hook. */
export function fateOf(
  firewall: Firewall,
  family: Family,
  packetAt: (hook: string, priority: number) => Packet | undefined,
): Fate {
  let droppedBy = firewall.unread[0];
  for (const chain of baseChains(firewall, family)) {
    const { hook } = chain;
    const packet = hook && chain.family !== 'bridge' && packetAt(hook.name, hook.priority);
    if (!packet) continue;
    const outcomes = walk(firewall, chain, packet, new Map());
    const dropped = outcomes.droppedBy ?? (outcomes.returns && hook.drops ? `the policy of ${chain.name}` : undefined);
    if (!outcomes.accepts && (hook.drops || !outcomes.returns)) return { droppedBy: dropped, mayPass: false };
    droppedBy ??= dropped;
  }
  return { droppedBy, mayPass: true };
}

/** The kernel refuses loops of chains. */
function walk(firewall: Firewall, chain: Chain, packet: Packet, known: Map<Chain, Outcomes>): Outcomes {
  const outcomes: Outcomes = { droppedBy: undefined, accepts: false, returns: false };
  for (const rule of chain.rules) {
    const { verdict, place } = rule;
    const answer = verdict !== undefined && matches(rule, packet);
    if (answer === false) continue;
    const next = firewall.chains.get(rule.calls ?? '');
    const called = next && known.getOrInsertComputed(next, () => walk(firewall, next, packet, known));
    outcomes.droppedBy ??= verdict === 'drop' || verdict === 'queue' ? place : called?.droppedBy;
    outcomes.accepts ||= verdict === 'accept' || verdict === 'queue' || verdict === 'translate' || !!called?.accepts;
    outcomes.returns ||= verdict === 'return' || (verdict === 'goto' && !!called?.returns);
    if (answer && !(verdict === 'jump' && called?.returns)) return outcomes;
  }
  return { ...outcomes, returns: true };
}
