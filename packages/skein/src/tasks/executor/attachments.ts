import { errorText, type Logger, RpcError, SkeinError } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { PortStatus } from '../../base/swarmkit/gen/types_pb.js';
import type { DefinedNetwork, OverlayPlace } from '../../net/sandbox/types.ts';
import type { ContainerFacts, TaskController, TaskLogEntry } from '../../swarm/agent/types.ts';
import { definitionOf } from './node-network.ts';
import { overlayPlace } from './overlay-network.ts';

/** How long the manager may take to allocate and assign an attachment (moby daemon/cluster/networks.go: 20 s). */
const attachTimeoutMs = 20_000;

/** A standalone container's place on a network of the swarm. `id` is that of the attachment task. */
export type Attachment = (OverlayPlace | DefinedNetwork) & { readonly id: string };

/** Requests and releases attachments at a manager. */
export interface AttachmentSource {
  attachNetwork(request: {
    target: string;
    containerId: string;
    addresses: readonly string[];
    aliases: readonly string[];
  }): Promise<string>;
  detachNetwork(attachmentId: string): Promise<void>;
}

/**
 * Matches requests and assignments. A standalone container requests an attachment from a manager, and the manager then
 * assigns the attachment task to this node's agent.
 */
export class Attachments {
  readonly #logger: Logger;
  /** Assigned attachments by task ID. BOUNDED by the assignments of this node. */
  readonly #assigned = new Map<string, Attachment>();
  /** Attachments that a container waits for. BOUNDED by the current requests. */
  readonly #awaited = new Map<string, PromiseWithResolvers<Attachment>>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * Requests an attachment and waits until it is assigned.
   * @throws RpcError of the manager; SkeinError DeadlineExceeded if no address arrives in time. A failed attachment is
   * released. If that fails, too, it is logged.
   */
  async attach(
    source: AttachmentSource,
    request: Parameters<AttachmentSource['attachNetwork']>[0],
  ): Promise<Attachment> {
    const id = await source.attachNetwork(request).catch((error: unknown) => {
      throw attachError(request.target, error);
    });
    try {
      return await this.#assignment(id, request.target);
    } catch (error) {
      await source.detachNetwork(id).catch((cause: unknown) => {
        const left = { attachment: id, network: request.target, error: errorText(cause) };
        this.#logger.warn(left, 'could not release failed attachment');
      });
      throw error;
    }
  }

  async #assignment(id: string, target: string): Promise<Attachment> {
    const known = this.#assigned.get(id);
    if (known) return known;
    const { promise, resolve, reject } = Promise.withResolvers<Attachment>();
    this.#awaited.set(id, { promise, resolve, reject });
    const why = `attaching to network ${target} failed: the manager assigned no address within ${attachTimeoutMs / 1000} s; the network may be full, or a requested address may be taken`;
    const timer = setTimeout(() => reject(new SkeinError('DeadlineExceeded', why)), attachTimeoutMs);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
      this.#awaited.delete(id);
    }
  }

  /** @returns the IDs of assigned attachments that no request waits for. */
  held(): string[] {
    return [...this.#assigned.keys()].filter((id) => !this.#awaited.has(id));
  }

  /** Called when the attachment is assigned to this node. */
  assigned(attachment: Attachment): void {
    this.#assigned.set(attachment.id, attachment);
    this.#awaited.get(attachment.id)?.resolve(attachment);
  }

  /** Called when this node cannot use the attachment that it was assigned. */
  refused(id: string, reason: unknown): void {
    this.#awaited.get(id)?.reject(reason);
  }

  /** Called when the attachment is no longer assigned. */
  revoked(id: string): void {
    this.#assigned.delete(id);
  }
}

/** Uses dockerd's wording (moby daemon/container_operations.go: findAndAttachNetwork). */
function attachError(target: string, error: unknown): unknown {
  if (!(error instanceof SkeinError)) return error;
  if (error instanceof RpcError && error.code !== 'NotFound') {
    return new SkeinError(error.code, `Could not attach to network ${target}: ${errorText(error)}`, { cause: error });
  }
  return error.code === 'NotFound'
    ? new SkeinError('NotFound', `network ${target} not found`, { cause: error })
    : error;
}

/** An attachment task runs nothing. It only reserves an address while its container is on the network. */
export class AttachmentController implements TaskController {
  readonly #attachments: Attachments;
  readonly #admit: () => void;
  #task: Task;

  /** @param admit throws if the container would lack its policy rules. */
  constructor(task: Task, attachments: Attachments, admit = (): void => {}) {
    this.#admit = admit;
    this.#task = task;
    this.#attachments = attachments;
  }

  update(task: Task): void {
    this.#task = task;
  }

  async prepare(): Promise<void> {
    try {
      this.#admit();
    } catch (error) {
      this.#attachments.refused(this.#task.id, error);
      throw error;
    }
    this.#attachments.assigned(attachmentOf(this.#task));
  }

  async start(): Promise<void> {
    this.#attachments.assigned(attachmentOf(this.#task));
  }

  /** Ends with the assignment. After a restart of the daemon this is the first step, so it registers the attachment, too. */
  wait(signal: AbortSignal): Promise<void> {
    this.#attachments.assigned(attachmentOf(this.#task));
    return new Promise((_resolve, reject) => {
      const abort = (): void => reject(new SkeinError('Canceled', 'no longer attached', { cause: signal.reason }));
      if (signal.aborted) abort();
      signal.addEventListener('abort', abort, { once: true });
    });
  }

  async shutdown(): Promise<void> {
    this.#attachments.revoked(this.#task.id);
  }

  async remove(): Promise<void> {
    this.#attachments.revoked(this.#task.id);
  }

  async containerFacts(): Promise<ContainerFacts | undefined> {
    return undefined;
  }

  async portStatus(): Promise<PortStatus | undefined> {
    return undefined;
  }

  async *logs(): AsyncIterable<TaskLogEntry> {
    // The container is not the swarm's, and neither are its logs.
  }
}

function attachmentOf(task: Task): Attachment {
  const { network } = task.networks[0] ?? {};
  const definition = network && definitionOf(network);
  if (network && definition) return { id: task.id, networkId: network.id, definition };
  const place = overlayPlace(task.networks[0]);
  if (!place) {
    throw new SkeinError('FailedPrecondition', `attachment ${task.id} has no address on an overlay network`);
  }
  return { id: task.id, ...place };
}
