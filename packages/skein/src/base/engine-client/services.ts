/** Reads and writes services, for the `service` commands and for deployments. */
import type { CallOptions, EngineClient, Service, ServiceSpec } from '../engine-api/index.ts';

/** Reads a service with the spec as it was sent, without defaults filled in. */
export async function readService(client: EngineClient, name: string): Promise<Service> {
  return await client.get(`/services/${encodeURIComponent(name)}`, { query: { insertDefaults: 'false' } });
}

/** Updates a service's spec. @returns the daemon's warnings. */
export async function writeService(
  client: EngineClient,
  service: Service,
  spec: ServiceSpec,
  { query, headers }: Pick<CallOptions, 'query' | 'headers'> = {},
): Promise<string[]> {
  const answer = await client.post(`/services/${service.ID}/update`, {
    query: { ...query, version: service.Version?.Index ?? 0 },
    headers,
    body: spec,
  });
  return answer.Warnings ?? [];
}
