/** The failures of docs/internals/failure-modes.md that use up something of the whole kernel, which a lab's hosts share. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { type DoctorReport, type Finding, isProblem } from '../../packages/skein/src/observe/doctor/index.ts';
import { Ethernet } from './ethernet.ts';
import { convergenceMs, formSwarm, startEngine } from './swarm.ts';

interface KernelFailure {
  readonly name: string;
  readonly cause: string;
  /** Matches `subject: cause`. */
  readonly finding: RegExp;
  /** @returns a script that does what the advice says. By default, the advice is a command. */
  readonly follow?: (remedy: string) => string;
  /** Fails during the failure, if it does not only slow the host down. */
  readonly works?: string;
  readonly cleanup: string;
}

const service = (name: string, script: string): string =>
  `docker service create -d --no-resolve-image --stop-grace-period 1s --restart-condition none --name ${name} busybox /bin/busybox sh -c '${script}'`;
const commandIn = (remedy: string): string => remedy.slice(remedy.lastIndexOf(': ') + 2);
/** Runs Perl in the background, until `stop`. */
const perl = (script: string): string => `setsid perl -e '${script}; sleep' >/dev/null 2>&1 & echo $! >/tmp/perl`;
const stop = 'kill $(cat /tmp/perl)';
/** System call 294 is inotify_init1. */
const watch = `perl -e 'exit(syscall(294, 0) < 0)'`;

const failures: readonly KernelFailure[] = [
  {
    name: "a program takes the host's memory",
    // dd keeps its buffer while nobody reads.
    cause: `size=$(awk '/MemAvailable/ { print int($2 / 1024) - 70 }' /proc/meminfo)
      ${service('leak', `/bin/busybox dd if=/dev/zero bs='$size'M count=1 | /bin/busybox sleep 9999`)}`,
    finding: /: it has (little|no) memory left: .* service leak takes [\d.]+[MG]iB$/,
    follow: (remedy) => commandIn(remedy).replace('SIZE', '100m --detach'),
    cleanup: 'docker service rm leak',
  },
  {
    name: 'the host has no inotify instance left',
    cause: `sysctl -w fs.inotify.max_user_instances=128; ${perl('for (1..128) { sleep 1 while syscall(294, 0) < 0 }')}`,
    finding: /: it has no inotify instances left: root has all \d+/,
    works: watch,
    cleanup: stop,
  },
  {
    name: 'the host has no thread left',
    cause: `${service('forks', 'for i in $(/bin/busybox seq 150); do /bin/busybox sleep 9999 & done; wait')}
      until [ $(pgrep -c -x busybox) -gt 150 ]; do sleep 2; done
      sysctl -w kernel.threads-max=$(($(cut -d/ -f2 /proc/loadavg | cut -d' ' -f1) + 30))`,
    finding: /: it has no threads left: \d+ of \d+ are in use; service forks takes 15\d$/,
    follow: (remedy) => commandIn(remedy).replace('NUMBER', '20 --detach'),
    cleanup: 'docker service rm forks; sysctl -w kernel.threads-max=15000',
  },
  {
    name: 'connection tracking is full',
    cause: `sysctl -w net.netfilter.nf_conntrack_max=1000 net.netfilter.nf_conntrack_udp_timeout=600
      perl -MSocket -e 'socket(S, PF_INET, SOCK_DGRAM, 0); send(S, "x", 0, pack_sockaddr_in($_, INADDR_LOOPBACK)) for 20000..21200'`,
    finding: /: connection tracking table is almost full: \d+ of 1000/,
    cleanup: 'sysctl -w net.netfilter.nf_conntrack_max=65536',
  },
  {
    name: "a program takes the host's processors",
    cause: service('spin', 'for i in 1 2 3; do (while :; do :; done) & done; wait'),
    finding: /: its processors are overloaded: .* service spin takes \d+ % of the time$/,
    follow: (remedy) => commandIn(remedy).replace('NUMBER', '0.1 --detach'),
    cleanup: 'docker service rm spin',
  },
];

test('a host uses up something of its kernel, and the doctor says what', async (t) => {
  await using ethernet = new Ethernet();
  const machine = await ethernet.bootStockKernel();
  await startEngine(machine);
  await formSwarm(machine, []);
  const textOf = ({ subject, cause = '' }: Finding): string => `${subject}: ${cause}`;
  const problems = async (): Promise<Finding[]> => {
    // The pause keeps the questions from overloading the emulated processor.
    const ask = `sleep 8; curl -sS --unix-socket /run/skein.sock --json '{"Only":["host"]}' http://engine/skein/doctor`;
    const answer = await machine.run(ask);
    return ((JSON.parse(answer) as Partial<DoctorReport>).findings ?? assert.fail(answer)).filter(isProblem);
  };

  for (const { name, cause, finding, follow = commandIn, works, cleanup } of failures) {
    if (!name.includes(process.env.SKEIN_PART ?? '')) continue;
    await t.test(name, async (step) => {
      step.after(() => machine.run(cleanup));
      await machine.run(cause);
      const reported = async (): Promise<Finding> => {
        const all = await problems();
        return all.find((each) => finding.test(textOf(each))) ?? assert.fail(all.map(textOf).join('\n'));
      };
      const found = await eventually(`the doctor reports ${finding}`, reported, convergenceMs);
      step.diagnostic(`${textOf(found)} → ${found.remedy}`);
      if (works) await machine.run(`! ${works}`);
      await machine.run(follow(found.remedy));
      const hasEnded = async () => !(await problems()).some(({ subject }) => subject === found.subject);
      await eventually(`"${found.subject}" ends`, hasEnded, convergenceMs);
      await machine.run(works ?? 'docker run --rm busybox /bin/busybox true');
    });
  }
});
