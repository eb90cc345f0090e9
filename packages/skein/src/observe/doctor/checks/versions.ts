/** Nodes that the doctor can only see from the outside. */

import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const outsider = findingKind(
  { name: 'node-with-dockerd', check: 'versions', reports: 'a node with dockerd (a note)' },
  (host: string) => ({
    severity: 'note',
    subject: `${host} (dockerd) was only checked from outside`,
    remedy: 'run Skein on it to check its rows and containers, too',
    about: { nodes: [host] },
  }),
);

const mixed = findingKind(
  { name: 'versions-differ', check: 'versions', reports: 'nodes with different versions (a note)' },
  (versions: ReadonlySet<string>) => ({
    severity: 'note',
    subject: `the nodes run different versions: ${[...versions].sort().join(', ')}`,
    remedy: 'update all nodes',
  }),
);

export function checkVersions(view: View): Finding[] {
  const { hosts, silent } = view.snapshot;
  const outsiders = silent.filter(({ answers, alive }) => !answers && alive).map(({ address }) => view.host(address));
  const versions = new Set(hosts.map(({ product }) => product));
  return [...outsiders.map((host) => outsider(host)), ...(versions.size > 1 ? [mixed(versions)] : [])];
}
