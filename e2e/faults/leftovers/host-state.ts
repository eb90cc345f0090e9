/** The state of a host in its kernel and on its disk, to compare before and after. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { allProcesses, processFile, processLink } from '../../../packages/skein/src/base/host/processes.ts';
import type { Cluster } from '../../support/cluster.ts';

/** @returns a sorted list of a host's namespaces, links, nft tables, mounts and container processes. */
export function hostState(cluster: Cluster, host: string): Record<string, string[]> {
  const lines = (words: string[]): string[] => cluster.must(host, words).split('\n').filter(Boolean).sort();
  const holder = cluster.lab.host(host).holder;
  return {
    links: lines(['ip', '-o', 'link', 'show']).map((line) => line.split(':')[1]?.trim() ?? ''),
    addresses: lines(['ip', '-o', 'addr', 'show']).map((line) => line.split(/\s+/).slice(1, 4).join(' ')),
    // `linkdown` appears while a bridge has no active port.
    routes: lines(['ip', 'route', 'show']).map((line) => line.replace(' linkdown', '').trim()),
    // The tables of iptables stay, because users have rules in DOCKER-USER.
    nftTables: lines(['nft', 'list', 'tables']).filter((table) => !table.endsWith(' filter')),
    namespaceFiles: listing(`/proc/${holder}/root/run/skein/netns`),
    mounts: mountsOf(holder ?? 0),
    processes: processesOf(holder ?? 0),
  };
}

function listing(directory: string): string[] {
  try {
    return readdirSync(directory).sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

/** The host's own mounts begin with its /run. Earlier ones are copies of the machine's, which other programs may remove. */
function mountsOf(pid: number): string[] {
  const mounts = readFileSync(`/proc/${pid}/mounts`, 'utf8')
    .trim()
    .split('\n')
    .map((line) => line.split(' ').slice(1, 3).join(' '));
  return mounts.slice(mounts.findLastIndex((mount) => mount.startsWith('/run '))).sort();
}

/** Names of the processes that share the host's mount namespace (daemon, containerd, shims). */
function processesOf(holder: number): string[] {
  const mountNamespace = readlinkSync(`/proc/${holder}/ns/mnt`);
  const pids = allProcesses().filter((pid) => processLink(pid, 'ns/mnt') === mountNamespace);
  const names = pids.map((pid) => processFile(pid, 'comm').trim()).filter(Boolean);
  return names.sort();
}
