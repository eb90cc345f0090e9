/** The tests that may skip. Any other skip fails the run, so a missing tool cannot hide a test. */
import { kernelFeatureTests } from '../../e2e/vm/kernel-features.ts';

/** The names of the tests, by file. No test machine runs these instead. */
const otherSkips: Readonly<Record<string, RegExp>> = {
  // Weights need a disk with the I/O scheduler BFQ, and real-time budgets need cgroups of version 1.
  'e2e/core/options.test.ts': /: (block weight|block device weight|real time)$/,
  // This test needs a kernel without WireGuard.
  'packages/skein/src/net/overlay/wireguard/underlay.host.test.ts': /^a kernel without WireGuard is refused/,
};

export function isListedSkip(file: string, name: string): boolean {
  return [kernelFeatureTests[file], otherSkips[file]].some((names) => names?.test(name));
}
