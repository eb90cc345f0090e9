/** Docker's contexts: named addresses with their TLS files, stored as `docker context` stores them. */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CommandError } from '../../base/command-error.ts';
import { asObject, asText, type JsonObject } from '../../base/text/json.ts';
import { type Host, parseHost } from './host.ts';
import { type Environment, readSettings, settingsPath, writeSettings, writeUserFile } from './settings.ts';

/** Stands for the address that applies without a context. It is not stored. */
export const defaultContext = 'default';
export const tlsParts = ['ca', 'cert', 'key'] as const;
export type TlsPart = (typeof tlsParts)[number];
export type TlsFiles = Partial<Record<TlsPart, string>>;
/** ssh addresses by node ID. */
export type Managers = Readonly<Record<string, string>>;

/** @returns the paths of those of ca.pem, cert.pem and key.pem that exist. */
export function tlsFilesIn(directory: string): TlsFiles {
  const files = tlsParts.map((part) => [part, join(directory, `${part}.pem`)] as const);
  return Object.fromEntries(files.filter(([, path]) => existsSync(path)));
}

export function dockerEndpoint(metadata: JsonObject): { host: string; skipsVerify: boolean } {
  const { Host, SkipTLSVerify } = asObject(asObject(metadata.Endpoints).docker);
  return { host: asText(Host), skipsVerify: SkipTLSVerify === true };
}

/** @throws CommandError if a new context cannot have this name. */
export function checkContextName(name: string): void {
  if (name === defaultContext) throw new CommandError(`"${name}" is a reserved context name`);
  if (!/^[a-zA-Z0-9][\w.+-]+$/.test(name))
    throw new CommandError(`context name "${name}" is invalid: use two or more letters, digits and "_.+-"`);
}

export class ContextStore {
  readonly #directory: string;

  constructor(environment: Environment) {
    this.#directory = settingsPath(environment, 'contexts');
  }

  paths(name: string): { MetadataPath: string; TLSPath: string } {
    // An import would slow down the commands that use no context.
    const id = process.getBuiltinModule('node:crypto').hash('sha256', name);
    return { MetadataPath: join(this.#directory, 'meta', id), TLSPath: join(this.#directory, 'tls', id) };
  }

  #metadataFile(name: string): string {
    return join(this.paths(name).MetadataPath, 'meta.json');
  }

  #tlsDirectory(name: string): string {
    return join(this.paths(name).TLSPath, 'docker');
  }

  has(name: string): boolean {
    return existsSync(this.#metadataFile(name));
  }

  /** @throws CommandError */
  metadata(name: string): JsonObject {
    if (!this.has(name)) throw new CommandError(`context "${name}" does not exist: see skein context ls`);
    return readSettings(this.#metadataFile(name));
  }

  /** @returns the metadata of all contexts. @throws CommandError */
  list(): JsonObject[] {
    const directory = join(this.#directory, 'meta');
    const files = (existsSync(directory) ? readdirSync(directory) : []).map((id) => join(directory, id, 'meta.json'));
    return files.filter((file) => existsSync(file)).map(readSettings);
  }

  tlsFiles(name: string): TlsFiles {
    return tlsFilesIn(this.#tlsDirectory(name));
  }

  /** @throws CommandError */
  host(name: string): Host {
    const endpoint = dockerEndpoint(this.metadata(name));
    const files = this.tlsFiles(name);
    const verify = !endpoint.skipsVerify;
    const tls = !verify || Object.keys(files).length > 0 ? { verify, ...files } : undefined;
    const others = Object.values(this.managers(name) ?? {}).filter((url) => url !== endpoint.host);
    return { ...parseHost(endpoint.host, tls), ...(others.length > 0 && { others }) };
  }

  /** @returns undefined unless `skein cluster` has saved them. Docker ignores the field. */
  managers(name: string): Managers | undefined {
    const { SkeinManagers } = asObject(this.metadata(name).Metadata);
    if (SkeinManagers === undefined) return undefined;
    return Object.fromEntries(Object.entries(asObject(SkeinManagers)).map(([id, url]) => [id, asText(url)]));
  }

  saveManagers(name: string, SkeinManagers: Managers): void {
    const saved = this.metadata(name);
    writeSettings(this.#metadataFile(name), { ...saved, Metadata: { ...asObject(saved.Metadata), SkeinManagers } });
  }

  /** Keeps everything else. */
  saveHost(name: string, Host: string): void {
    const saved = this.metadata(name);
    const endpoints = asObject(saved.Endpoints);
    const Endpoints = { ...endpoints, docker: { ...asObject(endpoints.docker), Host } };
    writeSettings(this.#metadataFile(name), { ...saved, Endpoints });
  }

  /** The metadata comes last, so that a context never lacks its TLS files. */
  create(name: string, metadata: JsonObject, material: ReadonlyMap<TlsPart, Buffer>): void {
    this.remove(name);
    for (const [part, pem] of material) writeUserFile(join(this.#tlsDirectory(name), `${part}.pem`), pem);
    writeSettings(this.#metadataFile(name), { Name: name, ...metadata });
  }

  remove(name: string): void {
    for (const path of Object.values(this.paths(name))) rmSync(path, { recursive: true, force: true });
  }
}
