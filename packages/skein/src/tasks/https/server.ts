/** Answers the managers' questions about the proxy and the tasks behind it. */
import { hasCode, listListeners, NetworkNamespace } from '@skein/netlink';
import { proxyName, proxyPorts } from '../../base/labels/index.ts';
import type { LoadBalancer } from '../../net/balancer/types.ts';
import { resolverAddress } from '../../net/discovery/index.ts';
import { plainAddress } from '../../net/links/index.ts';
import type { ContainerNetwork, ContainerReport } from '../../net/sandbox/index.ts';
import {
  type NodeQueries,
  type Orders,
  type ProxyReport,
  proxyQuestions,
  requireManager,
} from '../../swarm/rpc/index.ts';
import type { NodeProxy } from './node-proxy.ts';

/** Of one task. */
const mostListeners = 256;

export interface ProxyServerOptions extends Orders {
  readonly queries: Pick<NodeQueries, 'answer'>;
  readonly proxy: NodeProxy;
  readonly network: Pick<ContainerNetwork, 'inspect'>;
  readonly balancer: Pick<LoadBalancer, 'blockedPorts'>;
}

export function serveProxy(options: ProxyServerOptions): void {
  const { queries, proxy, network, balancer } = options;
  queries.answer(proxyQuestions.report, async (_request, caller): Promise<ProxyReport> => {
    requireManager(options, caller, 'ask about the HTTPS proxy');
    const taken = balancer
      .blockedPorts()
      .filter(({ protocol, port }) => protocol === 'tcp' && proxyPorts.includes(port));
    return {
      ...proxy.report(),
      takenPorts: [...new Set(taken.map(({ reason }) => reason))],
      backends: network.inspect().flatMap(backendOf),
    };
  });
  queries.answer(proxyQuestions.snippet, async (snippet, caller) => {
    requireManager(options, caller, 'check a snippet');
    return await proxy.check(String(snippet));
  });
}

function backendOf({ service, endpoints, networkNamespace, takesTraffic }: ContainerReport): ProxyReport['backends'] {
  const own = endpoints.find(({ networkName }) => networkName === proxyName);
  if (own === undefined || service === undefined || service.name === proxyName || !takesTraffic) return [];
  const reachable = ['0.0.0.0', '::', plainAddress(own.address)];
  try {
    using namespace = NetworkNamespace.open(networkNamespace);
    const listeners = listListeners(namespace, 'tcp', mostListeners)
      .filter(({ address }) => address !== resolverAddress)
      .map(({ address, port }) => ({ address, port, isReachable: reachable.includes(address) }));
    return [{ serviceId: service.id, listeners }];
  } catch (error) {
    // The container is being removed.
    if (hasCode(error, 'ENOENT', 'EINVAL')) return [];
    throw error;
  }
}
