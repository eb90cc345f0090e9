/**
 * The secrets or configs of a stack. Their data cannot change, so other data becomes a new version: `app_key.v2`.
 * No name or label depends on the data. The manager compares it, when it is asked to update a version with that data.
 */

import { CommandError } from '../../base/command-error.ts';
import type { ConfigReference, DataObject, DataSpec, SecretReference } from '../../base/engine-api/index.ts';
import { isConflict } from '../../base/engine-client/conflicts.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { isTerminal, stateOf } from '../../base/engine-client/progress.ts';
import { together } from '../../base/engine-client/together.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { asEmptyFile, fileSpec, isEmptyFile } from '../convert/objects.ts';
import { scoped } from '../convert/scope.ts';
import type { ComposeFile, ComposeFileObject, FileReference } from '../read/schema.ts';
import { nameOf, stackOf } from '../stack-objects.ts';
import { create, failing, ifFound, remove, type Target } from './target.ts';

/** Label of the later versions, with the name of the first one. */
const versionLabel = skeinLabels.versionOf.key;
/** swarmkit's limit for the names of secrets and configs. */
const maxNameLength = 64;
/** Default mode of the file for a secret or config. */
const fileMode = 0o444;

const firstNameOf = (item: DataObject): string => item.Spec?.Labels?.[versionLabel] ?? '';

const named = (spec: DataSpec, name: string): DataSpec =>
  name === nameOf(spec) ? spec : { ...spec, Name: name, Labels: { ...spec.Labels, [versionLabel]: nameOf(spec) } };

export class Versions {
  readonly #target: Target;
  readonly #kind: 'secret' | 'config';
  readonly #declared: Readonly<Record<string, ComposeFileObject>>;
  /** The keys that services refer to. */
  readonly #used: ReadonlySet<string>;
  /** The swarm's objects before this deployment, the newest first. */
  #existing: readonly DataObject[] = [];
  /** The version that services get, by key in the Compose file. Its ID is empty if a dry run would create it. */
  readonly #chosen = new Map<string, { name: string; id: string }>();

  constructor(target: Target, kind: 'secret' | 'config', file: ComposeFile) {
    this.#target = target;
    this.#kind = kind;
    this.#declared = file[`${kind}s`];
    this.#used = new Set(
      Object.values(file.services).flatMap((each) => each[`${kind}s`]?.map(({ source }) => source) ?? []),
    );
  }

  /** Finds or creates a version with the data of each file. @param compose allows empty files. */
  async deploy(compose: boolean): Promise<void> {
    const created = (item: DataObject): number => Date.parse(item.CreatedAt ?? '');
    this.#existing = (await this.#target.client.list(`/${this.#kind}s`)).sort(
      (left, right) => created(right) - created(left),
    );
    const own: { key: string; spec: DataSpec }[] = [];
    for (const [key, item] of Object.entries(this.#declared)) {
      const found = this.#existing.find((each) => nameOf(each) === this.#firstName(key));
      if (!item.external?.external) own.push({ key, spec: this.#specOf(key, item, compose) });
      else if (found) this.#chosen.set(key, { name: nameOf(found), id: found.ID ?? '' });
      else if (this.#used.has(key)) await this.#explainAbsence(key);
    }
    const same = await together(own, ({ spec }) => this.#withSameData(spec));
    for (const [index, { key, spec }] of own.entries()) this.#chosen.set(key, await this.#choose(spec, same[index]));
  }

  /** @returns the API's references to a service's secrets or configs, sorted by the names of their first versions. */
  references(files: readonly FileReference[]): (SecretReference & ConfigReference)[] {
    const kind = this.#kind;
    const wanted = files.map(({ source, target, uid, gid, mode }) => {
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
        return kind === 'secret'
          ? { File: file, SecretID: chosen.id, SecretName: chosen.name }
          : { File: file, ConfigID: chosen.id, ConfigName: chosen.name };
      });
  }

  /** Removes the earlier versions that no service has, no rollback returns to, and no task still uses. @param target its lists are current. */
  async removeUnused(target: Target): Promise<void> {
    const chosen = new Set([...this.#chosen.values()].map(({ name }) => name));
    // A first version with a name from the Compose file may be known to others.
    const unnamed = Object.entries(this.#declared).filter(([, { name, external }]) => !name && !external?.external);
    const firstNames = new Set(unnamed.map(([key]) => this.#firstName(key)));
    const earlier = this.#existing
      .filter((item) => this.#isOwn(item) && !chosen.has(nameOf(item)))
      .filter((item) => firstNameOf(item) !== '' || firstNames.has(nameOf(item)));
    if (earlier.length === 0) return;
    const services = await target.client.list('/services');
    const tasks = (await target.client.list('/tasks')).filter((task) => !hasEnded(stateOf(task)));
    const used = new Set(
      [
        ...services.flatMap(({ Spec, PreviousSpec }) => [Spec?.TaskTemplate, PreviousSpec?.TaskTemplate]),
        ...tasks.map(({ Spec }) => Spec),
      ].flatMap((template) =>
        this.#kind === 'secret'
          ? (template?.ContainerSpec?.Secrets?.map(({ SecretID }) => SecretID) ?? [])
          : (template?.ContainerSpec?.Configs?.map(({ ConfigID }) => ConfigID) ?? []),
      ),
    );
    for (const item of earlier.filter(({ ID }) => !used.has(ID))) {
      try {
        await remove(target, this.#kind, nameOf(item), item.ID ?? '');
      } catch (error) {
        if (!(error instanceof EngineError)) throw error;
        this.#target.reporter.warn(`Failed to remove ${this.#kind} ${nameOf(item)}: ${error.message}`);
      }
    }
  }

  /** A role's list lacks what it may not use. Asked for the name, the manager says so. */
  async #explainAbsence(key: string): Promise<void> {
    await ifFound(this.#target.client.get(`/${this.#kind}s/${encodeURIComponent(this.#firstName(key))}`));
  }

  /** An empty file does not replace data. */
  #specOf(key: string, item: ComposeFileObject, compose: boolean): DataSpec {
    const spec = fileSpec(this.#kind, this.#target.stack, key, item);
    if (!compose || !isEmptyFile(spec)) return spec;
    if (this.#versionsOf(nameOf(spec)).some(({ Spec }) => Spec?.Templating?.Name === spec.Templating?.Name))
      return spec;
    this.#target.reporter.warn(`${this.#kind} ${nameOf(spec)} is empty`);
    return asEmptyFile(spec);
  }

  async #withSameData(spec: DataSpec): Promise<DataObject | undefined> {
    for (const item of this.#versionsOf(nameOf(spec)))
      if (await this.#update(item, named(spec, nameOf(item)))) return item;
    return undefined;
  }

  /** @param same the version that has this data already. */
  async #choose(spec: DataSpec, same: DataObject | undefined): Promise<{ name: string; id: string }> {
    if (same) {
      if (isEmptyFile(spec))
        this.#target.reporter.warn(`${this.#kind} ${nameOf(same)} keeps its data, because its file is empty`);
      return { name: nameOf(same), id: same.ID ?? '' };
    }
    const first = nameOf(spec);
    const versions = this.#versionsOf(first);
    if (!versions.every((item) => this.#isOwn(item)))
      throw new CommandError(
        `${this.#kind} ${first} has other data, and does not belong to this stack: remove it, choose another name, or declare it as external`,
      );
    const name = versions.length === 0 ? first : this.#nextName(first, versions);
    return { name, id: (await create(this.#target, this.#kind, named(spec, name)))?.ID ?? '' };
  }

  /** Updates the labels of a version. @returns false if it has other data. */
  async #update(item: DataObject, spec: DataSpec): Promise<boolean> {
    const { client, isDryRun } = this.#target;
    if ((item.Spec?.Templating?.Name ?? '') !== (spec.Templating?.Name ?? '')) return false;
    // Managers compare the data before the version. No object has version 0, so a dry run changes nothing.
    const query = { version: isDryRun ? 0 : (item.Version?.Index ?? 0) };
    const updated = client.send(`/${this.#kind}s/${item.ID}/update`, { query, body: spec }).then(
      () => true,
      (error: unknown) => {
        const reason = error instanceof EngineError ? error.reason : '';
        if (reason.includes('only updates to Labels are allowed')) return false;
        if (isDryRun && isConflict(error)) return true;
        throw error;
      },
    );
    return await failing(`update ${this.#kind} ${nameOf(item)}`, updated);
  }

  #nextName(first: string, versions: readonly DataObject[]): string {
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

  #versionsOf(first: string): DataObject[] {
    return this.#existing.filter(
      (item) => nameOf(item) === first || (firstNameOf(item) === first && this.#isOwn(item)),
    );
  }

  #isOwn(item: DataObject): boolean {
    return stackOf(item) === this.#target.stack;
  }
}

const hasEnded = (state: string): boolean => isTerminal(state) || state === 'orphaned';
