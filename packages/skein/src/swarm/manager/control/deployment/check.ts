/** Checks the volumes of a deployment before it changes anything. */
import { create } from '@bufbuild/protobuf';
import type { VolumeCheck } from '../../../../base/engine-api/index.ts';
import type { Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec, TaskSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { PlacementSchema, PortConfig_PublishMode } from '../../../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { describeVolume, isPath, nodeName } from '../../data/claims.ts';
import type { Inventories } from '../../data/copies.ts';
import { dataOf, isMovable, type SlotSpec, serviceName, shares } from '../../data/data.ts';
import { type Sharing, sharingOf } from '../../data/fellows.ts';
import { commonNodes, conflictOf, homesOf, ownHome } from '../../data/homes.ts';
import { isOnNode, satisfiesPlacement } from '../../model/tasks.ts';
import { serviceOf, slotsOf } from '../../placement/planned.ts';
import { conflictsOf, missingExternals, optionWarnings } from './conflicts.ts';
import { GroupNodes } from './group-node.ts';
import { namesOf, sharedPaths, sharedVolumes } from './sharing.ts';
import { tiesOf } from './ties.ts';

export function checkVolumes(
  tx: ReadTransaction,
  specs: readonly ServiceSpec[],
  inventories: Inventories,
  now: number,
): VolumeCheck {
  const services = specs.map((spec) => serviceOf(tx, spec));
  const nodes = new GroupNodes(tx, services, inventories, now);
  const { groups, apart } = groupsOf(tx, services, inventories, nodes);
  const judged = groups.map((group) => ({
    group,
    errors: errorsOf(tx, group, inventories),
    warnings: splits(tx, group, inventories),
  }));
  // The services of a group wait together for a node that meets their constraints.
  const open = judged
    .filter(({ errors, warnings }) => errors.length + warnings.length === 0)
    .map(({ group }) => group)
    .filter((group) => group.volumes.size > 0 && hasNode(tx, group) && nodes.needsNode(group));
  for (const service of services) if (!open.some((group) => group.services.includes(service))) nodes.reserve(service);
  const placed = placeAll(nodes, open);
  const warnings = [
    ...specs.flatMap((spec) => optionWarnings(tx, spec, inventories)),
    ...apart.map(apartWarning),
    ...judged.flatMap((each) => each.warnings),
    ...placed.Warnings,
  ];
  return {
    Groups: groups
      .filter((group) => group.services.length > 1 || [...group.volumes].some(isPath))
      .map((group) => ({
        Services: group.services.map(serviceName),
        Volumes: [...group.volumes].sort(),
        Constraints: constraintsOf(group),
      })),
    Nodes: placed.Nodes,
    Ties: services.flatMap((service) => tiesOf(tx, service, inventories) ?? []),
    Conflicts: [...new Set(specs.flatMap((spec) => conflictsOf(tx, spec, inventories)))],
    Errors: [
      ...new Set([
        ...specs.flatMap((spec) => missingExternals(tx, spec, inventories)),
        ...judged.flatMap(({ errors }) => errors),
        ...placed.Errors,
      ]),
    ],
    Warnings: [...new Set(warnings)],
  };
}

type Placed = Pick<VolumeCheck, 'Nodes' | 'Errors' | 'Warnings'>;

/** The group with the fewest nodes chooses first. An unchanged group never fails the deployment. */
function placeAll(nodes: GroupNodes, groups: readonly Sharing[]): Placed {
  const placed: Placed = { Nodes: [], Errors: [], Warnings: [] };
  const counted = groups.map((group) => ({ group, choices: nodes.suitable(group).length }));
  for (const { group } of counted.sort((a, b) => a.choices - b.choices)) {
    const choice = nodes.place(group);
    if ('nodeId' in choice) {
      placed.Nodes.push({ Services: group.services.map(serviceName), NodeID: choice.nodeId });
      continue;
    }
    const text = `the tasks of ${namesOf(group)} share ${[...group.volumes].map(describeVolume).join(', ')}, so they need one node, but none suits them all (${choice.obstacles}): change that for one node, or use shared storage`;
    if (nodes.isChanged(group)) placed.Errors.push(text);
    else placed.Warnings.push(`WARNING: ${text}`);
  }
  return placed;
}

/** A path may be meant as one of each host. So services that cannot share a node stay `apart`, and only share their volumes. */
function groupsOf(
  tx: ReadTransaction,
  services: readonly Service[],
  inventories: Inventories,
  nodes: GroupNodes,
): { groups: Sharing[]; apart: Sharing[] } {
  const sharers = services.filter((service) => isMovable(service) && shares(service));
  const ofVolumes = (service: Service): string[] => sharedVolumes(tx, service);
  const ofPaths = sharedPaths(sharers, inventories);
  const hasNoRoom = (group: Sharing): boolean =>
    hasNode(tx, group) && nodes.isChanged(group) && nodes.needsNode(group) && nodes.suitable(group).length === 0;
  const wanted = sharingOf(sharers, (service) => [...ofVolumes(service), ...ofPaths(service)]);
  const apart = wanted.filter((group) => pathsOf(group).length > 0 && (staysApart(tx, group) || hasNoRoom(group)));
  const groups = wanted.flatMap((group) => (apart.includes(group) ? sharingOf(group.services, ofVolumes) : group));
  return { groups, apart };
}

const pathsOf = ({ volumes }: Sharing): string[] => [...volumes].filter(isPath);

function staysApart(tx: ReadTransaction, group: Sharing): boolean {
  const paths = pathsOf(group);
  const homes = group.services
    .flatMap((service) => slotsOf(service))
    .flatMap((slot) => dataOf(tx, slot).flatMap(({ volume }) => ownHome(tx, slot, volume)?.nodeIds ?? []));
  const running = group.services.flatMap(({ id }) => tx.tasksByService(id).filter(isOnNode));
  return (
    new Set([...homes, ...running.map(({ nodeId }) => nodeId)]).size > 1 ||
    isContradiction(tx, group) ||
    group.services.some((service) => crowding(service, paths[0])) ||
    // The label that lists the paths is separated by commas.
    paths.join('').includes(',')
  );
}

const apartWarning = (group: Sharing): string =>
  `WARNING: the tasks of ${namesOf(group)} do not share a node, so they see different files in ${pathsOf(group).join(', ')}: constrain them to one node, or use shared storage`;

const constraintsOf = ({ services }: Sharing): string[] => [
  ...new Set(services.flatMap(({ spec }) => spec?.task?.placement?.constraints ?? [])),
];

/** @returns whether a node meets the constraints of all the services. */
const hasNode = (tx: ReadTransaction, { services }: Pick<Sharing, 'services'>): boolean =>
  tx.list('node').some((node) => services.every(({ spec }) => satisfiesPlacement(node, spec?.task)));

const isContradiction = (tx: ReadTransaction, group: Sharing): boolean =>
  group.services.every((service) => hasNode(tx, { services: [service] })) && !hasNode(tx, group);

/** @returns the slots with the constraints of the whole group, which the deployment gives them. */
function constrainedSlots(group: Sharing): SlotSpec[] {
  const placement = create(PlacementSchema, { constraints: constraintsOf(group) });
  const constrained = (task: TaskSpec | undefined) => task && { ...task, placement };
  return group.services.flatMap((service) => slotsOf(service, constrained(service.spec?.task)));
}

function errorsOf(tx: ReadTransaction, group: Sharing, inventories: Inventories): string[] {
  if (isContradiction(tx, group))
    return [
      `${namesOf(group)} share the volume ${[...group.volumes].join(', ')}, so they need one node, but none meets all their constraints (${constraintsOf(group).join(', ')}): change these, or use shared storage`,
    ];
  return [
    ...group.services.flatMap((service) => crowding(service, sharedVolumes(tx, service)[0]) ?? []),
    ...constrainedSlots(group).flatMap((slot) => misplacement(tx, slot, inventories) ?? []),
  ];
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
  if (conflict) return `${serviceName(slot.service)}: ${conflict.detail}`;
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
function splits(tx: ReadTransaction, group: Sharing, inventories: Inventories): string[] {
  const own = constrainedSlots(group)
    .flatMap((slot) => homesOf(tx, slot, inventories))
    .filter(({ origin, volume }) => origin === 'own' && !volume.startsWith('/'));
  return [...Map.groupBy(own, ({ volume }) => volume)].flatMap(([volume, homes]) => {
    const nodes = [...new Set(homes.flatMap(({ nodeIds }) => nodeIds))].map((id) => nodeName(tx, id)).sort();
    return nodes.length > 1
      ? `WARNING: the users of volume ${volume} have separate copies on ${nodes.join(', ')}: to give one up, run "skein volume assign --from OLD_NODE ${volume} NODE"`
      : [];
  });
}
