/**
 * Tests that skip on kernels without a certain feature. `kernel.long.ts` runs each of them in a test machine, so the test
 * runner accepts these skips.
 */

/** The names of the tests, by file. */
export const kernelFeatureTests: Readonly<Record<string, RegExp>> = {
  'packages/netlink/src/bpf/bpf.host.test.ts': /^the deprecated tcx functions/,
  'packages/netlink/src/route/links.host.test.ts': /^VLAN, dummy and ipvlan links|^the GSO size of a veth/,
  // They never skip. But conntrack is a module there, and the verifier is older.
  'packages/skein/src/net/balancer/programs/programs.slow.test.ts': /./,
  'packages/skein/src/net/balancer/programs/flow-cache.slow.test.ts': /^(?!a reset)/,
  'packages/skein/src/net/overlay/encryption/encryption.host.test.ts': /./,
  'packages/skein/src/net/overlay/fast-path/fast-path.slow.test.ts': /^segments of more than 64 KB travel whole/,
  'packages/skein/src/net/overlay/fast-path/host-policies.host.test.ts': /^the hosts' own IPsec encrypts/,
  'packages/skein/src/net/local/macvlan/parent-driver.host.test.ts': /^a VLAN link|^without a parent|an ipvlan network/,
  'packages/skein/src/net/overlay/wireguard/underlay.host.test.ts': /^the tunnel /,
};
