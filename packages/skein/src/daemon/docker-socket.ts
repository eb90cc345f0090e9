/** Offers the API on the path that Docker's clients use by default and that many stacks bind. */
import { linkSync, lstatSync, readFileSync, rmSync } from 'node:fs';
import { claimSocket, shareSocket } from '../api/index.ts';
import { errorText, type Logger } from '../base/index.ts';
import type { Keeper } from './keeper/index.ts';

export const dockerSocketPath = '/run/docker.sock';

const notListening = "not listening on Docker's socket: clients need DOCKER_HOST";
/** Column "Flags" of a socket that accepts connections (unix(7), __SO_ACCEPTCON). */
const listening = '00010000';

/** Links `path` to the API's socket unless somebody else uses it. The link lasts as long as the socket. */
export async function linkDockerSocket(apiSocket: string, path: string, logger: Logger): Promise<void> {
  try {
    if (isLinked(apiSocket, path)) return;
    await makeWay(path);
    linkSync(apiSocket, path);
  } catch (error) {
    logger.info({ path, reason: errorText(error) }, notListening);
  }
}

/** Listens at `path` with a socket of its own, unless somebody else uses it. @returns its descriptor. */
export async function openDockerSocket(
  keeper: Pick<Keeper, 'sides'>,
  { apiSocket, group, path }: { apiSocket: string; group: string; path: string },
  logger: Logger,
): Promise<number | undefined> {
  try {
    if (isLinked(apiSocket, path)) rmSync(path);
    const fd = await keeper.sides.open('docker', path, makeWay);
    shareSocket(path, group);
    return fd;
  } catch (error) {
    logger.info({ path, reason: errorText(error) }, notListening);
    return undefined;
  }
}

/** @returns whether `path` is another name of the API's socket, and so has all routes. */
export function isLinked(apiSocket: string, path: string): boolean {
  const [own, found] = [apiSocket, path].map((each) => lstatSync(each, { throwIfNoEntry: false }));
  return own !== undefined && found?.ino === own.ino && found.dev === own.dev;
}

/** Removes the socket of a dead daemon. @throws Error if anything else is at `path`. */
async function makeWay(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return;
  if (!found.isSocket()) throw new Error(`${path} exists and is not a socket`);
  // Connecting to a socket of systemd would start dockerd, so look at the kernel's list first.
  if (isListening(path)) throw new Error(`another daemon is listening on ${path}`);
  await claimSocket(path);
}

function isListening(path: string): boolean {
  const names = [path, `/var${path}`];
  return readFileSync('/proc/net/unix', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .some(([, , , flags, , , , name = '']) => flags === listening && names.includes(name));
}
