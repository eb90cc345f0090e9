/** Checks the volumes of a deployment before it changes anything. */
import { create } from '@bufbuild/protobuf';
import type { VolumeCheck } from '../../../base/engine-api/index.ts';
import { isSystemPath } from '../../../base/host/system-path.ts';
import { type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec, TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type, PlacementSchema, PortConfig_PublishMode } from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode, satisfiesPlacement } from '../tasks.ts';
import { isPath, nodeName } from './claims.ts';
import type { Inventories } from './copies.ts';
import { dataOf, isMovable, mountsOf, type SlotSpec, serviceName, shares } from './data.ts';
import { commonNodes, conflictOf, describeVolume, homesOf, ownHome } from './homes.ts';
import { optionWarnings } from './options.ts';

/** More slots of one service have nothing new to say. */
const checkedSlots = 100n;

/** Services that share volumes, directly or through each other. */
interface Sharing {
  readonly services: Service[];
  readonly volumes: Set<string>;
}

export function checkVolumes(
  tx: ReadTransaction,
  specs: readonly ServiceSpec[],
  inventories: Inventories,
): VolumeCheck {
  const services = specs
    .map((spec) =>
      create(ServiceSchema, { id: tx.findByName('service', spec.annotations?.name ?? '')?.id ?? 'new', spec }),
    )
    .filter((service) => isMovable(service) && shares(service));
  const check: VolumeCheck = {
    Groups: [],
    Errors: [],
    Warnings: specs.flatMap((spec) => optionWarnings(tx, spec, inventories)),
  };
  for (const group of groupsOf(tx, services, inventories, check.Warnings)) {
    const constraints = constraintsOf(group);
    const names = group.services.map(serviceName);
    if (isContradiction(tx, group)) {
      check.Errors.push(
        `${names.join(' and ')} share the volume ${[...group.volumes].join(', ')}, so they need one node, but none meets all their constraints (${constraints.join(', ')}): change these, or use shared storage`,
      );
      continue;
    }
    if (names.length > 1 || [...group.volumes].some(isPath))
      check.Groups.push({ Services: names, Volumes: [...group.volumes].sort(), Constraints: constraints });
    const slots = group.services.flatMap((service) => slotsOf(service, constrained(service, constraints)));
    check.Errors.push(...group.services.flatMap((service) => crowding(service, sharedVolumes(tx, service)[0]) ?? []));
    check.Errors.push(...slots.flatMap((slot) => misplacement(tx, slot, inventories) ?? []));
    check.Warnings.push(...splits(tx, slots, inventories));
  }
  return { ...check, Errors: [...new Set(check.Errors)], Warnings: [...new Set(check.Warnings)] };
}

const constraintsOf = ({ services }: Sharing): string[] => [
  ...new Set(services.flatMap(({ spec }) => spec?.task?.placement?.constraints ?? [])),
];

const isContradiction = (tx: ReadTransaction, group: Sharing): boolean =>
  group.services.every(({ spec }) => hasNode(tx, spec?.task)) &&
  !hasNode(tx, constrained(group.services[0], constraintsOf(group)));

/** A path may be meant as one of each host. So services that cannot share a node only get a warning, and stay apart. */
function groupsOf(
  tx: ReadTransaction,
  services: readonly Service[],
  inventories: Inventories,
  warnings: string[],
): Sharing[] {
  const ofVolumes = (service: Service): string[] => sharedVolumes(tx, service);
  const ofPaths = sharedPaths(services, inventories);
  return sharingOf(services, (service) => [...ofVolumes(service), ...ofPaths(service)]).flatMap((group) => {
    const paths = [...group.volumes].filter(isPath);
    if (paths.length === 0) return group;
    const homes = group.services
      .flatMap((service) => slotsOf(service, service.spec?.task))
      .flatMap((slot) => dataOf(tx, slot).flatMap(({ volume }) => ownHome(tx, slot, volume)?.nodeIds ?? []));
    const running = group.services.flatMap(({ id }) =>
      tx
        .tasksByService(id)
        .filter(isOnNode)
        .map(({ nodeId }) => nodeId),
    );
    const isApart = new Set([...homes, ...running]).size > 1 || isContradiction(tx, group);
    // The label that lists them is separated by commas.
    if (!isApart && !paths.join('').includes(',') && !group.services.some((service) => crowding(service, paths[0])))
      return group;
    warnings.push(
      `WARNING: the tasks of ${group.services.map(serviceName).join(' and ')} do not share a node, so they see different files in ${paths.join(', ')}: constrain them to one node, or use shared storage`,
    );
    return sharingOf(group.services, ofVolumes);
  });
}

/** @returns for a service, the directories of the host that it has in common with another task, of which one writes. */
function sharedPaths(services: readonly Service[], inventories: Inventories): (service: Service) => string[] {
  const isOwnDisk = (path: string): boolean =>
    ![...inventories.values()].some(({ paths }) => paths?.[path] === 'shared');
  const binds = services.flatMap((service) =>
    mountsOf(service.spec?.task)
      .filter(
        ({ type, source }) =>
          type === Mount_Type.BIND && !isSystemPath(source) && !source.includes('{{') && isOwnDisk(source),
      )
      .map(({ source, readOnly }) => ({ service, source, readOnly })),
  );
  const contains = (outer: string, inner: string): boolean => `${inner}/`.startsWith(outer.replace(/\/?$/, '/'));
  const written = binds
    .filter(({ readOnly }) => !readOnly)
    .map(({ source }) => {
      const users = new Set(
        binds.flatMap((bind) => (contains(source, bind.source) || contains(bind.source, source) ? bind.service : [])),
      );
      const isShared = users.size > 1 || [...users].some((service) => slotsOf(service, undefined).length > 1);
      return { source, users, isShared };
    });
  return (service) => written.flatMap(({ source, users, isShared }) => (isShared && users.has(service) ? source : []));
}

const hasNode = (tx: ReadTransaction, spec: TaskSpec | undefined): boolean =>
  tx.list('node').some((node) => satisfiesPlacement(node, spec));

function constrained(service: Service | undefined, constraints: string[]): TaskSpec | undefined {
  const task = service?.spec?.task;
  return task && { ...task, placement: create(PlacementSchema, { constraints }) };
}

export function slotsOf(service: Service, spec: TaskSpec | undefined): SlotSpec[] {
  const { mode } = service.spec ?? {};
  if (mode?.case !== 'replicated') return [{ service, slot: 0n, spec }];
  const length = Number(mode.value.replicas < checkedSlots ? mode.value.replicas : checkedSlots);
  return Array.from({ length }, (_, index) => ({ service, slot: BigInt(index + 1), spec }));
}

/** @returns the volumes that all slots of the service have in common. */
function sharedVolumes(tx: ReadTransaction, service: Service): string[] {
  const [first = [], second = []] = [1n, 2n].map((slot) =>
    dataOf(tx, { service, slot, spec: service.spec?.task }).flatMap(({ volume }) => (isPath(volume) ? [] : volume)),
  );
  return first.filter((volume) => second.includes(volume));
}

function sharingOf(services: readonly Service[], volumesOf: (service: Service) => string[]): Sharing[] {
  let groups: Sharing[] = [];
  for (const service of services) {
    const volumes = new Set(volumesOf(service));
    const joined = groups.filter((group) => !group.volumes.isDisjointFrom(volumes));
    const merged = {
      services: [...joined.flatMap((group) => group.services), service],
      volumes: joined.reduce((all, group) => all.union(group.volumes), volumes),
    };
    groups = [...groups.filter((group) => !joined.includes(group)), merged];
  }
  return groups;
}

/** @returns why the replicas of a service do not fit on the one node of their volume. */
function crowding(service: Service, volume: string | undefined): string | undefined {
  const { mode, task, endpoint } = service.spec ?? {};
  if (mode?.case !== 'replicated' || !volume) return undefined;
  const hasHostPort = allPorts(endpoint).some(
    ({ publishMode, publishedPort }) => publishMode === PortConfig_PublishMode.HOST && publishedPort !== 0,
  );
  const limit = hasHostPort ? 1n : task?.placement?.maxReplicas || mode.value.replicas;
  if (mode.value.replicas <= limit) return undefined;
  return `the ${mode.value.replicas} replicas of ${serviceName(service)} share the volume ${volume}, so they need one node, but ${hasHostPort ? 'a port in host mode' : 'max_replicas_per_node'} allows only ${limit} there: give each its own volume with the label skein.volumes=wait in deploy.labels, or use shared storage`;
}

function misplacement(tx: ReadTransaction, slot: SlotSpec, inventories: Inventories): string | undefined {
  const homes = homesOf(tx, slot, inventories).filter(({ origin }) => origin !== 'preferred');
  const conflict = conflictOf(tx, slot, homes);
  if (conflict) return `${serviceName(slot.service)}: ${conflict}`;
  const nodes = commonNodes(homes).map((id) => tx.get('node', id));
  const [home, node] = [homes[0], nodes[0]];
  if (!home || !node || nodes.some((each) => !each || satisfiesPlacement(each, slot.spec))) return undefined;
  const command = `skein volume ${isPath(home.volume) ? 'assign' : 'move'} ${home.volume} NODE`;
  const remedy =
    isPath(home.volume) && home.origin === 'found'
      ? 'copy it to a node that does, or create it there'
      : `deploy without them, run "${command}", and then add them`;
  return `${serviceName(slot.service)}: ${describeVolume(home.volume)} is on ${nodeName(tx, node.id)}, which does not meet the constraints (${slot.spec?.placement?.constraints.join(', ')}): ${remedy}`;
}

/** Earlier releases spread the users of a volume. Each keeps its copy. */
function splits(tx: ReadTransaction, slots: readonly SlotSpec[], inventories: Inventories): string[] {
  const own = slots
    .flatMap((slot) => homesOf(tx, slot, inventories))
    .filter(({ origin, volume }) => origin === 'own' && !volume.startsWith('/'));
  return [...Map.groupBy(own, ({ volume }) => volume)].flatMap(([volume, homes]) => {
    const nodes = [...new Set(homes.flatMap(({ nodeIds }) => nodeIds))].map((id) => nodeName(tx, id)).sort();
    return nodes.length > 1
      ? `WARNING: the users of volume ${volume} have separate copies on ${nodes.join(', ')}: to give one up, run "skein volume assign --from OLD_NODE ${volume} NODE"`
      : [];
  });
}
