/** Offers the API on the path that Docker's clients use by default and that many stacks bind. */
import { linkSync, lstatSync, readFileSync } from 'node:fs';
import { claimSocket } from '../api/index.ts';
import { errorText, type Logger } from '../base/index.ts';

export const dockerSocketPath = '/run/docker.sock';

/** Column "Flags" of a socket that accepts connections (unix(7), __SO_ACCEPTCON). */
const listening = '00010000';

/** Links `path` to the API's socket unless somebody else uses it. The link lasts as long as the socket. */
export async function linkDockerSocket(apiSocket: string, path: string, logger: Logger): Promise<void> {
  try {
    const [own, found] = [lstatSync(apiSocket), lstatSync(path, { throwIfNoEntry: false })];
    if (found?.ino === own.ino && found.dev === own.dev) return;
    await makeWay(path);
    linkSync(apiSocket, path);
  } catch (error) {
    logger.info({ path, reason: errorText(error) }, "not listening on Docker's socket: clients need DOCKER_HOST");
  }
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
