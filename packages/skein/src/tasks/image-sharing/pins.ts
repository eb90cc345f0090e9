/** Decides which image a service's name stands for, if that name was built or loaded on a manager. */
import { create } from '@bufbuild/protobuf';
import { timestampMs } from '@bufbuild/protobuf/wkt';
import { errorText, hasFeature, SkeinError, unlessAborted } from '../../base/index.ts';
import type { Node, Service } from '../../base/swarmkit/gen/objects_pb.js';
import {
  type ContainerSpec,
  type ImagePin,
  ImagePinSchema,
  type ServiceSpec,
} from '../../base/swarmkit/gen/specs_pb.js';
import type { ImageFacts } from '../../runtime/container/index.ts';
import { imagePinOf, isAlive, isSameTemplate } from '../../swarm/manager/index.ts';
import type { SwarmNode } from '../../swarm/node/index.ts';
import type { NodeQueries } from '../../swarm/rpc/index.ts';
import { prefersOwnBuild } from '../../swarm/spec/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { factsQuestion, factsShape } from './protocol.ts';

const answerTimeoutMs = 5_000;
/** The time of a name that came with a migration. */
const migratedMs = 0;

export interface ImagePinsOptions {
  readonly queries: Pick<NodeQueries, 'ask' | 'nodes'>;
  readonly swarm: Pick<SwarmNode, 'control' | 'status' | 'managerGroup'>;
}

interface Lookup {
  /** The image with that ID, or else the one that got the name last. */
  readonly found: (ImageFacts & { readonly host: string }) | undefined;
  /** The managers that did not answer, with the reason. */
  readonly silent: readonly string[];
}

export class ImagePins {
  readonly #options: ImagePinsOptions;

  constructor(options: ImagePinsOptions) {
    this.#options = options;
  }

  /**
   * Resolves the name of an image that was built or loaded on a manager. Clients ask for a digest before they create or
   * update a service, and append it to the name. `pin` recognises this digest, and pins the name's current image.
   * @param isInRegistry tells whether a registry has an image of this name.
   * @returns undefined if a registry has to resolve the name.
   */
  async resolve(
    name: string,
    isInRegistry: () => Promise<boolean>,
  ): Promise<Record<'id' | 'digest', string> | undefined> {
    if (name.includes('@') || !this.#options.swarm.status().controlAvailable) return undefined;
    const { found } = await this.#lookUp(name);
    if (!found?.isLocal) return undefined;
    // dockerd took the registry's image for this name, and a migration must not change that.
    if (found.taggedMs === migratedMs && (await isInRegistry())) return undefined;
    // Nodes that cannot get the image would pull the registry's. The ID keeps the service off them.
    const isAtRisk = this.#otherNodes().length > 0 && (await isInRegistry());
    return { id: found.id, digest: isAtRisk ? found.id : found.content };
  }

  /** Sets the pin of a new spec. @param current the service that gets the spec. @returns warnings for the user. */
  async pin(spec: ServiceSpec, current?: Service): Promise<string[]> {
    const container = spec.task?.runtime.case === 'container' ? spec.task.runtime.value : undefined;
    if (container === undefined) return [];
    const before = current?.spec?.task;
    const held = imagePinOf(before);
    const isUnchanged = (): boolean => isSameTemplate(spec.task, before);
    // A change that replaces no task, such as scaling, keeps the image even if its tag has moved.
    if (current && isUnchanged()) {
      container.imagePin = held;
      return [];
    }
    const { found, silent } = await this.#lookUp(container.image);
    const isAsked = found !== undefined && container.image.endsWith(`@${found.content}`);
    if (isAsked) container.image = container.image.slice(0, container.image.lastIndexOf('@'));
    // The first deployment after an upgrade must not restart a service whose image is the same.
    if (current && !held && found && isUnchanged() && found.taggedMs <= updatedMs(current)) return [];
    const earlier = before?.runtime.case === 'container' ? before.runtime.value.image : '';
    // The registry did not answer this time. That does not make a migrated name the service's image.
    if (found?.taggedMs === migratedMs && !held && earlier.startsWith(`${container.image}@`)) return [];
    const isSameName = earlier === container.image;
    const isRebuilt = current && isSameName && found && found.taggedMs > (held?.taggedMs ?? updatedMs(current));
    const yields = !isRebuilt && !container.image.includes('@') && (!isSameName || (held?.yields ?? true));
    container.imagePin = choosePin(container, { found, silent }, isSameName ? held : undefined, yields);
    const source = `image ${container.image} was built or loaded on ${found?.host}: nodes get it from the managers, not from a registry`;
    return [
      ...(isAsked ? [source] : []),
      ...silent.map((text) => `image ${container.image} may have been built or loaded on ${text}`),
      ...this.#aboutOtherNodes(container),
      ...(await this.#aboutOwnBuilds(container)),
    ];
  }

  /**
   * Brings this manager's list of services up to date.
   * @throws SkeinError Unavailable if that fails, because `wanted` would then miss images.
   */
  async requireCurrent(signal: AbortSignal): Promise<void> {
    const { swarm } = this.#options;
    if (!swarm.status().mayBeManager) return;
    try {
      swarm.control();
      await swarm.managerGroup()?.current(signal);
    } catch (error) {
      const reason = (swarm.status().controlAvailable ? '' : swarm.status().error) || errorText(error);
      throw new SkeinError(
        'Unavailable',
        `cannot prune images, because this manager may have the only copy of a service's image, and cannot read the services: ${reason.replace(/\.$/, '')}. "docker rmi" removes single images meanwhile`,
        { cause: error },
      );
    }
  }

  /**
   * @returns what services run, or would run after a rollback: image IDs, and the names of services without a pin. None on
   * a worker. @throws SkeinError Unavailable on a manager that does not run.
   */
  wanted(): ReadonlySet<string> {
    const { swarm } = this.#options;
    if (!swarm.status().mayBeManager) return new Set();
    const containers = swarm.control().store.view(serviceContainers);
    return new Set(containers.map(({ image, imagePin }) => imagePin?.id ?? image));
  }

  #nodes(): Node[] {
    return this.#options.swarm.control().store.view((tx) => tx.list('node'));
  }

  #managers(): Node[] {
    return this.#nodes().filter(({ managerStatus }) => managerStatus !== undefined);
  }

  /** @returns the nodes with dockerd. */
  #otherNodes(): Node[] {
    return this.#nodes().filter((node) => node.description !== undefined && !sharesImages(node));
  }

  async #lookUp(text: string): Promise<Lookup> {
    const { nodeId, description } = this.#options.swarm.status();
    const own = await this.#ask(nodeId, description?.hostname ?? nodeId, text);
    if (own.found && namesId(text, own.found.id)) return own;
    const others = this.#managers().filter((node) => node.id !== nodeId && sharesImages(node));
    const answers = [own, ...(await Promise.all(others.map((node) => this.#ask(node.id, hostOf(node), text))))];
    const all = answers.flatMap(({ found }) => found ?? []).sort((a, b) => b.taggedMs - a.taggedMs);
    const exact = all.find(({ id }) => namesId(text, id));
    return { found: exact ?? all[0], silent: exact ? [] : answers.flatMap(({ silent }) => silent) };
  }

  async #ask(nodeId: string, host: string, text: string): Promise<Lookup> {
    const { queries } = this.#options;
    const limit = AbortSignal.timeout(answerTimeoutMs);
    try {
      if (queries.nodes().some((node) => node.nodeId === nodeId && !node.alive))
        throw new SkeinError('Unavailable', 'it is down');
      const facts = factsShape.parse(await unlessAborted(queries.ask(nodeId, factsQuestion, text, limit), limit));
      return { found: facts ? { ...facts, host } : undefined, silent: [] };
    } catch (error) {
      // The checks of a spec refuse an invalid name, in Docker's words.
      const isInvalid = error instanceof SkeinError && error.code === 'InvalidArgument';
      const silent = isInvalid ? [] : [`manager ${host}, which could not be asked: ${errorText(error)}`];
      return { found: undefined, silent };
    }
  }

  /** The scheduler keeps a service off such nodes only if it names the image's ID, because they may have a copy. */
  #aboutOtherNodes({ image, imagePin }: ContainerSpec): string[] {
    if (imagePin === undefined || namesId(image, imagePin.id)) return [];
    const others = this.#otherNodes();
    if (others.length === 0) return [];
    return [
      `${listOf(others.map(hostOf))} cannot get images from managers, and will look for ${image} in a registry and then locally. To keep the service off such nodes, use the image ${image}@${imagePin.id}`,
    ];
  }

  /** This only warns, so a node that does not answer is left out. */
  async #aboutOwnBuilds({ image, imagePin: pin }: ContainerSpec): Promise<string[]> {
    if (pin === undefined || image.includes('@') || namesId(image, pin.id)) return [];
    const answers = await Promise.all(
      this.#nodes()
        .filter(sharesImages)
        .map(async (node) => {
          const { found } = await this.#ask(node.id, hostOf(node), image);
          const differs = found?.isLocal && found.content !== pin.content;
          return differs && prefersOwnBuild(pin, found, node.managerStatus !== undefined) ? found.host : [];
        }),
    );
    const hosts = answers.flat();
    if (hosts.length === 0) return [];
    return [
      `tasks on ${listOf(hosts)} run the node's own build of ${image}. To run the manager's on all nodes, use the image ${image}@${pin.id}`,
    ];
  }
}

/** @returns what services run, or would run after a rollback. */
export function serviceContainers(tx: ReadTransaction): ContainerSpec[] {
  const specs = [
    ...tx.list('service').flatMap(({ spec, previousSpec }) => [spec?.task, previousSpec?.task]),
    ...tx
      .list('task')
      .filter(isAlive)
      .map(({ spec }) => spec),
  ];
  return specs.flatMap((spec) => (spec?.runtime.case === 'container' ? spec.runtime.value : []));
}

/** @param held the service's pin for the same name. */
function choosePin(
  { image }: ContainerSpec,
  { found, silent }: Lookup,
  held: ImagePin | undefined,
  yields: boolean,
): ImagePin | undefined {
  // A digest that is not an image ID is a registry's.
  if (found === undefined || (image.includes('@') && !namesId(image, found.id))) return held;
  // An older image gets no chance just because the manager with the newer one is away.
  if (held && silent.length > 0 && found.taggedMs < held.taggedMs) return held;
  if (!found.isLocal) return undefined;
  const { id, content, platform, taggedMs } = found;
  // Migrated names have the same time on all managers, and the choice must not depend on who leads.
  if (held && (id === held.id || (taggedMs === migratedMs && held.taggedMs === migratedMs))) return held;
  return create(ImagePinSchema, { id, content, platform, taggedMs, yields });
}

const namesId = (text: string, id: string): boolean => text.endsWith(id.slice('sha256:'.length));
const listOf = (hosts: readonly string[]): string =>
  hosts.slice(0, 5).join(', ') + (hosts.length > 5 ? ' and others' : '');
const sharesImages = (node: Node): boolean => hasFeature(node, 'shared-images');
const hostOf = (node: Node): string => node.description?.hostname ?? node.id;
const updatedMs = ({ meta }: Service): number => (meta?.updatedAt ? timestampMs(meta.updatedAt) : 0);
