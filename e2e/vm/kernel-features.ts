/**
 * Tests that skip on kernels without a certain feature. `kernel.test.ts` runs each of them in a test machine, so the test
 * runner accepts these skips.
 */

/** The names of the tests, by file. `inGate` narrows them for the gate. `npm run test:long` runs all. */
export const kernelFeatureTests: Readonly<Record<string, { all: RegExp; inGate?: RegExp | false }>> = {
  'packages/netlink/src/bpf/bpf.host.test.ts': { all: /^the deprecated tcx functions/ },
  'packages/netlink/src/route/links.host.test.ts': { all: /^VLAN, dummy and ipvlan links|^the GSO size of a veth/ },
  // They never skip. But conntrack is a module there, and the verifier is older.
  'packages/skein/src/net/balancer/programs/programs.slow.test.ts': { all: /./, inGate: false },
  'packages/skein/src/net/balancer/programs/flow-cache.slow.test.ts': { all: /^(?!a reset)/, inGate: false },
  'packages/skein/src/net/overlay/encryption/encryption.host.test.ts': {
    all: /./,
    inGate: /over ipv4$|^keys rotate|^a host drops/,
  },
  'packages/skein/src/net/overlay/fast-path/fast-path.slow.test.ts': {
    all: /^segments of more than 64 KB travel whole/,
    inGate: false,
  },
  'packages/skein/src/net/overlay/fast-path/host-policies.host.test.ts': {
    all: /^the hosts' own IPsec encrypts/,
    inGate: false,
  },
  'packages/skein/src/net/local/macvlan/parent-driver.host.test.ts': {
    all: /^a VLAN link|^without a parent|an ipvlan network/,
  },
  'packages/skein/src/net/overlay/wireguard/underlay.host.test.ts': { all: /^the tunnel / },
};
