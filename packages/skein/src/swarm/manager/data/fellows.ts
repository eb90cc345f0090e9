/** *Fellows* are the services of a stack that mount one volume. They see the same files, whichever client has deployed them. */
import { declarationIn } from '../../../base/labels/index.ts';
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import { volumesLabel, withLabel } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { createdMs, satisfiesPlacement } from '../model/tasks.ts';
import { claimsIn, isCurrent, Kind } from './claims.ts';
import { isMovable, kindOf, mountsOf, serviceName, shares, stackOf } from './data.ts';

/** Docker's client creates a stack's services one after another. In milliseconds. */
const deployment = { pauseMs: 1_500, longestMs: 15_000 } as const;

export interface Sharing {
  readonly services: Service[];
  /** Names of volumes, and paths. */
  readonly volumes: Set<string>;
}

/** @returns the services that share data, directly or through each other. */
export function sharingOf(services: readonly Service[], volumesOf: (service: Service) => string[]): Sharing[] {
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

/** The label `wait` asks for a copy of the service's own, and a template for one of each slot or node. */
const plainMounts = (tx: ReadTransaction, service: Service) =>
  isMovable(service) && service.spec?.annotations?.labels[volumesLabel] !== 'wait'
    ? mountsOf(service.spec?.task).filter((mount) => kindOf(tx, mount) === Kind.LOCAL && /^[\w.-]+$/.test(mount.source))
    : [];

function stackMates(tx: ReadTransaction, service: Service): Service[] {
  const stack = stackOf(service);
  if (stack === undefined || plainMounts(tx, service).length === 0) return [];
  return tx.list('service').filter((other) => other.id !== service.id && stackOf(other) === stack);
}

/** @returns the names of the stack's services that write the volume, if there are several and this one is among them. */
export function fellowWriters(tx: ReadTransaction, service: Service, volume: string): string[] {
  const writes = (each: Service): boolean =>
    each.spec?.mode.case === 'replicated' &&
    plainMounts(tx, each).some(({ source, readOnly }) => source === volume && !readOnly);
  const others = writes(service) ? stackMates(tx, service).filter(writes) : [];
  return others.length > 0 ? [service, ...others].map(serviceName) : [];
}

/** @returns the service with its fellows, if none of their volumes has a node yet. */
function newGroupOf(tx: ReadTransaction, service: Service): Sharing | undefined {
  const volumesOf = (each: Service): string[] => plainMounts(tx, each).map(({ source }) => source);
  // The group of the last service comes last.
  const group = sharingOf([...stackMates(tx, service), service], volumesOf).at(-1);
  const isNew = group?.volumes.values().every((volume) => !claimsIn(tx).ofVolume(volume).some(isCurrent));
  return isNew ? group : undefined;
}

/** @returns the volumes and paths for which the service's first task chooses the node. `skein stack deploy` may have listed them. */
export function sharedWith(tx: ReadTransaction, service: Service): string[] {
  const listed = service.spec?.annotations?.labels[withLabel]?.split(',').filter(Boolean);
  if (listed || shares(service)) return listed ?? [];
  const group = newGroupOf(tx, service);
  return group && group.services.length > 1 ? [...group.volumes] : [];
}

/** @returns the nodes that meet the constraints of all fellows, if the service's first task has to choose for them. */
export function nodesOfFellows(tx: ReadTransaction, service: Service): string[] | undefined {
  const { services = [] } = (!shares(service) && newGroupOf(tx, service)) || {};
  const suiting = tx.list('node').filter((node) => services.every(({ spec }) => satisfiesPlacement(node, spec?.task)));
  return services.length > 1 && suiting.length > 0 ? suiting.map(({ id }) => id) : undefined;
}

/** @returns whether further fellows may be about to be created, so that it is too early to choose the node of new volumes. */
export function awaitsFellows(tx: ReadTransaction, service: Service, now: number): boolean {
  const ageMs = (each: Service): number => Math.abs(now - createdMs(each));
  const isPlanned = shares(service) || declarationIn(service.spec?.annotations?.labels) !== undefined;
  if (isPlanned || stackOf(service) === undefined || ageMs(service) > deployment.longestMs) return false;
  const hasChoice = plainMounts(tx, service).length > 0 && tx.list('node').length > 1;
  return (
    hasChoice &&
    newGroupOf(tx, service) !== undefined &&
    [service, ...stackMates(tx, service)].some((each) => ageMs(each) < deployment.pauseMs)
  );
}
