import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { defaultSeccomp } from './seccomp.ts';
import { customSeccomp } from './seccomp-profile.ts';
import type { SeccompSpec } from './types.ts';

/** The capabilities that Docker's profile mentions. */
const capabilities =
  'DAC_READ_SEARCH SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_TIME SYS_TTY_CONFIG SYS_NICE SYSLOG BPF PERFMON';

/** @returns a digest of the rules without capabilities and with each one. Their order and grouping do not count. */
function digestOf(profile: (held: string[]) => SeccompSpec): string {
  const rules = [[], ...capabilities.split(' ').map((name) => [`CAP_${name}`])].flatMap((held) => {
    const { defaultAction, defaultErrnoRet, architectures, syscalls } = profile(held);
    const lines = syscalls.flatMap(({ names, action, errnoRet, args = [] }) => {
      const conditions = args.map(({ index, op, value, valueTwo = 0 }) => [index, op, value, valueTwo]);
      return names.map((name) => `${name} ${action} ${errnoRet} ${conditions}`);
    });
    return [`${held} ${defaultAction} ${defaultErrnoRet} ${architectures}`, ...[...new Set(lines)].sort()];
  });
  return createHash('sha256').update(rules.join('\n')).digest('hex');
}

test("the default profile has the rules of Docker's", () => {
  // The digest of `customSeccomp` for vendor/github.com/moby/profiles/seccomp/default.json at moby's commit b985e2313a, on x86-64.
  const dockers = 'd33223ade1e020e7182979262aca559d76d1b8ad8c16a47f4acb753530d14bf4';
  assert.equal(
    digestOf((held) => defaultSeccomp(held, 'x64')),
    dockers,
  );
});

test('a rule needs all capabilities that it includes, and none that it excludes', () => {
  const caps = ['CAP_BPF', 'CAP_SYS_ADMIN'];
  const syscalls = [
    { names: ['included'], action: 'SCMP_ACT_ALLOW', includes: { caps } },
    { names: ['excluded'], action: 'SCMP_ACT_ALLOW', excludes: { caps } },
  ];
  const allowed = (held: string[]): string[] =>
    customSeccomp({ defaultAction: 'SCMP_ACT_ERRNO', syscalls }, held).syscalls.flatMap(({ names }) => names);
  assert.deepEqual([[], ['CAP_BPF'], caps].map(allowed), [['excluded'], [], ['included']]);
});
