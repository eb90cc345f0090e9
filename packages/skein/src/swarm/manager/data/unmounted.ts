/** An anonymous volume that a slot's tasks no longer mount may have its database. This says how to get it back. */
import type { Service, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { shellWord } from '../../../base/text/shell-word.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isUnmounted } from './adoption.ts';
import { claimsIn, isCurrent, nodeName, slotName } from './claims.ts';
import { copyIn, type Inventories } from './copies.ts';
import { mountsOf, serviceName, stackOf } from './data.ts';
import { contains } from './paths.ts';

export interface UnmountedVolume {
  readonly service: string;
  readonly slot: string;
  readonly volume: string;
  readonly node: string;
  readonly remedy: string;
}

const anonymousClaims = (tx: ReadTransaction): VolumeClaim[] =>
  claimsIn(tx).all.filter((claim) => isCurrent(claim) && claim.serviceId !== '');

function remedyFor(tx: ReadTransaction, service: Service, { volume, nodeId, target }: VolumeClaim): string {
  const { mode } = service.spec ?? {};
  const [node, flag] = [nodeName(tx, nodeId), shellWord(`source=${volume},target=${target || 'PATH'}`)];
  const inFile = stackOf(service) === undefined ? '' : ", and name it as an external volume in the stack's file";
  const use =
    mode?.case === 'replicated' && mode.value.replicas <= 1n
      ? `to use the files, mount that volume${inFile}: skein service update --mount-add ${flag} ${serviceName(service)}`
      : `to get the files: skein volume export --node ${node} --output ${volume}.tar ${volume}`;
  return `${use}; or give them up: skein volume rm --force --node ${node} ${volume}`;
}

export const unmountedVolumes = (tx: ReadTransaction): UnmountedVolume[] =>
  anonymousClaims(tx).flatMap((claim) => {
    const service = isUnmounted(tx, claim) ? tx.get('service', claim.serviceId) : undefined;
    const place = { slot: slotName(claim), volume: claim.volume, node: nodeName(tx, claim.nodeId) };
    return service ? { ...place, service: claim.service, remedy: remedyFor(tx, service, claim) } : [];
  });

/** @returns the anonymous volumes inside the spec's new mounts. They stay mounted while the image declares them. */
export function displacedBy(tx: ReadTransaction, spec: ServiceSpec): VolumeClaim[] {
  const service = tx.findByName('service', spec.annotations?.name ?? '');
  const before = mountsOf(service?.spec?.task).map(({ target }) => target);
  const mounts = mountsOf(spec.task).filter(({ source }) => source !== '');
  return anonymousClaims(tx).filter(
    ({ serviceId, volume, target }) =>
      serviceId === service?.id &&
      target !== '' &&
      !mounts.some(({ source }) => source === volume) &&
      !mounts.some((mount) => contains(target, mount.target)) &&
      mounts.some((mount) => !before.includes(mount.target) && contains(mount.target, target)),
  );
}

export function displacementWarning(tx: ReadTransaction, spec: ServiceSpec, inventories: Inventories): string[] {
  const claim = displacedBy(tx, spec).find(({ nodeId, volume }) => !copyIn(inventories.get(nodeId), volume)?.isEmpty);
  const service = claim && tx.get('service', claim.serviceId);
  if (!claim || !service) return [];
  const where = `volume ${claim.volume} on ${nodeName(tx, claim.nodeId)}`;
  return [
    `WARNING: the new mount lacks the files that ${slotName(claim)} has in ${claim.target}. They stay in ${where}: ${remedyFor(tx, service, claim)}`,
  ];
}
