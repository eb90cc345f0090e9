/** Kernels that refuse BPF programs. The node works without them, so this is a note. */
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

export function checkBpf({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, bpfRefusals = [] }): Finding[] => {
    const [first] = bpfRefusals;
    if (first === undefined) return [];
    return [
      {
        check: 'host',
        severity: 'note',
        subject: `${hostname}: the kernel cannot run some BPF programs, so ${bpfRefusals.map(({ consequence }) => consequence).join('; ')}`,
        cause: first.reason,
        remedy: `on ${hostname}, use Linux 6.1 or newer with BTF, and let skeind call bpf(2). Then restart skeind`,
        evidence: bpfRefusals.map(({ reason }) => reason),
      },
    ];
  });
}
