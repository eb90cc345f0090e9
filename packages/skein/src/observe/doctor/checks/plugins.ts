/** Volume plugins that do not work. */
import type { HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const broken = findingKind(
  { name: 'plugin-broken', check: 'host', reports: 'a volume plugin that does not work', explains: ['mount-lost'] },
  (hostname: string, { name, fault, volumes }: NonNullable<HostFacts['plugins']>[number]) => ({
    severity: volumes.length > 0 ? 'fail' : 'warn',
    subject: `the plugin ${name} on ${hostname} does not work`,
    affects: volumes.length > 0 ? `its volumes, such as ${volumes.join(', ')}` : 'its new volumes',
    seen: fault,
    remedy: `on ${hostname}: check the plugin's log and its storage, and restart or enable it`,
    about: { nodes: [hostname] },
  }),
);

export function checkPlugins({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node, plugins = [] }) => plugins.map((plugin) => broken(node.hostname, plugin)));
}
