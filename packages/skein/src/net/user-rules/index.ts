/**
 * user-rules: reads the firewall rules of other programs, in nft and in both kinds of iptables, and tells what they do with a
 * packet. Published ports, the flow cache and the doctor follow these answers. It changes no rule.
 */
export { type Fate, fateOf } from './fate.ts';
export { placeOf } from './from-nft.ts';
export { foreignTableNames, readFirewall } from './read.ts';
export { baseChains, type Chain, type Firewall, matches, type Packet, type Rule, stranger, tcpFlags } from './rule.ts';
export { sampledRules } from './sampled.ts';
export { UserRules } from './user-rules.ts';
