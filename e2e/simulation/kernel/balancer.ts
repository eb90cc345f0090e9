/** A load balancer with the product's knowledge of the services, which writes to the model of the kernel. It has no routing mesh. */
import { Prefix } from '@skein/netlink';
import { everyTick } from '../../../packages/skein/src/base/index.ts';
import { partOf } from '../../../packages/skein/src/base/testing.ts';
import { Passes } from '../../../packages/skein/src/net/balancer/passes.ts';
import { ClusterServices } from '../../../packages/skein/src/net/balancer/services/cluster-services.ts';
import type { BalancedNamespace } from '../../../packages/skein/src/net/balancer/tables/balanced-namespace.ts';
import type { BalancedClient, LoadBalancer } from '../../../packages/skein/src/net/balancer/types.ts';
import { recordGraceMs } from '../../../packages/skein/src/net/discovery/records.ts';
import { inert, ownKernel } from './kernel.ts';
import { NetworkNamespace } from './netlink.ts';

export function createBalancer(): LoadBalancer {
  const clients = new Map<string, BalancedClient>();
  const program = (some: Iterable<BalancedClient>): void => {
    for (const { networkNamespace, networks } of some) {
      const found = networks.flatMap(({ id }) => [...services.virtualServices(id)]);
      NetworkNamespace.open(networkNamespace).virtualIps = new Map(found);
    }
    for (const observer of ownKernel().observers) observer.virtualIpsChanged?.(ownKernel());
  };
  const passes = new Passes(async (changed) => {
    program(clients.values().filter(({ networks }) => networks.some(({ id }) => changed.has(id))));
    return 0;
  });
  const services = new ClusterServices(recordGraceMs, (networkId) => passes.schedule(networkId));
  const audit = everyTick(1_000, () => {
    for (const networkId of services.table.expire(performance.now())) passes.schedule(networkId);
  });

  function attach(client: BalancedClient): void {
    const inherited = () => ({
      services: new Map(NetworkNamespace.open(client.networkNamespace).virtualIps),
      returning: new Map(),
      scoped: new Set<string>(),
    });
    const networkOf = (address: string): string | undefined =>
      client.networks.find(({ subnets }) => subnets.some((subnet) => Prefix.parse(subnet).contains(address)))?.id;
    if (!clients.has(client.containerId)) services.adopt(partOf<BalancedNamespace>({ inherited }), networkOf);
    clients.set(client.containerId, client);
    program([client]);
  }

  return inert<LoadBalancer>({
    scopes: inert<LoadBalancer['scopes']>({ node: undefined, onChange: () => () => {} }),
    joinCluster: (gossip, isResumed) => services.joinCluster(gossip, isResumed),
    leaveCluster: () => services.leaveCluster(),
    setServices: (list) => services.setServices(list),
    // A simulated task listens from its start.
    listening: () => ({ warmsUp: false, openPorts: [] }),
    attach,
    detach: (containerId) => void clients.delete(containerId),
    [Symbol.asyncDispose]: async () => {
      audit[Symbol.dispose]();
      services[Symbol.dispose]();
      await passes[Symbol.asyncDispose]();
    },
  });
}
