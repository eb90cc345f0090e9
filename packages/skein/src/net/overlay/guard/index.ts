/**
 * guard: enforces `skein.policy.from` on the overlay networks of this host.
 *
 * It owns the programs (guard.bpf.c) on the links of a guarded network's namespace, and their maps. `base/policy/` decides, and the
 * maps hold its answers for the members of the network. Unlike the fast path, it fails closed: without it, no port goes up.
 */
export { Enforcement } from './enforcement.ts';
export { enforceAll, type GuardedEndpoint, NetworkGuard } from './network-guard.ts';
export { attachSourceCheck, detachSourceCheck, hasSourceCheck } from './source-check.ts';
export { probeGuard } from './support.ts';
