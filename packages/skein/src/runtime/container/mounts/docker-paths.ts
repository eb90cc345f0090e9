/** Paths of dockerd that stacks bind to see the engine's volumes and logs, as Portainer's agent and log shippers do. */
import { dirname, join, posix } from 'node:path';
import { userFiles } from '../user-paths/index.ts';
import type { ContainerMount } from './requested.ts';

const dockerRoot = '/var/lib/docker';
/** The parts of a data root that have dockerd's layout. '' is the root itself, which cAdvisor binds. */
const sharedParts = ['', 'volumes', 'containers', 'plugins'];

/** @returns the path below dockerd's data root, if Skein has a counterpart for that part of it. */
function relativePath(source: string, root: string): string | undefined {
  const path = posix.relative(root, posix.resolve('/', source));
  return sharedParts.includes(path.split('/')[0] ?? '') ? path : undefined;
}

/** @returns whether `withOwnPath` may replace the path. */
export const isDockerPath = (source: string): boolean => relativePath(source, dockerRoot) !== undefined;

/**
 * Nothing is created below dockerd's data root: through a link there, a dockerd that is installed later would use Skein's files.
 * @returns Skein's counterpart of a path of dockerd, if it exists and the host has no data at the path. Otherwise `source`.
 */
async function bindSource(source: string, volumeDirectory: string, root: string): Promise<string> {
  const path = relativePath(source, root);
  if (path === undefined) return source;
  const own = join(dirname(volumeDirectory), path);
  // An earlier `-v` has created the missing directory. A volume of dockerd stays dockerd's, even if it is empty.
  const found = await userFiles.find(source);
  const isVacant = !found || (sharedParts.includes(path) && found.isDirectory && (await userFiles.isEmpty(source)));
  return isVacant && (await userFiles.find(own)) ? own : source;
}

/** @returns the mount with `bindSource` applied. The container keeps that source for life, and `docker inspect` shows it. */
export async function withOwnPath(
  mount: ContainerMount,
  volumeDirectory: string,
  root = dockerRoot,
): Promise<ContainerMount> {
  if (mount.Type !== 'bind' || !mount.Source) return mount;
  // A container that writes to the whole root is a dockerd, which would take over Skein's files.
  if (!mount.ReadOnly && relativePath(mount.Source, root) === '') return mount;
  return { ...mount, Source: await bindSource(mount.Source, volumeDirectory, root) };
}
