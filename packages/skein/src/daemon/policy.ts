/** Connects the swarm's policy rules with the parts that enforce and explain them. */
import { join } from 'node:path';
import type { NetworkNamespace } from '@skein/netlink';
import { featurePlugin, type Logger } from '../common/index.ts';
import type { HostFacts, NodeQueries } from '../diagnosis/index.ts';
import { NodePolicy } from '../executor/index.ts';
import { Egress, egressObstacle, networkNamespaceName, type OverlayDriver } from '../network/index.ts';
import type { ContainerNetwork } from '../sandbox/index.ts';
import type { Layout } from '../state/index.ts';
import { Verdicts } from '../traffic/index.ts';

interface Parts {
  readonly layout: Layout;
  readonly overlay: OverlayDriver;
  readonly egress: Egress;
  readonly network: Pick<ContainerNetwork, 'setEgressRules'>;
  readonly logger: Logger;
}

export function openEgress(host: NetworkNamespace, namespaceDirectory: string, logger: Logger): Egress {
  return new Egress({ host, networkNamespace: (id) => join(namespaceDirectory, networkNamespaceName(id)), logger });
}

/** @returns the node's feature `egress`, if its kernel can enforce the label. It asks the kernel until it can. */
export function egressPlugins(host: NetworkNamespace, logger: Logger): () => ReturnType<typeof featurePlugin>[] {
  let obstacle: string | undefined = '';
  return () => {
    const found = obstacle === undefined ? undefined : egressObstacle(host);
    if (found !== undefined && found !== obstacle)
      logger.warn({ error: found }, 'this node cannot enforce skein.policy.egress, and gets no tasks with it');
    obstacle = found;
    return obstacle === undefined ? [featurePlugin('egress')] : [];
  };
}

/** @returns why the rules are not in force completely on this host. */
function policyProblems({ overlay, egress }: Pick<Parts, 'overlay' | 'egress'>, { rules }: NodePolicy): string[] {
  const guards = overlay
    .guards()
    .flatMap(({ networkId, problems }) =>
      problems.map((text) => `network ${rules?.networks.get(networkId)?.name ?? networkId}: ${text}`),
    );
  return [...guards, ...egress.problems().map((text) => `egress: ${text}`)];
}

/** Puts the saved rules in force. Call it before containers are adopted. */
export async function openPolicy({ layout, overlay, network, logger }: Parts): Promise<NodePolicy> {
  const policy = new NodePolicy({
    file: join(layout.swarm, 'agent/policy.json'),
    enforce: (rules) => overlay.setRules(rules).finally(() => network.setEgressRules(rules)),
    logger,
  });
  await policy.restore();
  return policy;
}

/** @returns what the doctor judges. */
export function policyFacts(parts: Parts, policy: NodePolicy, verdicts: Verdicts): NonNullable<HostFacts['policy']> {
  const denials = verdicts.lastMinute().filter(({ verdict }) => verdict === 'deny');
  return { version: policy.rules?.version ?? '', problems: policyProblems(parts, policy), denials };
}

export function openVerdicts(
  { layout, overlay, egress, logger }: Parts,
  { policy, queries, hostname }: { policy: NodePolicy; queries: NodeQueries; hostname: string },
): Verdicts {
  return new Verdicts({
    rules: () => policy.rules,
    problems: () => policyProblems({ overlay, egress }, policy),
    take: () => [...egress.takeVerdicts(), ...overlay.takeVerdicts()],
    queries,
    auditFile: join(layout.swarm, 'agent/audit.json'),
    hostname,
    logger,
  });
}
