/** Kernels that refuse BPF programs. The node works without them, so this is a note. */
import type { BpfRefusal } from '../../../base/index.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const refused = findingKind(
  { name: 'bpf-refused', check: 'host', reports: 'BPF programs that the kernel refuses (a note)' },
  (hostname: string, refusals: readonly BpfRefusal[]) => ({
    severity: 'note',
    subject: `${hostname}: the kernel cannot run some BPF programs, so ${refusals.map(({ consequence }) => consequence).join('; ')}`,
    seen: refusals[0]?.reason ?? '',
    remedy: `on ${hostname}, use Linux 6.1 or newer with BTF, and let skeind call bpf(2). Then restart skeind`,
    evidence: refusals.map(({ reason }) => reason),
    about: { nodes: [hostname] },
  }),
);

export function checkBpf({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node, bpfRefusals = [] }) =>
    bpfRefusals.length > 0 ? refused(node.hostname, bpfRefusals) : [],
  );
}
