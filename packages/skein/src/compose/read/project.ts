/** Merges the files of a project, and follows their `include` and `extends`. */
import { dirname, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { CommandError } from '../../base/command-error.ts';
import { readTextFile } from '../../base/input/files.ts';
import { asObject, type JsonObject } from '../../base/text/json.ts';
import { dropKeys } from './dropped.ts';
import { interpolate } from './interpolate.ts';
import { mergeComposeFiles, mergeFiles, mergeServices, without } from './merge.ts';
import type { Reading } from './reading.ts';
import { resolvedFile, withBoundDevices, withExternalNames } from './resolve.ts';
import { type ComposeFile, type ComposeService, checkFile, type Include } from './schema.ts';
import type { Lookup } from './template.ts';
import { mapValues } from './values.ts';
import { counted, inFile, projectVariables, withVariables } from './variables.ts';
import { readYaml, type YamlDocument } from './yaml.ts';

/** docs/reference/stack-files.md lists these. */
const limits = { includes: 1_000, chain: 100 } as const;
const sections = ['services', 'networks', 'volumes', 'secrets', 'configs'] as const;

export interface Source extends YamlDocument {
  /** The path as it was given, for messages. */
  readonly name: string;
}

export function parseSource(reading: Reading, name: string, text: string): Source {
  const { source, tags } = readYaml(text, (message) => reading.warn(name, message), reading.compose);
  if (!reading.compose) {
    for (const { tag } of tags) reading.withhold(tag);
    return { name, source, tags: [] };
  }
  const resets = tags.filter(({ tag }) => tag === '!reset');
  return { name, source: resets.reduce((rest, { path }) => without(rest, path), source), tags };
}

/** The files that include a project, outermost first, and the count of all included files. */
interface Ancestry {
  readonly chain: readonly string[];
  readonly total: { includes: number };
}

export class Project {
  readonly #reading: Reading;
  readonly #directory: string;
  readonly #variables: Lookup;
  readonly #ancestry: Ancestry;
  readonly #sources = new Map<string, Source>();
  /** Included services take their variables from their own projects. */
  readonly #included = new Map<string, Project>();

  constructor(reading: Reading, directory: string, variables: Lookup, ancestry?: Ancestry) {
    this.#reading = reading;
    this.#directory = directory;
    this.#variables = variables;
    this.#ancestry = ancestry ?? { chain: [], total: { includes: 0 } };
  }

  /** @throws CommandError */
  merge(sources: readonly Source[]): ComposeFile {
    let merged = checkFile({});
    for (const source of sources) {
      const read = () => this.#file(source, source === sources[0]);
      const file = sources.length === 1 && this.#ancestry.chain.length === 0 ? read() : inFile(source.name, read);
      const base = { ...checkFile({}), ...source.tags.reduce((rest, { path }) => without(rest, path), merged) };
      // `docker stack deploy` reads env files before it merges, so that they override an earlier `environment`.
      merged = this.#reading.compose ? mergeComposeFiles(base, file) : mergeFiles(base, this.complete(file));
    }
    return this.#reading.compose ? withBoundDevices(merged, this.#directory, this.#variables) : merged;
  }

  /** Reads the env files of the services, and fills in the defaults that no later file can override. */
  complete(file: ComposeFile): ComposeFile {
    const services = mapValues(file.services, (service, name) => this.#completed(name, service));
    return withExternalNames({ ...file, services });
  }

  #completed(name: string, service: ComposeService): ComposeService {
    const owner = this.#included.get(name);
    if (owner) return owner.#completed(name, service);
    const build = service.build && { ...service.build, context: service.build.context ?? this.#directory };
    return withVariables(this.#reading, { ...service, ...(build && { build }) }, this.#variables);
  }

  #file(source: Source, isFirst: boolean): ComposeFile {
    const { include = [], ...file } = this.#checked(source, source.source, this.#directory, isFirst);
    const services = mapValues(file.services, (service, name) =>
      this.#extended(source, this.#directory, name, service, []),
    );
    return include.reduce<ComposeFile>((all, entry) => this.#include(all, entry), { ...file, services });
  }

  #checked({ name }: Source, part: JsonObject, directory: string, isFirst = false): ComposeFile {
    const source = interpolate(this.#reading, name, part, this.#variables);
    dropKeys(this.#reading, name, source, isFirst);
    this.#reading.expansion.addShortForms(source);
    return resolvedFile(checkFile(source), directory, counted(this.#reading, this.#variables), this.#reading.compose);
  }

  #read(path: string): Source {
    const source =
      this.#sources.get(path) ??
      inFile(path, () => parseSource(this.#reading, path, readTextFile(path, this.#reading.surroundings.warn)));
    this.#sources.set(path, source);
    return source;
  }

  /** @param chain the services that extend this one. */
  #extended(
    source: Source,
    directory: string,
    name: string,
    { extends: parent, ...service }: ComposeService,
    chain: readonly string[],
  ): ComposeService {
    if (!parent) return service;
    const links = lengthened('extends', chain, `${name} in ${source.name}`);
    const other = parent.file === undefined ? source : this.#read(resolve(directory, parent.file));
    const otherDirectory = other === source ? directory : dirname(other.name);
    const written = asObject(other.source.services);
    if (!Object.hasOwn(written, parent.service))
      throw new CommandError(`services.${name}.extends: ${other.name} has no service ${parent.service}`);
    const part = { services: { [parent.service]: written[parent.service] ?? {} } };
    const found = inFile(other.name, () => this.#checked(other, part, otherDirectory)).services[parent.service] ?? {};
    const base = source.tags
      .filter(({ path }) => path[0] === 'services' && path[1] === name)
      .reduce(
        (rest, { path }) => without(rest, path.slice(2)),
        this.#extended(other, otherDirectory, parent.service, found, links),
      );
    return mergeServices(base, service);
  }

  #include(file: ComposeFile, { path, env_file = [], project_directory }: Include): ComposeFile {
    const absolute = (each: string) => resolve(this.#directory, each);
    const paths = path.map(absolute);
    const [first] = paths;
    if (first === undefined) throw new CommandError('include.path must name a file');
    const remote = path.find((each) => /^([a-z]+:\/\/|git@)/.test(each));
    if (remote) throw new CommandError(`cannot include ${remote}: download the file, and include its path`);
    const { chain, total } = this.#ancestry;
    total.includes += paths.length;
    if (total.includes > limits.includes) throw new CommandError(`more than ${limits.includes} files are included`);
    const directory = project_directory === undefined ? dirname(first) : absolute(project_directory);
    const variables = projectVariables(this.#reading, directory, env_file.map(absolute), this.#variables);
    const project = new Project(this.#reading, directory, variables, {
      chain: lengthened('include', chain, first),
      total,
    });
    const included = project.merge(paths.map((each) => this.#read(each)));
    for (const name of Object.keys(included.services)) this.#included.set(name, project);
    const joined = sections.map((section) => {
      const own: Readonly<Record<string, unknown>> = file[section];
      for (const [name, item] of Object.entries(included[section]))
        if (Object.hasOwn(own, name) && !isDeepStrictEqual(own[name], item))
          throw new CommandError(`${section}.${name} is defined differently in ${first}: rename one of the two`);
      return [section, { ...included[section], ...own }];
    });
    return { ...file, ...Object.fromEntries(joined) };
  }
}

function lengthened(key: string, chain: readonly string[], link: string): string[] {
  if (chain.includes(link)) throw new CommandError(`${key} forms a cycle: ${[...chain, link].join(' -> ')}`);
  if (chain.length >= limits.chain) throw new CommandError(`${key} is nested more than ${limits.chain} levels deep`);
  return [...chain, link];
}
