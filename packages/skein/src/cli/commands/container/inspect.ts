import { CommandError } from '../../../base/command-error.ts';
import type { PortBinding } from '../../../base/engine-api/index.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { command } from '../../command/command.ts';
import { alignTabs, inspectAll } from '../../output/index.ts';
import { printableData } from '../../output/terminal.ts';
import { inspectFlag } from '../flags.ts';

export const inspect = command(
  'inspect [OPTIONS] CONTAINER [CONTAINER...]',
  'Display detailed information on one or more containers',
  `
  ${inspectFlag}
  -s, --size  Display total file sizes
  `,
  (context, flags, names) =>
    inspectAll(context, names, flags.text('format'), (name) =>
      context.client.text('GET', `${containerPath(name)}/json`, { query: { size: flags.on('size') } }),
    ),
);

/** Minimum cell width of `top` (docker/cli container/top.go). */
const topMinimumWidth = 20;

export const top = command(
  'top [CONTAINER] [ps OPTIONS]',
  'Display the running processes of a container, or without one, the traffic of the cluster',
  '',
  async (context, _flags, [name, ...options]) => {
    if (name === undefined) return await (await import('../top/index.ts')).showTraffic(context);
    const list = await context.client.get(`${containerPath(name)}/top`, {
      query: { ps_args: options.join(' ') },
    });
    const rows = [list.Titles ?? [], ...(list.Processes ?? [])];
    const text = printableData(rows)
      .map((row) => row.join('\t'))
      .join('\n');
    context.out.write(`${alignTabs(text, topMinimumWidth)}\n`);
  },
  { interspersed: false, arity: { min: 0 } },
);

export const port = command(
  'port CONTAINER [PRIVATE_PORT[/PROTO]]',
  'List port mappings or a specific mapping for the container',
  '',
  async (context, _flags, [name = '', wanted]) => {
    const container = await context.client.get(`${containerPath(name)}/json`);
    const ports = container.NetworkSettings?.Ports ?? {};
    const hosts = (bindings?: PortBinding[] | null) =>
      (bindings ?? []).map((binding) => {
        const address = binding.HostIp ?? '';
        return `${address.includes(':') ? `[${address}]` : address}:${binding.HostPort ?? ''}`;
      });
    if (wanted === undefined) {
      for (const [key, bindings] of Object.entries(ports))
        for (const host of hosts(bindings)) context.out.write(`${key} -> ${host}\n`);
      return;
    }
    const key = wanted.includes('/') ? wanted : `${wanted}/tcp`;
    const found = hosts(ports[key]);
    if (found.length === 0) throw new CommandError(`no public port '${key}' published for ${name}`);
    for (const host of found) context.out.write(`${host}\n`);
  },
);
