/** A lab whose hosts have their data root on a file system of their own, which a test may fill or break. */
import { Cluster } from '../../support/cluster.ts';
import { createSwarm } from '../../support/swarm.ts';

/** Only the host sees it, and it ends with the host. `mount -o remount,size=…` changes its size. */
const tmpfs = (cluster: Cluster, host: string, directory: string): void =>
  void cluster.must(host, `mount -t tmpfs -o size=1g,nr_inodes=100k,mode=711 tmpfs ${directory}`);

/** @returns the data root of a host. */
export const dataRoot = (cluster: Cluster, host: string): string => cluster.lab.host(host).paths.data;

/** The first hosts are the swarm's managers. @param mount gives a host its file system, before its daemon starts. */
export async function startWithOwnDisks(
  name: string,
  nodes: number,
  managers: number,
  mount = tmpfs,
): Promise<Cluster> {
  const cluster = await Cluster.start(name, nodes, { daemons: false, symptoms: true });
  try {
    const hosts = cluster.lab.hosts().map((host) => host.name);
    for (const host of hosts) {
      cluster.must(host, `mkdir -p ${dataRoot(cluster, host)}`);
      mount(cluster, host, dataRoot(cluster, host));
    }
    await Promise.all(hosts.map((host) => cluster.lab.startDaemon(host)));
    await createSwarm(cluster.lab, managers);
    await cluster.importUbuntu(hosts);
    return cluster;
  } catch (error) {
    await cluster.lab.down();
    throw error;
  }
}
