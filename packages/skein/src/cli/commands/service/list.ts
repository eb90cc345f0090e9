import { CommandError } from '../../../base/command-error.ts';
import type { PortConfig, Service } from '../../../base/engine-api/index.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { setbackOf } from '../../../base/engine-client/progress.ts';
import { inOrder } from '../../../base/engine-client/together.ts';
import { keyForPort, skeinLabels } from '../../../base/labels/index.ts';
import { naturalOrder } from '../../../base/text/natural-order.ts';
import { printable } from '../../../base/text/printable.ts';
import { type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { type Listing, printList, shortId } from '../../output/index.ts';
import { labelText } from '../each.ts';
import { filterFlag, formatFlag } from '../flags.ts';
import { portText } from '../ports.ts';
import { imageWithoutDigest, printTasks, taskFlags } from '../tasks.ts';

interface Row {
  readonly service: Service;
  readonly full: boolean;
}

const modeNames: Readonly<Record<string, string>> = {
  Global: 'global',
  Replicated: 'replicated',
  ReplicatedJob: 'replicated job',
  GlobalJob: 'global job',
};

function mode({ service }: Row): string {
  const [name = ''] = Object.entries(service.Spec?.Mode ?? {}).find(([, settings]) => settings) ?? [];
  return modeNames[name] ?? '';
}

function replicas({ service }: Row): string {
  const { RunningTasks, DesiredTasks, CompletedTasks } = service.ServiceStatus ?? {};
  const { Replicated, ReplicatedJob, GlobalJob } = service.Spec?.Mode ?? {};
  const counts = `${RunningTasks ?? 0}/${DesiredTasks ?? 0}`;
  const completed = Number(CompletedTasks ?? 0);
  if (ReplicatedJob) return `${counts} (${completed}/${ReplicatedJob.TotalCompletions ?? 0} completed)`;
  if (GlobalJob) return `${counts} (${completed}/${Number(DesiredTasks ?? 0) + completed} completed)`;
  const most = service.Spec?.TaskTemplate?.Placement?.MaxReplicas;
  return most && Replicated ? `${counts} (max ${most} per node)` : counts;
}

function ports({ service }: Row): string {
  return (service.Endpoint?.Ports ?? [])
    .filter((port) => port.PublishMode !== 'host')
    .flatMap((port) => addressesOf(port, service).map((address) => portText(port, address)))
    .join(', ');
}

/** @returns the addresses in the port's label `skein.publish.PORT.address`, or `*`. */
function addressesOf({ PublishedPort, TargetPort, Protocol }: PortConfig, service: Service): string[] {
  const labels = service.Spec?.Labels ?? {};
  const isFixed = (service.Spec?.EndpointSpec?.Ports ?? []).some((port) => port.PublishedPort === PublishedPort);
  const number = isFixed ? (PublishedPort ?? 0) : `auto-${TargetPort ?? 0}`;
  const valueFor = (port: string | number) => labels[keyForPort(skeinLabels.publishAddress, port)];
  const value = valueFor(`${number}/${Protocol || 'tcp'}`) ?? valueFor(number);
  return (value ?? '*')
    .split(',')
    .map((item) => printable(item.trim()))
    .map((item) => (item.includes(':') && !item.startsWith('[') ? `[${item}]` : item));
}

const listing: Listing<Row> = {
  goType: '*service.serviceContext',
  table: ['ID', 'Name', 'Mode', 'Replicas', 'Image', 'Ports'],
  quiet: 'ID',
  columns: {
    ID: { header: 'ID', value: ({ service, full }) => (full ? (service.ID ?? '') : shortId(service.ID ?? '')) },
    Name: { header: 'NAME', value: ({ service }) => service.Spec?.Name ?? '' },
    Mode: { header: 'MODE', value: mode },
    Replicas: { header: 'REPLICAS', value: replicas },
    Image: {
      header: 'IMAGE',
      value: ({ service }) => imageWithoutDigest(service.Spec?.TaskTemplate?.ContainerSpec?.Image ?? ''),
    },
    Ports: { header: 'PORTS', value: ports },
    Labels: {
      header: 'LABELS',
      value: ({ service }) => labelText(service.Spec?.Labels ?? {}),
      inJson: false,
    },
  },
};

/** `service ls`. */
export const list = command(
  'ls [OPTIONS]',
  'List services',
  `
  ${filterFlag}
  ${formatFlag}
  -q, --quiet  Only display IDs
  `,
  async (context, flags) => {
    const found = await context.client.list('/services', {
      query: { filters: filterQuery(flags.list('filter')), status: flags.on('quiet') ? undefined : 'true' },
    });
    printServices(context, flags, found);
  },
  { aliases: ['list'] },
);

/** Prints services sorted by name, according to `--format` and `--quiet`. */
export function printServices(context: Context, flags: Flags, services: readonly Service[]): void {
  const nameOf = ({ service }: Row): string => service.Spec?.Name ?? '';
  const rows = services.map((service): Row => ({ service, full: false }));
  rows.sort((left, right) => naturalOrder(nameOf(left), nameOf(right)));
  printList(context.out, listing, rows, { format: flags.text('format'), quiet: flags.on('quiet') });
}

/** `service ps`: lists the tasks of all services that exist, then reports unknown names. */
export const ps = command(
  'ps [OPTIONS] SERVICE [SERVICE...]',
  'List the tasks of one or more services',
  taskFlags,
  async (context, flags, names) => {
    const matching = (filter: Record<string, string[]>) =>
      context.client.list('/services', { query: { filters: filterQuery([], filter) } });
    const services = (await inOrder([matching({ name: names, id: [] }), matching({ id: names })])).flat();
    const missing: string[] = [];
    const ids = names.flatMap((name) => {
      const match =
        services.find((service) => service.Spec?.Name === name) ??
        services.find((service) => service.ID?.startsWith(name));
      if (!match) missing.push(name);
      return match ? [match.ID ?? ''] : [];
    });
    if (ids.length > 0) {
      const filters = filterQuery(await nodeFilter(context, flags.list('filter')), { service: ids });
      const tasks = context.client.list('/tasks', { query: { filters } });
      await printTasks(context, flags, { tasks, services: () => services });
      // A refused update leaves no trace in the tasks.
      for (const { ID, Spec, UpdateStatus } of new Map(services.map((each) => [each.ID, each])).values())
        if (
          ids.includes(ID ?? '') &&
          setbackOf({ UpdateStatus }).lackedSuccessor &&
          !flags.on('quiet') &&
          !flags.changed('format')
        )
          context.err.write(`${printable(`${Spec?.Name}: ${UpdateStatus?.Message}`)}\n`);
    }
    if (missing.length > 0) throw new CommandError(missing.map((name) => `no such service: ${name}`).join('\n'));
  },
);

/** Replaces `node=self` by the current node's ID. */
async function nodeFilter(context: Context, filters: readonly string[]): Promise<string[]> {
  if (!filters.includes('node=self')) return [...filters];
  const id = (await context.client.get('/info')).Swarm?.NodeID ?? '';
  return filters.map((filter) => (filter === 'node=self' ? `node=${id}` : filter));
}
