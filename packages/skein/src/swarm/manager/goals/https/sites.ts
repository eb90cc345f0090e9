/** Reads from the labels of services what the proxy serves. A site is one service with the label skein.https. */
import { decodeText, errorText } from '../../../../base/index.ts';
import {
  addressOf,
  invalidLabel,
  listItems,
  quoted,
  type Route,
  readRoutes,
  skeinLabels,
} from '../../../../base/labels/index.ts';
import type { Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, TaskSpec_HttpsPart } from '../../../../base/swarmkit/gen/specs_pb.js';
import { UpdateStatus_UpdateState as UpdateState } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { createdMs } from '../../model/tasks.ts';
import { type Certificate, readCertificate } from './certificate.ts';
import { storedText } from './stored-text.ts';

/** Of a service's certificate, and of its snippet. Every proxy gets all of them with each change. */
const mostBytes = 32 * 1024;
const { https, httpsCertificate, httpsSnippet } = skeinLabels;

export interface Site {
  readonly routes: readonly Route[];
  readonly certificate?: Certificate;
  readonly snippet?: string;
  /** Why the proxy cannot serve it. */
  readonly problem?: string;
}

export interface Claim extends Route {
  readonly service: Service;
  readonly site: Site;
  /** Another service that has this name and path. Only a rollback can lead to that. */
  readonly holder?: Service;
}

export const isBackend = ({ spec }: Service): boolean => spec?.task?.https === TaskSpec_HttpsPart.BACKEND;

export const routesOf = (spec: ServiceSpec | undefined): Route[] =>
  readRoutes(spec?.annotations?.labels[https.key] ?? '').routes;

type Specs = readonly (ServiceSpec | undefined)[];

/** @param stored for a new spec, those that the service has. Their secrets and configs need not be valid text. */
export function readSite(tx: ReadTransaction, spec: ServiceSpec | undefined, stored: Specs = [spec]): Site {
  const routes = routesOf(spec);
  const secrets = contentOf(tx, spec, 'secret', httpsCertificate.key, stored);
  const { text: snippet, problem } = contentOf(tx, spec, 'config', httpsSnippet.key, stored);
  const failure = secrets.problem ?? problem;
  if (failure !== undefined) return { routes, problem: failure };
  const site = { routes, ...(snippet !== undefined && { snippet }) };
  if (secrets.text === undefined) return site;
  const certificate = readCertificate(secrets.text);
  if (typeof certificate === 'string') return { routes, problem: invalidLabel(httpsCertificate.key, certificate) };
  const other = routes.find(({ name }) => !certificate.covers(name));
  if (other === undefined) return { ...site, certificate };
  const why = `the certificate is for ${certificate.names}, and not for ${other.name}: use another one, or remove that name`;
  return { routes, problem: invalidLabel(httpsCertificate.key, why) };
}

/** @returns the secrets or configs of the service that a label names, by their names or by their files. */
function contentOf(
  tx: ReadTransaction,
  spec: ServiceSpec | undefined,
  kind: 'secret' | 'config',
  key: string,
  stored: Specs,
): { text?: string; problem?: string } {
  const named = namedIn(tx, spec, kind, key);
  if (named.length === 0) return {};
  const accepted = new Set(stored.flatMap((each) => namedIn(tx, each, kind, key)).map(({ id }) => id));
  const refuse = (why: string) => ({ problem: invalidLabel(key, why) });
  const texts: string[] = [];
  for (const { name, id } of named) {
    const object = tx.get(kind, id);
    if (!object?.spec)
      return refuse(
        `the service has no ${kind} ${quoted(name)}: add it with --${kind}, or under "${kind}s" in the stack file`,
      );
    if (object.spec.templating) return refuse(`the ${kind} ${quoted(name)} is a template: use a plain one`);
    try {
      texts.push((accepted.has(id) ? storedText : decodeText)(object.spec.data));
    } catch (error) {
      return refuse(
        `the ${kind} ${quoted(name)} is not text${kind === 'secret' ? ' in PEM format' : ''}: ${errorText(error)}`,
      );
    }
  }
  const text = texts.join('\n');
  return Buffer.byteLength(text) > mostBytes
    ? refuse(`the text exceeds ${mostBytes / 1024} KiB: shorten it`)
    : { text };
}

/** @returns the items of a label. The ID is empty if the service has no such secret or config. */
function namedIn(tx: ReadTransaction, spec: ServiceSpec | undefined, kind: 'secret' | 'config', key: string) {
  const value = spec?.annotations?.labels[key];
  if (value === undefined) return [];
  const references = referencesOf(tx, spec, kind);
  return (listItems(value).length > 0 ? listItems(value) : ['']).map((name) => ({
    name,
    id: references.find(({ names }) => names.includes(name))?.id ?? '',
  }));
}

function referencesOf(tx: ReadTransaction, spec: ServiceSpec | undefined, kind: 'secret' | 'config') {
  const { secrets = [], configs = [] } = spec?.task?.runtime.case === 'container' ? spec.task.runtime.value : {};
  const references =
    kind === 'secret'
      ? secrets.map(({ secretId: id, file }) => ({ id, file }))
      : configs.map(({ configId: id, target }) => ({ id, file: target.case === 'file' ? target.value : undefined }));
  const stack = spec?.annotations?.labels['com.docker.stack.namespace'];
  return references.map(({ id, file }) => {
    const { name = '', labels = {} } = tx.get(kind, id)?.spec?.annotations ?? {};
    const first = labels[skeinLabels.versionOf.key] ?? name;
    const inFile = stack && first.startsWith(`${stack}_`) ? [first.slice(stack.length + 1)] : [];
    return { id, names: [name, first, ...inFile, ...(file ? [file.name] : [])] };
  });
}

/** Cached by object: the store replaces a service when it changes, and the data of a secret never changes. */
const sites = new WeakMap<Service, Site>();

const isRolledBack = ({ updateStatus }: Service): boolean => (updateStatus?.state ?? 0) >= UpdateState.ROLLBACK_STARTED;

/** @returns the routes of all services, in the order of their addresses. */
export function claimsOf(tx: ReadTransaction): Claim[] {
  const services = tx.list('service').filter(isBackend);
  services.sort((a, b) => Number(isRolledBack(a)) - Number(isRolledBack(b)) || createdMs(a) - createdMs(b));
  const holders = new Map<string, Service>();
  const claims = services.flatMap((service) => {
    const site = sites.get(service) ?? readSite(tx, service.spec);
    sites.set(service, site);
    return site.routes.map((route): Claim => {
      const holder = holders.get(addressOf(route));
      if (holder === undefined) holders.set(addressOf(route), service);
      return { ...route, service, site, ...(holder && { holder }) };
    });
  });
  return claims.sort((a, b) => Number(addressOf(a) > addressOf(b)) - Number(addressOf(a) < addressOf(b)));
}

/** @returns each name with its own certificate. If several services bring one, the shortest path decides. */
export function namesOf(claims: readonly Claim[]): Map<string, Certificate | undefined> {
  const names = new Map<string, Certificate | undefined>();
  for (const { name, site, holder } of claims)
    if (holder === undefined && site.problem === undefined) names.set(name, names.get(name) ?? site.certificate);
  return names;
}
