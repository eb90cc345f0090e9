/** Things in the kernel that belong to nobody. */

import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const leftover = findingKind(
  {
    name: 'leftover',
    check: 'leftovers',
    reports: "Skein's objects in the kernel that belong to no container and no network",
  },
  (hostname: string, what: string) => {
    const [kind, name = ''] = what.split(' ');
    const remove = kind === 'link' ? `ip link delete ${name}` : `umount ${name}; rm ${name}`;
    return {
      severity: 'warn',
      subject: `${hostname}: ${what} belongs to no container and no network`,
      affects: 'nothing yet; its name and addresses are not free',
      seen: "it is marked as Skein's, but skeind has no record of it",
      remedy: `on ${hostname}: ${remove}`,
      about: { nodes: [hostname] },
    };
  },
);

export function checkLeftovers({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node, leftovers }) => leftovers.map((what) => leftover(node.hostname, what)));
}
