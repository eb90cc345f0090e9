/** Connects the swarm's policy rules with the parts that enforce and explain them. */
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { NetworkNamespace } from '@skein/netlink';
import { featurePlugin, forgetBpfRefusal, type Logger, noteBpfRefusal } from '../base/index.ts';
import { type Egress, egressObstacle } from '../net/egress/index.ts';
import { type OverlayDriver, probeGuard } from '../net/overlay/index.ts';
import type { ContainerNetwork } from '../net/sandbox/index.ts';
import type { HostFacts } from '../observe/index.ts';
import { Verdicts } from '../observe/traffic/index.ts';
import type { NodeQueries } from '../swarm/rpc/index.ts';
import { NodePolicy } from '../tasks/executor/index.ts';
import type { DaemonProcess } from './process.ts';

type Parts = Readonly<{ overlay: OverlayDriver; egress: Egress; policy: NodePolicy }>;

/**
 * Without these features, a node gets no tasks with enforced rules, and managers refuse to enforce rules for the tasks it has.
 * @returns the features `policy` and `egress`, as far as the kernel can enforce them. It asks the kernel until it can.
 */
export function policyPlugins(host: NetworkNamespace, logger: Logger): () => ReturnType<typeof featurePlugin>[] {
  let hasGuard = false;
  let obstacle: string | undefined = '';
  return () => {
    hasGuard ||= runsGuard(logger);
    if (!hasGuard) return [];
    const found = obstacle === undefined ? undefined : egressObstacle(host);
    if (found !== undefined && found !== obstacle)
      logger.warn({ error: found }, 'this node cannot enforce skein.policy.egress, and gets no tasks with it');
    obstacle = found;
    return [featurePlugin('policy'), ...(obstacle === undefined ? [featurePlugin('egress')] : [])];
  };
}

function runsGuard(logger: Logger): boolean {
  try {
    probeGuard();
    forgetBpfRefusal('policy');
    return true;
  } catch (error) {
    noteBpfRefusal('policy', error, logger);
    return false;
  }
}

/** @returns why the rules are not in force completely on this host. */
function policyProblems({ overlay, egress, policy: { rules } }: Parts): string[] {
  const guards = overlay
    .guards()
    .flatMap(({ networkId, problems }) =>
      problems.map((text) => `network ${rules?.networks.get(networkId)?.name ?? networkId}: ${text}`),
    );
  return [...guards, ...egress.problems().map((text) => `egress: ${text}`)];
}

/** Puts the saved rules in force. Call it before containers are adopted. */
export async function openPolicy(
  { layout, log }: DaemonProcess,
  overlay: OverlayDriver,
  network: Pick<ContainerNetwork, 'setEgressRules'>,
) {
  const policy = new NodePolicy({
    setNodes: (addresses) => overlay.setNodes(addresses),
    file: layout.policy,
    enforce: async (rules) => {
      try {
        await overlay.setRules(rules);
      } finally {
        await network.setEgressRules(rules);
      }
    },
    logger: log('policy'),
  });
  await policy.restore();
  return policy;
}

/** @returns the facts that the doctor judges. */
export function policyFacts(parts: Parts, verdicts: Verdicts): NonNullable<HostFacts['policy']> {
  const denials = verdicts.lastMinute().filter(({ verdict }) => verdict === 'deny');
  return {
    version: parts.policy.rules?.version ?? '',
    problems: policyProblems(parts),
    denials,
    denied: verdicts.denied(),
  };
}

export function openVerdicts({ layout, log }: DaemonProcess, parts: Parts, queries: NodeQueries): Verdicts {
  const { overlay, egress, policy } = parts;
  return new Verdicts({
    rules: () => policy.rules,
    problems: () => policyProblems(parts),
    take: () => [...egress.takeVerdicts(), ...overlay.takeVerdicts()],
    queries,
    auditFile: join(layout.swarm, 'agent/audit.json'),
    hostname: hostname(),
    logger: log('policy'),
  });
}
