/**
 * The contract between a daemon and a keeper. After an upgrade they are of different builds, so it may only be extended.
 */
import { lstatSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';

/** The descriptors that a keeper inherits. */
export const descriptors = {
  /** Listens at the API's path. */
  api: 3,
  /** Listens at `control`. A starting daemon stays connected. It sends a byte, and gets one when the logs are closed. */
  control: 4,
  /** Leads to the daemon that started the keeper, and ends with it. An empty line wakes the keeper, which answers when it is ready. */
  parent: 5,
  /** Each of these listens if the record has its file in `sides`. */
  docker: 6,
  read: 7,
  logs: 8,
} as const;

export const sideNames = ['docker', 'read', 'logs'] as const;
export type SideName = (typeof sideNames)[number];

/** Follows the line that wakes the keeper if no restart is planned. */
export const noRestart = 'stop\n';
/** Connections that wait for the API. The kernel limits it to net.core.somaxconn. */
export const backlog = 4_096;

export const keeperFiles = (execRoot: string) => {
  const directory = join(execRoot, 'keeper');
  return {
    directory,
    record: join(directory, 'keeper.json'),
    control: join(directory, 'control'),
    place: join(directory, 'gossip.json'),
    overlayState: join(directory, 'overlay'),
    hang: join(directory, 'hang.json'),
    log: join(directory, 'keeper.log'),
  };
};

const socketShape = z.object({ paths: z.array(z.string()), ino: z.number(), dev: z.number() });
const recordShape = z.object({
  pid: z.number().int().positive(),
  dataRoot: z.string(),
  socket: socketShape,
  sides: z.record(z.string(), socketShape).optional(),
});

/** The file of the API's socket, and the names that it may have. */
export type SocketFile = z.output<typeof socketShape>;
export type KeeperRecord = z.output<typeof recordShape>;

/** @returns the host's current keeper, or undefined if there is no readable record. */
export function readRecord(execRoot: string): KeeperRecord | undefined {
  try {
    return recordShape.parse(JSON.parse(readFileSync(keeperFiles(execRoot).record, 'utf8')));
  } catch {
    // It describes only a process. Without it, the keeper ends and the daemon starts another one.
    return undefined;
  }
}

/** @returns whether `path` is a name of the socket. */
export function leadsTo(path: string, { ino, dev }: SocketFile): boolean {
  const found = lstatSync(path, { throwIfNoEntry: false });
  return found?.ino === ino && found.dev === dev;
}

/** Removes the names of the socket, but never the socket of a dockerd that has taken one of them. */
export function removeSocket(socket: SocketFile): void {
  for (const path of socket.paths) if (leadsTo(path, socket)) rmSync(path, { force: true });
}
