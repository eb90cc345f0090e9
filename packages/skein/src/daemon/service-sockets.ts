/** The sockets with the role `read`, which tasks get with the label skein.socket. */
import { chmodSync, closeSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateDirectory, type SocketRole } from '../base/index.ts';
import type { Keeper } from './keeper/index.ts';

export const serviceSocketPath = (execRoot: string, role: SocketRole): string => join(execRoot, 'api', `${role}.sock`);

/** Call it before tasks start. Connections wait until the API opens these sockets again. */
export async function prepareServiceSockets(keeper: Keeper, execRoot: string): Promise<void> {
  for (const role of ['read', 'logs'] as const) closeSync(await openServiceSocket(keeper, execRoot, role));
}

/** @returns a descriptor, owned by the caller. */
export async function openServiceSocket(keeper: Keeper, execRoot: string, role: SocketRole): Promise<number> {
  makePrivateDirectory(join(execRoot, 'api'));
  const path = serviceSocketPath(execRoot, role);
  const fd = await keeper.sides.open(role, path, async () => rmSync(path, { force: true }));
  // A container's program may run as any user. On the host, the directory keeps others out.
  chmodSync(path, 0o666);
  return fd;
}
