/** Connects the swarm's policy rules with the parts that enforce and explain them. */
import { join } from 'node:path';
import type { Logger } from '../common/index.ts';
import type { NodeQueries } from '../diagnosis/index.ts';
import { NodePolicy } from '../executor/index.ts';
import type { OverlayDriver } from '../network/index.ts';
import type { Layout } from '../state/index.ts';
import { Verdicts } from '../traffic/index.ts';

interface Parts {
  readonly layout: Layout;
  readonly overlay: OverlayDriver;
  readonly logger: Logger;
}

/** Puts the saved rules in force. Call it before containers are adopted. */
export async function openPolicy({ layout, overlay, logger }: Parts): Promise<NodePolicy> {
  const policy = new NodePolicy({
    file: join(layout.swarm, 'agent/policy.json'),
    enforce: (rules) => overlay.setRules(rules),
    logger,
  });
  await policy.restore();
  return policy;
}

export function openVerdicts(
  { layout, overlay, logger }: Parts,
  { policy, queries, hostname }: { policy: NodePolicy; queries: NodeQueries; hostname: string },
): Verdicts {
  return new Verdicts({
    rules: () => policy.rules,
    problems: () =>
      overlay
        .guards()
        .flatMap(({ networkId, problems }) =>
          problems.map((text) => `network ${policy.rules?.networks.get(networkId)?.name ?? networkId}: ${text}`),
        ),
    take: () => overlay.takeVerdicts(),
    queries,
    auditFile: join(layout.swarm, 'agent/audit.json'),
    hostname,
    logger,
  });
}
