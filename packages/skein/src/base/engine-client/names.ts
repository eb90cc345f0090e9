import { CommandError } from '../command-error.ts';
import type { EngineClient, Service, SwarmNode, Task } from '../engine-api/index.ts';
import { EngineError } from './errors.ts';

type Ask = () => Promise<string | null | undefined>;

/** Resolves the IDs of services and nodes to names. It asks for each ID that no list has named. Bounded by the cluster's objects. */
export class NameResolver {
  readonly #client: EngineClient;
  readonly #verbatim: boolean;
  readonly #known = new Map<string, Promise<string>>();

  /** @param verbatim do not resolve IDs. */
  constructor(client: EngineClient, verbatim: boolean) {
    this.#client = client;
    this.#verbatim = verbatim;
  }

  /** Takes the names from lists, which cost one request each. */
  learn(services: readonly Service[], nodes: readonly SwarmNode[]): this {
    for (const { ID, Spec } of services) this.#known.set(`service ${ID}`, Promise.resolve(Spec?.Name || (ID ?? '')));
    for (const { ID, Description } of nodes)
      this.#known.set(`node ${ID}`, Promise.resolve(Description?.Hostname || (ID ?? '')));
    return this;
  }

  /** @returns `web.1`, or `web.<node ID>` for a task of a global service. */
  async task({ ServiceID, Slot, NodeID }: Task): Promise<string> {
    const ask = async () => (await this.#client.get(`/services/${ServiceID}`)).Spec?.Name;
    const service = await this.#name('service', ServiceID ?? '', ask);
    return service && `${service}.${Slot || (NodeID ?? '')}`;
  }

  /** @returns the node's host name, or its ID if the node is unknown. */
  async node(id: string): Promise<string> {
    return await this.#name('node', id, async () => (await this.#client.get(`/nodes/${id}`)).Description?.Hostname);
  }

  #name(kind: string, id: string, ask: Ask): Promise<string> {
    if (this.#verbatim || id === '') return Promise.resolve(id);
    const name = this.#known.get(`${kind} ${id}`) ?? nameOrId(id, ask);
    this.#known.set(`${kind} ${id}`, name);
    return name;
  }
}

async function nameOrId(id: string, ask: Ask): Promise<string> {
  try {
    return (await ask()) || id;
  } catch (error) {
    // An object that was removed in the meantime keeps its ID as its name.
    if (error instanceof EngineError && error.status === 404) return id;
    throw error instanceof CommandError ? error : new CommandError(String(error), 1, { cause: error });
  }
}
