/** The containers of this host by ID and by name. */
import { invalid, SkeinError } from '../../base/index.ts';
import type { Container } from './lifecycle/container.ts';

/** Name of a container (moby daemon/names: RestrictedNameChars). */
export const nameForm = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;

export class Register {
  /** BOUNDED by the containers that users and the swarm create. */
  readonly #containers = new Map<string, Container>();
  /** Name → ID, including containers that are being created. BOUNDED as above. */
  readonly #names = new Map<string, string>();

  all(): Container[] {
    return [...this.#containers.values()];
  }

  add(container: Container): void {
    this.#containers.set(container.id, container);
    this.#names.set(container.record.name, container.id);
  }

  delete({ id, record }: Container): void {
    this.#containers.delete(id);
    this.#names.delete(record.name);
  }

  has(id: string): boolean {
    return this.#containers.has(id);
  }

  /** @throws SkeinError NotFound. */
  get(id: string): Container {
    const container = this.#containers.get(id);
    if (!container) throw new SkeinError('NotFound', `No such container: ${id}`);
    return container;
  }

  /** @param reference a name, an ID or an ID prefix. @returns the ID. @throws SkeinError NotFound, InvalidArgument. */
  find(reference: string): string {
    if (reference === '') throw invalid('invalid name or ID supplied: ""');
    const text = reference.replace(/^\//, '');
    const named = this.#containers.has(text) ? text : this.#names.get(text);
    if (named !== undefined && this.#containers.has(named)) return named;
    const matches = [...this.#containers.keys()].filter((id) => text !== '' && id.startsWith(text));
    if (matches.length > 1) {
      throw invalid(`multiple IDs found with provided prefix: ${reference}`);
    }
    const [match] = matches;
    if (match === undefined) throw new SkeinError('NotFound', `No such container: ${reference}`);
    return match;
  }

  /** Reserves a name for a container. @param failure begins an error. @throws SkeinError InvalidArgument, Conflict. */
  claimName(name: string, id: string, failure = ''): void {
    if (!nameForm.test(name)) {
      // dockerd shows the slash only for a new name.
      const shown = failure === '' ? name : `/${name}`;
      throw invalid(`${failure}Invalid container name (${shown}), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed`);
    }
    const owner = this.#names.get(name);
    if (owner !== undefined) {
      throw new SkeinError(
        'Conflict',
        `${failure}Conflict. The container name "/${name}" is already in use by container "${owner}". You have to remove (or rename) that container to be able to reuse that name.`,
      );
    }
    this.#names.set(name, id);
  }

  freeName(name: string): void {
    this.#names.delete(name);
  }
}
