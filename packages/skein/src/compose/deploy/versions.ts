/**
 * The secrets or configs of a stack. Their data cannot change, so other data becomes a new version: `app_key.v2`.
 * No name or label depends on the data. The manager compares it, when it is asked to update a version with that data.
 */

import { CommandError } from '../../base/command-error.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { isTerminal } from '../../base/engine-client/progress.ts';
import { asList, asObject, asText, at, type Json, type JsonObject } from '../../base/json.ts';
import { fileSpec } from '../convert/objects.ts';
import { scoped } from '../convert/scope.ts';
import type { ComposeFile, ComposeFileObject, FileReference } from '../read/schema.ts';
import { nameOf, namespaceLabel } from '../stack-objects.ts';
import { failing, type Target } from './target.ts';

/** Label of the later versions, with the name of the first one. */
const versionLabel = 'skein.stack.version-of';
/** swarmkit's limit for the names of secrets and configs. */
const maxNameLength = 64;
/** Default mode of the file for a secret or config. */
const fileMode = 0o444;

const labelOf = (item: JsonObject, label: string): string => asText(at(item, 'Spec', 'Labels', label));

export class Versions {
  readonly #target: Target;
  readonly #kind: 'secret' | 'config';
  readonly #Kind: 'Secret' | 'Config';
  readonly #declared: Readonly<Record<string, ComposeFileObject>>;
  /** The swarm's objects before this deployment, the newest first. */
  #existing: readonly JsonObject[] = [];
  /** The version that services get, by key in the Compose file. Its ID is empty if a dry run would create it. */
  readonly #chosen = new Map<string, { name: string; id: string }>();

  constructor(target: Target, kind: 'secret' | 'config', file: ComposeFile) {
    this.#target = target;
    this.#kind = kind;
    this.#Kind = kind === 'secret' ? 'Secret' : 'Config';
    this.#declared = file[`${kind}s`];
  }

  /** Finds or creates a version with the data of each file. */
  async deploy(): Promise<void> {
    const created = (item: JsonObject): number => Date.parse(asText(item.CreatedAt));
    this.#existing = (await this.#list(`/${this.#kind}s`)).sort((left, right) => created(right) - created(left));
    for (const [key, item] of Object.entries(this.#declared)) {
      const found = this.#existing.find((each) => nameOf(each) === this.#firstName(key));
      if (!item.external?.external) this.#chosen.set(key, await this.#choose(fileSpec(this.#target.stack, key, item)));
      else if (found) this.#chosen.set(key, { name: nameOf(found), id: asText(found.ID) });
    }
  }

  /** @returns the API's references to a service's secrets or configs, sorted by the names of their first versions. */
  references(files: readonly FileReference[]): JsonObject[] {
    const kind = this.#kind;
    const wanted = files.map(({ source, target, uid, gid, mode }) => {
      if (!this.#declared[source]) throw new CommandError(`undefined ${kind} ${JSON.stringify(source)}`);
      const file = { Name: target || source, UID: uid || '0', GID: gid || '0', Mode: mode ?? fileMode };
      return { source, name: this.#firstName(source), file };
    });
    const targets = wanted.map(({ file }) => file.Name);
    const twice = wanted.find(({ file }, index) => targets.indexOf(file.Name) < index);
    if (twice) throw new CommandError(`duplicate ${kind} target for ${twice.name} not allowed`);
    return wanted
      .sort((left, right) => (left.name < right.name ? -1 : left.name > right.name ? 1 : 0))
      .map(({ source, name, file }) => {
        const chosen = this.#chosen.get(source);
        if (chosen === undefined) throw new CommandError(`${kind} not found: ${name}`);
        return { File: file, [`${this.#Kind}ID`]: chosen.id, [`${this.#Kind}Name`]: chosen.name };
      });
  }

  /** Removes the earlier versions that no service has, no rollback returns to, and no task still uses. */
  async removeUnused(): Promise<void> {
    const chosen = new Set([...this.#chosen.values()].map(({ name }) => name));
    // A first version with a name from the Compose file may be known to others.
    const unnamed = Object.entries(this.#declared).filter(([, { name, external }]) => !name && !external?.external);
    const firstNames = new Set(unnamed.map(([key]) => this.#firstName(key)));
    const earlier = this.#existing
      .filter((item) => this.#isOwn(item) && !chosen.has(nameOf(item)))
      .filter((item) => labelOf(item, versionLabel) !== '' || firstNames.has(nameOf(item)));
    if (earlier.length === 0) return;
    const services = await this.#list('/services');
    const tasks = (await this.#list('/tasks')).filter((task) => !hasEnded(task));
    const used = new Set(
      [
        ...services.flatMap(({ Spec, PreviousSpec }) => [at(Spec, 'TaskTemplate'), at(PreviousSpec, 'TaskTemplate')]),
        ...tasks.map(({ Spec }) => Spec),
      ]
        .flatMap((template) => asList(at(template, 'ContainerSpec', `${this.#Kind}s`)))
        .map((reference) => at(reference, `${this.#Kind}ID`)),
    );
    for (const item of earlier.filter(({ ID }) => !used.has(ID))) {
      try {
        await this.#target.remove(this.#kind, nameOf(item), asText(item.ID));
      } catch (error) {
        if (!(error instanceof EngineError)) throw error;
        this.#target.warn(`Failed to remove ${this.#kind} ${nameOf(item)}: ${error.message}`);
      }
    }
  }

  async #choose(spec: JsonObject): Promise<{ name: string; id: string }> {
    const first = asText(spec.Name);
    const named = (name: string): JsonObject =>
      name === first ? spec : { ...spec, Name: name, Labels: { ...asObject(spec.Labels), [versionLabel]: first } };
    const versions = this.#versionsOf(first);
    for (const item of versions) {
      if (!(await this.#update(item, named(nameOf(item))))) continue;
      if (spec.Data === undefined && spec.Driver === undefined)
        this.#target.warn(`${this.#kind} ${nameOf(item)} keeps its data, because its file is empty`);
      return { name: nameOf(item), id: asText(item.ID) };
    }
    if (!versions.every((item) => this.#isOwn(item)))
      throw new CommandError(
        `${this.#kind} ${first} has other data, and does not belong to this stack: remove it, choose another name, or declare it as external`,
      );
    const name = versions.length === 0 ? first : this.#nextName(first, versions);
    return { name, id: asText(at(await this.#target.create(this.#kind, name, named(name)), 'ID')) };
  }

  /** Updates the labels of a version. @returns false if it has other data. */
  async #update(item: JsonObject, spec: JsonObject): Promise<boolean> {
    const { context, isDryRun } = this.#target;
    const templating = (of: Json | undefined): string => asText(at(of, 'Templating', 'Name'));
    if (templating(item.Spec) !== templating(spec)) return false;
    // Managers compare the data before the version. No object has version 0, so a dry run changes nothing.
    const query = { version: isDryRun ? '0' : asText(at(item, 'Version', 'Index')) };
    const updated = context.client
      .text('POST', `/${this.#kind}s/${asText(item.ID)}/update`, { query, body: spec })
      .then(
        () => true,
        (error: unknown) => {
          const reason = error instanceof EngineError ? error.reason : '';
          if (reason.includes('only updates to Labels are allowed')) return false;
          if (isDryRun && reason.includes('update out of sequence')) return true;
          throw error;
        },
      );
    return await failing(`update ${this.#kind} ${nameOf(item)}`, updated);
  }

  #nextName(first: string, versions: readonly JsonObject[]): string {
    const taken = new Set([...this.#existing.map(nameOf), ...[...this.#chosen.values()].map(({ name }) => name)]);
    for (const key of Object.keys(this.#declared)) taken.add(this.#firstName(key));
    const numbers = versions
      .map(nameOf)
      .map((name) => (name !== first && Number(/\.v(\d{1,9})$/.exec(name)?.[1])) || 1);
    for (let number = Math.max(...numbers) + 1; ; number++) {
      const suffix = `.v${number}`;
      const name = first.slice(0, maxNameLength - suffix.length) + suffix;
      if (!taken.has(name)) return name;
    }
  }

  #firstName(key: string): string {
    return this.#declared[key]?.name ?? scoped(this.#target.stack, key);
  }

  #versionsOf(first: string): JsonObject[] {
    return this.#existing.filter(
      (item) => nameOf(item) === first || (labelOf(item, versionLabel) === first && this.#isOwn(item)),
    );
  }

  #isOwn(item: JsonObject): boolean {
    return labelOf(item, namespaceLabel) === this.#target.stack;
  }

  async #list(path: string): Promise<JsonObject[]> {
    return asList(await this.#target.context.client.json('GET', path)).map(asObject);
  }
}

function hasEnded(task: JsonObject): boolean {
  const state = asText(at(task, 'Status', 'State'));
  return isTerminal(state) || state === 'orphaned';
}
