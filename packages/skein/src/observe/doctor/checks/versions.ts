/** Nodes that the doctor can only see from the outside. */
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

export function checkVersions(view: View): Finding[] {
  const { hosts, silent } = view.snapshot;
  const outsiders = silent.filter(({ answers, alive }) => !answers && alive).map(({ address }) => view.host(address));
  const versions = new Set(hosts.map(({ product }) => product));
  return [
    ...outsiders.map((host): Finding => {
      return {
        check: 'versions',
        severity: 'note',
        subject: `${host} (dockerd) was only checked from outside`,
        remedy: 'run Skein on it to check its rows and containers, too',
      };
    }),
    ...(versions.size > 1
      ? [
          {
            check: 'versions',
            severity: 'note',
            subject: `the nodes run different versions: ${[...versions].sort().join(', ')}`,
            remedy: 'update all nodes',
          } as const,
        ]
      : []),
  ];
}
