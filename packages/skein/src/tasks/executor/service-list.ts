/** The managers' service list on this host. */
import { readFileSync, rmSync } from 'node:fs';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { errorText, ignoring, type Logger } from '../../base/index.ts';
import { writeCache } from '../../base/state/index.ts';
import {
  type ListedService,
  type ServiceListChange,
  ServiceListChangeSchema,
} from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { ServiceList } from '../../net/sandbox/types.ts';

export interface NodeServiceListOptions {
  /** For the next daemon, which may have no manager at first. */
  readonly file: string;
  readonly apply: (list: ServiceList) => void;
  readonly logger: Logger;
}

export class NodeServiceList {
  readonly #options: NodeServiceListOptions;
  /** By ID. BOUNDED by the services of the swarm. */
  #services = new Map<string, ListedService>();

  /** Applies the list of the former daemon. */
  constructor(options: NodeServiceListOptions) {
    this.#options = options;
    try {
      const stored = ignoring(['ENOENT'], () => readFileSync(options.file));
      if (stored) this.#apply(fromBinary(ServiceListChangeSchema, stored));
    } catch (error) {
      options.logger.warn({ path: options.file, error: errorText(error) }, 'cannot read the service list');
    }
  }

  /** @param change undefined if the manager is a dockerd, or the host has left the swarm. */
  receive(change: ServiceListChange | undefined, isComplete: boolean): void {
    const { file, logger } = this.#options;
    if (isComplete) this.#services = new Map();
    this.#apply(change ?? create(ServiceListChangeSchema));
    // Without the ended tasks: their hosts may return while this daemon is away.
    const whole = create(ServiceListChangeSchema, { services: [...this.#services.values()] });
    try {
      if (whole.services.length > 0) writeCache(file, toBinary(ServiceListChangeSchema, whole));
      else rmSync(file, { force: true });
    } catch (error) {
      logger.warn({ path: file, error: errorText(error) }, 'cannot store the service list');
    }
  }

  /** @returns whether connections wait for a task of the service. */
  isAwaited(serviceId: string): boolean {
    return Boolean(this.#services.get(serviceId)?.waitMs);
  }

  #apply({ services, removedIds, endedTasks, endedIds }: ServiceListChange): void {
    for (const id of removedIds) this.#services.delete(id);
    for (const service of services) this.#services.set(service.id, service);
    const ended = new Map(endedTasks.map((place) => [place, endedIds[place] ?? '']));
    this.#options.apply({ services: [...this.#services.values()], endedTasks: ended });
  }
}
