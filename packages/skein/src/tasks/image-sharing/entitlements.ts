/** Decides whether a node may get an image from another node. docs/reference/threats.md has the rule. */
import { hash } from 'node:crypto';
import * as z from 'zod';
import { errorText, ignoring, SkeinError } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { ContainerSpec } from '../../base/swarmkit/gen/specs_pb.js';
import {
  decodeRegistryAuth,
  isLoginFor,
  parseReference,
  type RegistryAuth,
  repositoryName,
} from '../../runtime/container/index.ts';
import { type Control, isAlive, isWanted } from '../../swarm/manager/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { answerAsLeader, askLeader, type LeaderOptions } from './ask-leader.ts';
import { accessQuestion, accessShape, type WantedImage } from './protocol.ts';

export const containerOf = ({ spec }: Task): ContainerSpec | undefined =>
  spec?.runtime.case === 'container' ? spec.runtime.value : undefined;

/** @returns the specs whose images a node may get. */
function entitledSpecs(control: Control, tx: ReadTransaction, nodeId: string): ContainerSpec[] {
  if (!tx.get('node', nodeId)) return [];
  const tasks = tx.tasksByNode(nodeId).filter((task) => isWanted(task) && isAlive(task));
  return [...tasks.flatMap((task) => containerOf(task) ?? []), ...control.orderedImages(nodeId)];
}

/** @returns the spec that gives a node the right to an image. */
export function entitlement(
  control: Control,
  tx: ReadTransaction,
  nodeId: string,
  image: WantedImage,
): ContainerSpec | undefined {
  return entitledSpecs(control, tx, nodeId).find((spec) => {
    if ('id' in image) return spec.imagePin?.id === image.id;
    const reference = ignoring(['InvalidArgument'], () => parseReference(spec.image));
    if (reference === undefined || spec.imagePin) return false;
    // A tag may mean any digest of its repository.
    if (!image.name.startsWith(`${repositoryName(reference)}@${reference.digest ?? ''}`)) return false;
    const auth = decodeRegistryAuth(spec.pullOptions?.registryAuth);
    return image.login === loginOf(spec.image, auth && isLoginFor(auth, spec.image) ? auth : undefined);
  });
}

/** @returns the fingerprint of a login. Without one, docker sends only the registry's address, which does not count. */
export function loginOf(image: string, auth: RegistryAuth = {}): string {
  const { username = '', password = '', identitytoken = '', registrytoken = '' } = auth;
  const repository = repositoryName(parseReference(image));
  return hash('sha256', JSON.stringify([repository, username, password, identitytoken, registrytoken]));
}

export function answerAccess(options: LeaderOptions): void {
  answerAsLeader(options, accessQuestion, (tx, request) => {
    const { nodeId, image } = accessShape.parse(request);
    return entitlement(options.swarm.control(), tx, nodeId, image) !== undefined;
  });
}

/** A manager reads its own store first, and so needs no leader for a node's tasks. @throws SkeinError PermissionDenied. */
export async function requireEntitlement(
  options: LeaderOptions,
  nodeId: string,
  image: WantedImage,
  signal: AbortSignal,
): Promise<void> {
  const { swarm } = options;
  const isInStore = (): boolean =>
    swarm.control().store.view((tx) => entitlement(swarm.control(), tx, nodeId, image) !== undefined);
  if (swarm.status().controlAvailable) {
    if (isInStore()) return;
    // The node may have heard of its task before this manager.
    if ('id' in image) await swarm.managerGroup()?.current(signal);
    if (isInStore()) return;
  }
  const refusal = `node ${nodeId} has no task with the image ${'id' in image ? image.id : image.name}`;
  const answer = await askLeader(options, accessQuestion, { nodeId, image }, signal).catch((cause: unknown) => {
    throw new SkeinError('PermissionDenied', `${refusal}, as far as this node knows: ${errorText(cause)}`, { cause });
  });
  if (!z.boolean().parse(answer)) throw new SkeinError('PermissionDenied', refusal);
}
