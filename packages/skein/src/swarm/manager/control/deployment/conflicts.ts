/** Compares the mounts of a spec with the volumes that the nodes have. A volume keeps the driver and options of its creation. */
import { isDeepStrictEqual } from 'node:util';
import { stackLabel } from '../../../../base/policy/index.ts';
import type { Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { type Mount, Mount_Type } from '../../../../base/swarmkit/gen/types_pb.js';
import { withoutPasswords } from '../../../../base/text/excerpt.ts';
import type { NodeVolume } from '../../../rpc/index.ts';
import { hiddenText, isHidden, isUsersLabel, slotMountsOf, volumeSources } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { claimsIn, claimsOn, isCurrent, isStale, nodeName } from '../../data/claims.ts';
import { type Copy, copiesOf, type Inventories } from '../../data/copies.ts';
import { mountsOf, namesServer, pluginIn, serviceName, sourceOf, stackOf } from '../../data/data.ts';
import { satisfiesPlacement } from '../../model/tasks.ts';
import { serviceOf, slotsOf } from '../../placement/planned.ts';

type Options = NodeVolume['options'];

interface Use {
  readonly volume: string;
  readonly mount: Mount;
  /** The same volume in the stored spec. */
  readonly before: Mount | undefined;
}

const optionsOf = (mount: Mount | undefined): Options => ({ ...mount?.volumeOptions?.driverConfig?.options });
const hasDriver = (mount: Mount | undefined): boolean =>
  mount !== undefined && (pluginIn(mount) !== '' || Object.keys(optionsOf(mount)).length > 0);
/** A mount without labels and driver only names a volume that was made elsewhere. */
const isDeclared = ({ volumeOptions }: Mount): boolean =>
  volumeOptions?.driverConfig !== undefined || volumeOptions?.labels[stackLabel] !== undefined;
const isChanged = ({ mount, before }: Omit<Use, 'volume'>): boolean =>
  !before || pluginIn(mount) !== pluginIn(before) || !isDeepStrictEqual(optionsOf(mount), optionsOf(before));

function usesOf(tx: ReadTransaction, service: Service): Use[] {
  const stored = mountsOf(tx.get('service', service.id)?.spec?.task);
  // A service without replicas gets its volumes later.
  const slots = [{ service, slot: 1n, spec: service.spec?.task }, ...slotsOf(service)];
  return mountsOf(service.spec?.task)
    .filter(({ type }) => type === Mount_Type.VOLUME)
    .flatMap((mount) => {
      const before = stored.find(({ source }) => source === mount.source);
      const volumes = new Set(slots.flatMap((slot) => sourceOf(mount, slot) ?? []));
      return [...volumes].map((volume) => ({ volume, mount, before }));
    });
}

/** @returns whether `conflictsOf` needs the nodes' answers. */
export function mayConflict(tx: ReadTransaction, spec: ServiceSpec): boolean {
  const service = serviceOf(tx, spec);
  const stored = tx.get('service', service.id);
  if (stored) return !isDeepStrictEqual(mountsOf(stored.spec?.task), mountsOf(spec.task));
  return usesOf(tx, service).some(({ mount }) => isDeclared(mount));
}

/** @returns why the new and changed mounts of a spec would not take effect, or would hide data. */
export function conflictsOf(tx: ReadTransaction, spec: ServiceSpec, inventories: Inventories): string[] {
  const service = serviceOf(tx, spec);
  const uses = usesOf(tx, service).filter(({ mount }) => isDeclared(mount));
  return [
    ...uses
      .filter(isChanged)
      .flatMap((use) => [...differences(tx, service, use, inventories), ...unasked(tx, use, inventories)]),
    ...uses.flatMap((use) => missingLabels(tx, service, use, inventories)),
    ...hiddenBy(tx, service, inventories),
  ];
}

/** Earlier releases and dockerd have accepted such mounts, and their services have to go on. */
export function optionWarnings(tx: ReadTransaction, spec: ServiceSpec, inventories: Inventories): string[] {
  const service = serviceOf(tx, spec);
  return usesOf(tx, service)
    .filter((use) => hasDriver(use.mount) && !isChanged(use))
    .flatMap((use) => differences(tx, service, use, inventories))
    .map((text) => `WARNING: ${text}`);
}

/** A node would create an empty one. A plugin may have volumes that no node has seen yet. */
export function missingExternals(tx: ReadTransaction, spec: ServiceSpec, inventories: Inventories): string[] {
  const service = serviceOf(tx, spec);
  const mayKnowMore = tx
    .list('node')
    .some(
      ({ id, description }) =>
        !inventories.has(id) ||
        description?.engine?.plugins.some(({ type, name }) => type === 'Volume' && name !== 'local'),
    );
  if (mayKnowMore || stackOf(service) === undefined) return [];
  // Another stack's task may be about to create it.
  const mounted = new Set(tx.list('service').flatMap((each) => volumeSources(each.spec)));
  return usesOf(tx, service)
    .filter(
      ({ volume, mount }) =>
        mount.volumeOptions && !isDeclared(mount) && volume === mount.source && !mounted.has(volume),
    )
    .filter(({ volume }) => copiesOf(inventories, volume).length + claimsIn(tx).ofVolume(volume).length === 0)
    .map(
      ({ volume }) =>
        `volume ${volume} is declared as external, but no node has it: correct its name, or run "skein volume create ${volume}" on the node that should have the data`,
    );
}

const isValid = (tx: ReadTransaction, { name, nodeId, identity }: Copy): boolean =>
  !identity?.successor && !isStale(claimsIn(tx), name, nodeId);

const nodesOf = (tx: ReadTransaction, { spec }: Service): string[] =>
  tx.list('node').flatMap((node) => (satisfiesPlacement(node, spec?.task) ? node.id : []));

const copiesFor = (tx: ReadTransaction, service: Service, volume: string, inventories: Inventories): Copy[] =>
  copiesOf(inventories, volume).filter((copy) => nodesOf(tx, service).includes(copy.nodeId) && isValid(tx, copy));

/** A node changes the labels only of the volumes that the stack has created. A limited role must not learn those of others. */
function missingLabels(tx: ReadTransaction, service: Service, use: Use, inventories: Inventories): string[] {
  const { [stackLabel]: stack, ...wanted } = use.mount.volumeOptions?.labels ?? {};
  const keys = Object.keys(wanted).filter(
    (key) => stack !== undefined && isUsersLabel(key) && wanted[key] !== use.before?.volumeOptions?.labels[key],
  );
  return copiesFor(tx, service, use.volume, inventories).flatMap(({ labels, nodeId }) =>
    keys
      .filter((key) => labels && labels[stackLabel] !== stack && labels[key] !== wanted[key])
      .map(
        (key) =>
          `volume ${use.volume} on ${nodeName(tx, nodeId)} was not created by this stack, so it cannot get the label ${key}=${shown(key, wanted[key])}. Remove the label from the file, or declare the volume as external`,
      ),
  );
}

function differences(tx: ReadTransaction, service: Service, use: Use, inventories: Inventories): string[] {
  const { volume, mount } = use;
  const differing = copiesFor(tx, service, volume, inventories).filter((copy) => fieldsOf(use, copy).length > 0);
  // The scheduler keeps the tasks of a server's volume away from a local one that no slot has used.
  const isAvoided = ({ kind, nodeId }: Copy): boolean =>
    namesServer(mount) &&
    kind === 'local' &&
    differing.length < nodesOf(tx, service).length &&
    !claimsOn(tx, volume, nodeId).some(isCurrent);
  return differing
    .filter((copy) => !isAvoided(copy))
    .map((copy) => {
      const node = nodeName(tx, copy.nodeId);
      return `volume ${volume} on ${node} keeps the settings that it was created with: ${fieldsOf(use, copy).join('; ')}. ${remedyFor(copy, mount, node)}`;
    });
}

/** A mount without a driver or options accepts any, unless its service or stack has given them to the volume. */
function fieldsOf({ mount, before }: Use, { plugin, options, labels = {} }: NodeVolume): string[] {
  const stack = mount.volumeOptions?.labels[stackLabel];
  const wasGiven = before
    ? Object.keys(optionsOf(before)).length > 0 || pluginIn(before) !== pluginIn(mount)
    : stack !== undefined && labels[stackLabel] === stack;
  const [driver, wanted] = [pluginIn(mount), optionsOf(mount)];
  const namesDriver = wasGiven || hasDriver(mount) || Boolean(mount.volumeOptions?.driverConfig?.name);
  if (namesDriver && ![driver, `${driver}:latest`].includes(plugin ?? ''))
    return [`driver is ${plugin ?? 'local'}, not ${driver || 'local'}`];
  if (Object.keys(wanted).length === 0 && !wasGiven) return [];
  // A node that has only found a plugin's volume does not know its options.
  if (plugin && Object.keys(options).length === 0 && (!before || !isChanged({ mount, before }))) return [];
  return Object.keys({ ...options, ...wanted })
    .filter((key) => options[key] !== wanted[key])
    .sort()
    .map((key) => `driver_opts.${key} is ${shown(key, options[key])}, not ${shown(key, wanted[key])}`);
}

function shown(key: string, value: string | undefined): string {
  if (value === undefined) return 'unset';
  return `"${/pass|secret|token|key/i.test(key) ? '***' : withoutPasswords(value)}"`;
}

/** Removing a volume loses nothing only if it is empty, or its files are not on the node and the new options lead to the same ones. */
function remedyFor({ name, kind, options, plugin, isEmpty }: NodeVolume, mount: Mount, node: string): string {
  const wanted = optionsOf(mount);
  const serverOf = ({ o = '' }: Options) => /(?:^|,)addr=([^,]*)/.exec(o)?.[1];
  const isSamePlace =
    !plugin &&
    options.device !== undefined &&
    options.device === wanted.device &&
    serverOf(options) === serverOf(wanted);
  const copy =
    isSamePlace || isEmpty ? '' : `, run "docker run --rm -v ${name}:/old -v NEW:/new busybox cp -a /old/. /new" there`;
  const change =
    kind === 'free' && isSamePlace
      ? `run "skein volume rm --node ${node} ${name}", and try again`
      : `create a volume NEW with the new settings on ${node}${copy}, and use the name NEW`;
  return `To change them, scale its services to 0, ${change}. To use it as it is, declare it as external`;
}

function unasked(tx: ReadTransaction, { volume, before }: Use, inventories: Inventories): string[] {
  const nodeIds = claimsIn(tx)
    .ofVolume(volume)
    .flatMap((claim) => (before && isCurrent(claim) && tx.get('node', claim.nodeId) ? claim.nodeId : []));
  return [...new Set(nodeIds)]
    .filter((id) => !inventories.has(id))
    .map(
      (id) =>
        `volume ${volume} may keep its former driver and options on ${nodeName(tx, id)}, which does not list its volumes: try again when it does, or use another name`,
    );
}

/** The nodes find what another image would hide, once they have it. */
function hiddenBy(tx: ReadTransaction, service: Service, inventories: Inventories): string[] {
  const stored = tx.get('service', service.id);
  if (!stored) return [];
  const mountsIn = ({ spec }: Service) => slotMountsOf(stored.id, stored.meta?.version?.index ?? 0n, spec);
  const [before, next] = [mountsIn(stored), mountsIn(service)];
  const hidden = [...inventories]
    .flatMap(([nodeId, { volumes }]) => volumes.map((copy) => ({ ...copy, labels: copy.labels ?? {}, nodeId })))
    .find((copy) => !copy.isEmpty && isHidden(copy, next) && !isHidden(copy, before) && isValid(tx, copy));
  return hidden ? [`service ${serviceName(service)} on ${nodeName(tx, hidden.nodeId)}: ${hiddenText(hidden)}`] : [];
}
