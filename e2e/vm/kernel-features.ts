/**
 * Tests that skip on kernels without a certain feature. `kernel.test.ts` runs each of them in a test machine, so the test
 * runner accepts these skips.
 */

/** The names of the tests, by file. */
export const kernelFeatureTests: Readonly<Record<string, RegExp>> = {
  'packages/netlink/src/bpf/bpf.test.ts': /^the deprecated tcx functions/,
  'packages/netlink/src/route/links.test.ts': /^VLAN, dummy and ipvlan links|^the GSO size of a veth/,
  'packages/skein/src/net/overlay/encryption/encryption.test.ts': /./,
  'packages/skein/src/net/overlay/fast-path/fast-path.test.ts': /^segments of more than 64 KB travel whole/,
  'packages/skein/src/net/overlay/fast-path/host-policies.test.ts': /^the hosts' own IPsec encrypts/,
  'packages/skein/src/net/local/macvlan/parent-driver.test.ts': /^a VLAN link|^without a parent|an ipvlan network/,
  'packages/skein/src/net/overlay/wireguard/underlay.test.ts': /^the tunnel is created/,
};
