/** Changes services, for the `service` commands and for deployments. */
import type { CallOptions, EngineClient, ServiceSpec } from '../engine-api/index.ts';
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
  options?: UpdateOptions,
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
