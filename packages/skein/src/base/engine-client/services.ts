/** Changes services, for the `service` commands and for deployments. */
import type { CallOptions, EngineClient, Service, ServiceSpec } from '../engine-api/index.ts';
import { beginUpdate, type UpdateOptions } from './conflicts.ts';

export interface ServiceUpdate {
  /** As it was sent, without defaults filled in. The caller may change it. */
  readonly spec: ServiceSpec;
  /** @returns the daemon's warnings. */
  write(spec: ServiceSpec, options?: Pick<CallOptions, 'query' | 'headers'>): Promise<string[]>;
}

export async function beginServiceUpdate(
  client: EngineClient,
  name: string,
  options?: UpdateOptions<Service>,
): Promise<ServiceUpdate> {
  const read = () => client.get(`/services/${encodeURIComponent(name)}`, { query: { insertDefaults: 'false' } });
  const { item: service, commit } = await beginUpdate(read, options);
  return {
    spec: service.Spec ?? {},
    async write(body, { query, headers } = {}) {
      const answer = await commit((version) =>
        client.post(`/services/${service.ID}/update`, { query: { ...query, version }, headers, body }),
      );
      return answer.Warnings ?? [];
    },
  };
}

/** Notices that another client has changed the tasks of a service while a command waits for its own change. */
export class LaterChanges {
  /** By service ID. BOUNDED by the services of the command. */
  readonly #templates = new Map<Service['ID'], string>();

  /** The first call for a service tells the command's own change. @returns why the wait is over, if it is. */
  check({ ID, Spec, UpdateStatus }: Service): string | undefined {
    const [own, template] = [this.#templates.get(ID), JSON.stringify(Spec?.TaskTemplate)];
    if (own !== undefined && own !== template && !UpdateStatus?.State?.startsWith('rollback'))
      return 'a later update of the service has replaced this one';
    this.#templates.set(ID, template);
    return undefined;
  }
}
