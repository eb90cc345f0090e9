/** Volume plugins that do not work. */
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

export function checkPlugins({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, plugins = [] }) =>
    plugins.map(
      ({ name, fault, volumes }): Finding => ({
        check: 'host',
        severity: volumes.length > 0 ? 'fail' : 'warn',
        subject: `the plugin ${name} on ${hostname} does not work`,
        affects: volumes.length > 0 ? `its volumes, such as ${volumes.join(', ')}` : 'its new volumes',
        cause: fault,
        remedy: `on ${hostname}: check the plugin's log and its storage, and restart or enable it`,
      }),
    ),
  );
}
