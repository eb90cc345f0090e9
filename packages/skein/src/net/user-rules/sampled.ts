/** Finds the rules that need every packet of an open TCP connection, and would get only a sample from the flow cache. Pure. */
import { baseChains, type Chain, type Firewall, matches, type Packet, tcpFlags } from './rule.ts';

const cached: Packet = {
  family: 'ipv4',
  protocol: 'tcp',
  state: 'established',
  isTranslated: true,
  flags: ['ack', 'ack psh'].map(tcpFlags),
};
const forwardingHooks = ['ingress', 'prerouting', 'forward', 'postrouting'];
/** To a bridge, a routed packet is the host's own. */
const bridgeHooks = ['prerouting', 'input', 'output', 'postrouting'];

/** @returns the places of the rules. Those after one that accepts all open connections see none of their packets anyway. */
export function sampledRules(firewall: Firewall): string[] {
  const found = new Set<string>();
  const accepting = new Map<Chain, boolean>();
  const acceptsAll = ({ rules }: Chain): boolean => {
    let mayHaveLeft = false;
    for (const rule of rules) {
      const answer = matches(rule, cached);
      if (answer === false) continue;
      if (rule.needsAll) found.add(rule.place);
      const next = firewall.chains.get(rule.calls ?? '');
      const accepts = next ? accepting.getOrInsertComputed(next, acceptsAll) : rule.verdict === 'accept';
      const leaves = !accepts && (rule.verdict === 'return' || rule.verdict === 'goto');
      if (answer && (accepts || leaves)) return accepts && !mayHaveLeft;
      mayHaveLeft ||= leaves;
    }
    return false;
  };
  for (const chain of baseChains(firewall, 'ipv4').filter(seesRoutedPackets)) acceptsAll(chain);
  return [...found];
}

/** A NAT chain sees only first packets. */
const seesRoutedPackets = ({ family, hook }: Chain): boolean =>
  hook?.isNat === false && (family === 'bridge' ? bridgeHooks : forwardingHooks).includes(hook.name);
