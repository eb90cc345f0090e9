import { CommandError } from '../../base/command-error.ts';
import type { IpamConfig, Network, NetworkCreate, Pruned } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { keyValues } from '../../base/input/words.ts';
import { overlapsText, parseSubnet } from '../../base/network/subnet.ts';
import { naturalOrder } from '../../base/text/natural-order.ts';
import { type Context, command } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';
import { givenFlags } from '../command/given.ts';
import { goTime, inspectAll, type Listing, printList, shortId } from '../output/index.ts';
import { confirm } from './confirm.ts';
import { labelText } from './each.ts';
import { formatFlag, inspectFlag } from './flags.ts';
import { warnOfLabels } from './label-warnings.ts';
import { printDeleted, pruneCommand } from './prune.ts';

interface Row {
  readonly network: Network;
  readonly full: boolean;
}

const listing: Listing<Row> = {
  goType: '*network.networkContext',
  table: ['ID', 'Name', 'Driver', 'Scope'],
  quiet: 'ID',
  columns: {
    ID: {
      header: 'NETWORK ID',
      value: ({ network, full }) => (full ? (network.Id ?? '') : shortId(network.Id ?? '')),
    },
    Name: { header: 'NAME', value: ({ network }) => network.Name ?? '' },
    Driver: { header: 'DRIVER', value: ({ network }) => network.Driver ?? '' },
    Scope: { header: 'SCOPE', value: ({ network }) => network.Scope ?? '' },
    IPv4: { header: 'IPV4', value: ({ network }) => String(network.EnableIPv4 === true) },
    IPv6: { header: 'IPV6', value: ({ network }) => String(network.EnableIPv6 === true) },
    Internal: { header: 'INTERNAL', value: ({ network }) => String(network.Internal === true) },
    Labels: { header: 'LABELS', value: ({ network }) => labelText(network.Labels ?? {}) },
    Label: {
      header: 'LABEL',
      value:
        ({ network }) =>
        (key) =>
          network.Labels?.[String(key)] ?? '',
    },
    CreatedAt: { header: 'CREATED AT', value: ({ network }) => goTime(network.Created ?? '') },
  },
};

const list = command(
  'ls [OPTIONS]',
  'List networks',
  `
  -f, --filter filter  Provide filter values (e.g. "driver=bridge")
  ${formatFlag}
  --no-trunc           Do not truncate the output
  -q, --quiet          Only display network IDs
  `,
  async (context, flags) => {
    const found = await context.client.list('/networks', {
      query: { filters: filterQuery(flags.list('filter')) },
    });
    const byName = found.sort((left, right) => naturalOrder(left.Name ?? '', right.Name ?? ''));
    const rows = byName.map((network) => ({ network, full: flags.on('no-trunc') }));
    printList(context.out, listing, rows, { format: flags.text('format'), quiet: flags.on('quiet') });
  },
  { aliases: ['list'] },
);

const create = command(
  'create [OPTIONS] NETWORK',
  'Create a network',
  `
  --attachable                Enable manual container attachment
  --aux-address map           Auxiliary IPv4 or IPv6 addresses used by the network driver
  --config-from string        The network from which to copy the configuration
  --config-only               Create a configuration only network
  -d, --driver string=bridge  Driver to manage the network
  --gateway strings           IPv4 or IPv6 gateway for the subnet
  --ingress                   Create swarm routing-mesh network
  --internal                  Restrict external access to the network
  --ip-range strings          Allocate container IP from a sub-range
  --ipam-driver string=default  IP address management (IPAM) driver
  --ipam-opt map              Set IPAM driver specific options
  --ipv4                      Enable or disable IPv4 address assignment (default true)
  --ipv6                      Enable or disable IPv6 address assignment
  --label list                Set metadata on a network
  -o, --opt map               Set driver specific options
  --scope string              Control the network's scope
  --subnet strings            Subnet in CIDR format that represents a network segment
  `,
  async (context, flags, [name = '']) => {
    const created = await context.client.post('/networks/create', { body: createRequest(name, flags) });
    if (created.Warning) context.err.write(`WARNING: ${created.Warning}\n`);
    context.out.write(`${created.Id ?? ''}\n`);
  },
);

function createRequest(name: string, flags: Flags): NetworkCreate {
  const given = givenFlags(flags);
  return {
    Name: name,
    CheckDuplicate: true,
    Driver: flags.text('driver'),
    Scope: flags.text('scope'),
    IPAM: {
      Driver: flags.text('ipam-driver'),
      Options: keyValues(flags.list('ipam-opt')),
      Config: addressPools(flags, flags.list('subnet')),
    },
    Internal: flags.on('internal'),
    Attachable: flags.on('attachable'),
    Ingress: flags.on('ingress'),
    ConfigOnly: flags.on('config-only'),
    Options: keyValues(flags.list('opt')),
    Labels: keyValues(flags.list('label')),
    ConfigFrom: flags.changed('config-from') ? { Network: flags.text('config-from') } : null,
    EnableIPv4: given.on('ipv4'),
    EnableIPv6: given.on('ipv6'),
  };
}

/** Assigns ranges, gateways and auxiliary addresses to the subnets that contain them. */
function addressPools(flags: Flags, subnets: readonly string[]): IpamConfig[] {
  const ranges = flags.list('ip-range');
  const gateways = flags.list('gateway');
  const auxiliary = Object.entries(keyValues(flags.list('aux-address')));
  if (subnets.length < ranges.length || subnets.length < gateways.length) {
    throw new CommandError('every ip-range or gateway must have a corresponding subnet');
  }
  const home = (address: string, what: string) => {
    const found = subnets.find((subnet) => parseSubnet(subnet) && overlapsText(subnet, address));
    // The daemon reports an invalid subnet.
    if (!found && subnets.every(parseSubnet)) throw new CommandError(`no matching subnet for ${what} ${address}`);
    return found ?? subnets[0];
  };
  return subnets.map((Subnet) => {
    const range = ranges.find((text) => home(text.split('/')[0] ?? '', 'range') === Subnet);
    const gateway = gateways.find((text) => home(text, 'gateway') === Subnet);
    const others = auxiliary.filter(([, address]) => home(address, 'aux-address') === Subnet);
    return {
      Subnet,
      ...(range && { IPRange: range }),
      ...(gateway && { Gateway: gateway }),
      ...(others.length > 0 && { AuxiliaryAddresses: Object.fromEntries(others) }),
    };
  });
}

const update = command(
  'update [OPTIONS] NETWORK',
  'Add subnets to a swarm network or change its labels while its containers are running',
  `
  --aux-address map      Auxiliary IPv4 or IPv6 addresses used by the network driver
  --gateway strings      Gateway for an added subnet
  --ip-range strings     Allocate container IP from a sub-range of an added subnet
  --label-add list       Add or update a network label ("key=value")
  --label-rm list        Remove a label by its key
  --subnet-add strings   Subnet in CIDR format, or "auto" to choose a free one
  `,
  async (context, flags, [name = '']) => {
    const subnets = flags.list('subnet-add');
    const labels = { Add: keyValues(flags.list('label-add')), Remove: [...flags.list('label-rm')] };
    const changesLabels = flags.changed('label-add') || flags.changed('label-rm');
    if (subnets.length === 0 && !changesLabels)
      throw new CommandError('nothing to update: specify a subnet with --subnet-add, or --label-add or --label-rm');
    const free = subnets.filter((subnet) => subnet === 'auto').map(() => ({ Subnet: '' }));
    const named = addressPools(
      flags,
      subnets.filter((subnet) => subnet !== 'auto'),
    );
    const path = `/skein/networks/${encodeURIComponent(name)}` as const;
    if (changesLabels) await context.client.send(`${path}/labels`, { body: labels });
    warnOfLabels(context, 'network', name, labels.Add);
    if (subnets.length > 0) await context.client.send(`${path}/subnets`, { body: { Config: [...named, ...free] } });
    context.out.write(`${name}\n`);
  },
);

const inspect = command(
  'inspect [OPTIONS] NETWORK [NETWORK...]',
  'Display detailed information on one or more networks',
  `
  ${inspectFlag}
  -v, --verbose  Verbose output for diagnostics
  `,
  (context, flags, names) =>
    inspectAll(context, names, flags.text('format'), (name) =>
      context.client.text('GET', `/networks/${encodeURIComponent(name)}`, { query: { verbose: flags.on('verbose') } }),
    ),
);

const remove = command(
  'rm NETWORK [NETWORK...]',
  'Remove one or more networks',
  '-f, --force  Do not error if the network does not exist',
  (context, flags, names) => removeNetworks(context, flags, names),
  { aliases: ['remove'] },
);

const ingressWarning =
  'WARNING! Before removing the routing-mesh network, make sure all the nodes in your swarm run the same docker engine version. Otherwise, removal may not be effective and functionality of newly create ingress networks will be impaired.';

async function removeNetworks(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  let failed = false;
  for (const name of names) {
    const path = `/networks/${encodeURIComponent(name)}` as const;
    try {
      const network = await context.client.get(path);
      if (network.Ingress && !(await confirm(context, ingressWarning))) continue;
      await context.client.text('DELETE', path);
      context.out.write(`${name}\n`);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      if (flags.on('force') && error instanceof EngineError && error.status === 404) continue;
      context.err.write(`${error.message}\n`);
      failed = true;
    }
  }
  // docker prints this line as well.
  if (failed) throw new CommandError('exit status 1');
}

const connect = command(
  'connect [OPTIONS] NETWORK CONTAINER',
  'Connect a container to a network',
  `
  --alias strings          Add network-scoped alias for the container
  --driver-opt strings     Driver options for the network
  --gw-priority int        Highest gw-priority provides the default gateway
  --ip string              IPv4 address (e.g., "172.30.100.104")
  --ip6 string             IPv6 address (e.g., "2001:db8::33")
  --link list              Add link to another container
  --link-local-ip strings  Add a link-local address for the container
  `,
  async (context, flags, [network = '', container = '']) => {
    await context.client.send(`/networks/${encodeURIComponent(network)}/connect`, {
      body: {
        Container: container,
        EndpointConfig: {
          IPAMConfig: {
            IPv4Address: flags.text('ip'),
            IPv6Address: flags.text('ip6'),
            LinkLocalIPs: flags.list('link-local-ip'),
          },
          Links: flags.list('link'),
          Aliases: flags.list('alias'),
          DriverOpts: keyValues(flags.list('driver-opt')),
          GwPriority: flags.number('gw-priority'),
        },
      },
    });
  },
);

const disconnect = command(
  'disconnect [OPTIONS] NETWORK CONTAINER',
  'Disconnect a container from a network',
  '-f, --force  Force the container to disconnect from a network',
  async (context, flags, [network = '', container = '']) => {
    await context.client.send(`/networks/${encodeURIComponent(network)}/disconnect`, {
      body: { Container: container, Force: flags.on('force') },
    });
  },
);

const prune = pruneCommand({
  summary: 'Remove all unused networks',
  filter: 'until=<timestamp>',
  what: () => 'all custom networks not used by at least one container',
  remove: pruneNetworks,
});

/** Removes unused networks and prints them. */
export async function pruneNetworks(context: Context, filters: readonly string[]): Promise<Pruned> {
  const pruned = await context.client.post('/networks/prune', { query: { filters: filterQuery(filters) } });
  printDeleted(context, 'Networks', pruned.NetworksDeleted ?? []);
  return pruned;
}

/** `skein network …`. */
export const networkCommands = [connect, create, disconnect, inspect, list, prune, remove, update];
