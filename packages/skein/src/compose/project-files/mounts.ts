/** Finds the bind mounts of the project's own files, and the services that write to them. */
import { realpathSync, type Stats, statSync } from 'node:fs';
import { isAbsolute, posix, relative, resolve, sep } from 'node:path';
import { sentTargets } from '../../base/containers/sent-files.ts';
import type { Mount, Service, ServiceSpec } from '../../base/engine-api/index.ts';
import { ignoring } from '../../base/errors.ts';
import { isSystemPath } from '../../base/host/system-path.ts';
import { serviceName } from '../convert/scope.ts';
import { serviceSpec } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import type { Volume } from '../read/short-syntax.ts';
import { nameOf } from '../stack-objects.ts';
import type { MountPoints } from './pack.ts';

export interface ProjectMount {
  /** Of the service, in the Compose file. */
  readonly key: string;
  readonly volume: Volume;
  readonly source: string;
  readonly target: string;
  /** Relative to the project, such as `./conf`. It is the same in each checkout. */
  readonly name: string;
  /** Undefined if this machine lacks the source. */
  readonly stat: Stats | undefined;
  readonly points: MountPoints;
  /** The bind mount that the deployed service has at this target. */
  readonly former: { readonly source: string; readonly isReadOnly: boolean } | undefined;
  /** The deployed service has got this target's files with a deployment. */
  readonly wasSent: boolean;
}

const unreachable = ['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'ELOOP', 'ENAMETOOLONG'];
const statOf = (path: string): Stats | undefined => ignoring(unreachable, () => statSync(path));
const realPath = (path: string): string => ignoring(unreachable, () => realpathSync(path)) ?? path;
const placeOf = (target: string | null | undefined): string => posix.resolve('/', target ?? '');
const withSlashes = (path: string): string => path.replaceAll(sep, '/');
const leadsOut = (path: string): boolean => isAbsolute(path) || /^\.\.(\/|$)/.test(path);

const mountsOf = (spec: ServiceSpec | null | undefined): Mount[] => spec?.TaskTemplate?.ContainerSpec?.Mounts ?? [];

/** @returns the path of `inner` inside `outer`, which is '' for the same path. Undefined if it lies elsewhere. */
function pathInside(outer: string, inner: string): string | undefined {
  const path = withSlashes(relative(outer, inner));
  return leadsOut(path) ? undefined : path;
}

/** A mount with a template or with propagation is meant for each node's own path. */
function isOfProject({ type, source = '', target = '', isRelative, bind }: Volume, directory: string): boolean {
  if (type !== 'bind' || !target.startsWith('/') || `${source}${target}`.includes('{{')) return false;
  if (/shared|slave/.test(bind?.propagation ?? '')) return false;
  return isRelative || (!isSystemPath(source) && pathInside(directory, source) !== undefined);
}

export function projectMounts(stack: Stack, deployed: readonly Service[]): ProjectMount[] {
  return Object.entries(stack.services).flatMap(([key, { volumes = [] }]) => {
    const spec = deployed.find((service) => nameOf(service) === serviceName(stack.name, key))?.Spec;
    return volumes
      .filter((volume) => isOfProject(volume, stack.directory))
      .map((volume): ProjectMount => {
        const [source, target] = [volume.source ?? '', placeOf(volume.target)];
        const path = withSlashes(relative(stack.directory, source));
        const former = mountsOf(spec).find(({ Type, Target }) => Type === 'bind' && placeOf(Target) === target);
        return {
          key,
          volume,
          source,
          target,
          name: leadsOut(path) ? path : `./${path}`,
          stat: statOf(source),
          points: mountPoints(stack, key, target),
          former: former && { source: former.Source ?? '', isReadOnly: former.ReadOnly === true },
          wasSent: sentTargets(spec?.TaskTemplate?.ContainerSpec?.Labels).includes(target),
        };
      })
      .filter(({ stat }) => !stat || stat.isFile() || stat.isDirectory());
  });
}

function mountPoints(stack: Stack, key: string, outer: string): MountPoints {
  const { secrets = [], configs = [] } = stack.services[key] ?? {};
  const all = [
    ...mountsOf(serviceSpec(stack.name, key, stack)).map(({ Type, Source, Target }) => ({
      path: placeOf(Target),
      isFile: Type === 'bind' && statOf(Source ?? '')?.isDirectory() === false,
    })),
    ...secrets.map(({ source, target }) => ({ path: posix.resolve('/run/secrets', target || source), isFile: true })),
    ...configs.map(({ source, target }) => ({ path: placeOf(target || source), isFile: true })),
  ];
  const inner = all.filter(({ path }) => path.startsWith(`${outer}/`)).sort((a, b) => (a.path < b.path ? -1 : 1));
  return new Map(inner.map(({ path, isFile }) => [path.slice(outer.length + 1), isFile ? 'file' : 'directory']));
}

export interface Writer {
  readonly service: string;
  readonly path: string;
}

/** @returns the paths of the host that a service writes, also through a volume with `o: bind`. */
export function writesOf(spec: ServiceSpec | null | undefined): Writer[] {
  return mountsOf(spec).flatMap(({ Type, Source, ReadOnly, VolumeOptions }) => {
    const { o = '', device } = VolumeOptions?.DriverConfig?.Options ?? {};
    const path = Type === 'bind' ? Source : /\br?bind\b/.test(o) && device;
    return path && !ReadOnly && !isSystemPath(path) ? { service: spec?.Name ?? '', path: realPath(resolve(path)) } : [];
  });
}

/** @returns a service that changes what the mount shows. */
export function writerOf({ source, points }: ProjectMount, writers: readonly Writer[]): Writer | undefined {
  const own = realPath(source);
  return writers.find(({ path }) => {
    if (pathInside(path, own) !== undefined) return true;
    const part = pathInside(own, path);
    return part !== undefined && !points.keys().some((point) => `${part}/`.startsWith(`${point}/`));
  });
}
