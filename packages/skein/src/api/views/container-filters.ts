import { loadExisting } from '../../base/index.ts';
import type { ContainerInspect, Filters } from '../../runtime/container/types.ts';
import { invalid, unclassified } from '../errors.ts';
import { booleanFilter, matches, matchesLabels, nameMatcher } from '../filters.ts';
import type { Engine } from '../types.ts';
import { isOnNetwork, portList, shownState } from './container.ts';

export const containerFilters = [
  'ancestor',
  'before',
  'exited',
  'health',
  'id',
  'is-task',
  'isolation',
  'label',
  'name',
  'network',
  'since',
  'status',
  'volume',
  'publish',
  'expose',
];
const statuses = ['created', 'running', 'paused', 'restarting', 'removing', 'exited', 'dead'];
const healths = ['none', 'starting', 'healthy', 'unhealthy'];
const largestPort = 65_535;
/** A label that every container of a task has. */
const taskLabel = 'com.docker.swarm.task.id';

export interface ListOptions {
  readonly filters: Filters;
  readonly all: boolean;
  /** List only this many of the newest containers, running or not. */
  readonly limit: number | undefined;
}

/** @returns the containers to list, newest first. @throws SkeinError InvalidArgument for invalid filter values. */
export async function selectContainers(
  engine: Engine,
  existing: readonly ContainerInspect[],
  { filters, all, limit }: ListOptions,
): Promise<ContainerInspect[]> {
  checkValues(filters);
  const ports = { publish: portRanges(filters, 'publish'), expose: portRanges(filters, 'expose') };
  const containers = existing.toSorted((a, b) => Date.parse(b.Created) - Date.parse(a.Created));
  const created = (reference: string): number => {
    const id = engine.runtime.find(reference);
    return Date.parse(containers.find((container) => container.Id === id)?.Created ?? '');
  };
  const [before] = (filters.before ?? []).map(created);
  const [since] = (filters.since ?? []).map(created);
  // A filter for a state or an exit code includes stopped containers (moby daemon/list.go).
  const stoppedToo = all || limit !== undefined || filters.status !== undefined || filters.exited !== undefined;
  const images = await imageIds(engine, filters.ancestor ?? []);
  const isNamed = await nameMatcher(filters, 'name');
  const shown = containers.filter(
    (container) =>
      (stoppedToo || container.State.Running || container.State.Restarting) &&
      (before === undefined || Date.parse(container.Created) < before) &&
      (since === undefined || Date.parse(container.Created) > since) &&
      isNamed(container.Name, container.Name.slice(1)) &&
      portsMatch(engine, container, ports) &&
      containerMatches(engine, container, filters, images),
  );
  return limit === undefined ? shown : shown.slice(0, limit);
}

function checkValues(filters: Filters): void {
  for (const [name, what, accepted] of [
    ['status', 'state', statuses],
    ['health', 'health', healths],
  ] as const) {
    const wrong = filters[name]?.find((value) => !accepted.includes(value));
    if (wrong !== undefined)
      throw invalid(
        `invalid filter '${name}=${wrong}': invalid value for ${what} (${wrong}): must be one of ${accepted.join(', ')}`,
      );
  }
  const wrongExit = filters.exited?.find((value) => !/^-?\d+$/.test(value));
  if (wrongExit !== undefined)
    throw invalid(`invalid filter 'exited=${wrongExit}': strconv.Atoi: parsing "${wrongExit}": invalid syntax`);
}

interface PortRange {
  readonly first: number;
  readonly last: number;
  readonly protocol: string;
}

/** Parses `80`, `53/udp` or `8000-8010/tcp`. @throws SkeinError InvalidArgument (moby daemon/list.go: portOp). */
function portRanges(filters: Filters, name: 'publish' | 'expose'): PortRange[] {
  return (filters[name] ?? []).map((value) => {
    if (value.includes(':')) throw unclassified(`filter for '${name}' should not contain ':': ${value}`);
    const [, start, end = start, protocol = 'tcp'] = /^(\d+)(?:-(\d+))?(?:\/(\w+))?$/.exec(value) ?? [];
    const [first, last] = [Number(start), Number(end)];
    if (start === undefined || last < first || last > largestPort)
      throw unclassified(
        `error while looking up for ${name} ${value}: use a port or a range such as 80, 53/udp or 8000-8010/tcp`,
      );
    return { first, last, protocol };
  });
}

/** As in Docker, a container that matches either filter is listed. */
function portsMatch(
  engine: Engine,
  container: ContainerInspect,
  { publish, expose }: Readonly<Record<'publish' | 'expose', readonly PortRange[]>>,
): boolean {
  if (publish.length === 0 && expose.length === 0) return true;
  const isAmong = (ranges: readonly PortRange[], port?: number | null, type?: string | null): boolean =>
    typeof port === 'number' &&
    ranges.some(({ first, last, protocol }) => protocol === type && port >= first && port <= last);
  return portList(engine, container).some(
    ({ PrivatePort, PublicPort, Type }) => isAmong(publish, PublicPort, Type) || isAmong(expose, PrivatePort, Type),
  );
}

/** A reference to an image that does not exist matches no container. */
async function imageIds({ runtime }: Engine, references: readonly string[]): Promise<ReadonlySet<string>> {
  const images = await loadExisting(references, (reference) => runtime.images.inspect(reference));
  return new Set(images.map(({ Id }) => Id));
}

function containerMatches(
  engine: Engine,
  container: ContainerInspect,
  filters: Filters,
  images: ReadonlySet<string>,
): boolean {
  const { State, Config } = container;
  const isTask = booleanFilter(filters, 'is-task');
  return (
    matches(filters, 'id', (value) => container.Id.startsWith(value)) &&
    matches(filters, 'status', (value) => State.Status === value) &&
    matches(
      filters,
      'exited',
      (value) => ['exited', 'removing'].includes(State.Status) && State.ExitCode === Number(value),
    ) &&
    matches(filters, 'health', (value) => (shownState(State).Health?.Status ?? 'none') === value) &&
    matches(filters, 'isolation', (value) => value === 'default' || value === '') &&
    matches(filters, 'ancestor', () => images.has(container.Image)) &&
    matches(filters, 'network', (value) => isOnNetwork(engine, container, value)) &&
    matches(filters, 'volume', (value) =>
      container.Mounts.some((mount) => mount.Name === value || mount.Destination === value || mount.Source === value),
    ) &&
    matchesLabels(filters, Config.Labels) &&
    (isTask === undefined || isTask === taskLabel in Config.Labels)
  );
}
