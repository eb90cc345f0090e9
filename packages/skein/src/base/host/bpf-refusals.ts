/** The BPF programs that this host's kernel has refused. All parts of the daemon share one kernel, and so one list. */
import { errorText } from '../errors.ts';
import type { Logger } from '../logger.ts';

/** The effect of a refusal, for each set of programs. */
const consequences = {
  'fast-path': "the fast path is off, and packets take the kernel's path",
  mesh: 'nftables balances the routing mesh',
  'flow-cache': 'all packets of published ports pass the firewall',
  'connect-time': 'nftables balances virtual IPs, instead of the socket',
  ingress: "tasks can claim each other's addresses on the ingress network",
  dns: 'nftables leads queries to the DNS servers',
  traffic: 'traffic is counted without its destination',
  losses: 'lost packets and unanswered connections are not counted',
  policy: 'this node cannot enforce policy labels, and gets no tasks that need them',
} as const;
type BpfUse = keyof typeof consequences;

export type BpfRefusal = {
  readonly consequence: string;
  /** One line. */
  readonly reason: string;
};

const refusals = new Map<BpfUse, BpfRefusal>();

/** Records a refusal for `skein info` and the doctor, and logs it unless it is known. @returns its reason in one line. */
export function noteBpfRefusal(use: BpfUse, error: unknown, logger: Logger): string {
  const text = errorText(error);
  // The verifier's log ends with its objection and a line of statistics.
  const [first = '', ...log] = text.split('\n');
  const reason = [first, ...log.filter((line) => !line.startsWith('processed ')).slice(-1)].join(' ');
  const consequence = consequences[use];
  if (refusals.get(use)?.reason !== reason)
    logger.warn({ error: text }, `the kernel cannot run a BPF program: ${consequence}`);
  refusals.set(use, { consequence, reason });
  return reason;
}

/** Call it when the kernel has accepted programs that it may have refused before. */
export function forgetBpfRefusal(use: BpfUse): void {
  refusals.delete(use);
}

export const bpfRefusals = (): BpfRefusal[] => [...refusals.values()];
