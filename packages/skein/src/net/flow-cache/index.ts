/**
 * flow-cache: takes busy TCP connections of published ports past the host's firewall, 100 ms at a time.
 *
 * It owns two BPF programs on the host's links, and changes the conntrack entries of the connections that it admits. It stands
 * back while a rule of the user needs every packet. Without it, everything works the same, only slower.
 * docs/adr/0029-flow-cache.md has the reasons.
 */
export { FlowCache } from './flow-cache.ts';
