/**
 * The name server's process. The build makes it `dist/name-server.js`. Arguments: its directory, and the `readyFile` of
 * `supervisor.ts`. The process exits with 0 when no container needs it.
 */
import { fstatSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { getPriority, setPriority } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { deserialize, serialize } from 'node:v8';
import { NetworkNamespace } from '@skein/netlink';
import { nameProcess } from '../../../base/host/processes.ts';
import { createLogger, errorText, everyTick, ignoring, SerialQueue, shortestTickMs } from '../../../base/index.ts';
import { writeCache } from '../../../base/state/writer.ts';
import { receive, send } from './channel.ts';
import { lockDescriptor, serverFiles } from './files.ts';
import { HostServers, type Snapshot } from './host-servers.ts';
import type { Order, Request, Response } from './types.ts';

/** Without containers it stays this long, so that a series of short ones needs only one start. In milliseconds. */
const lingerMs = 3_000;
/** On an overloaded host, the daemon may need this long to send its first request. */
const firstRequestMs = 60_000;
/** A daemon sends everything again after a crash. So the snapshot may be this much behind, in milliseconds. */
const snapshotDelayMs = 1_000;
const deletedCheckMs = 5_000;
/** Three silent upstream servers take 12 s. */
const longestFarewellMs = 15_000;
/** As for the daemon: on a busy host, every connection waits for its lookup. */
const niceness = -10;

const [directory = '', readyFile = ''] = process.argv.slice(2);
const files = serverFiles(directory);
const logger = createLogger('info');
const servers = new HostServers({ logger, host: NetworkNamespace.current() });
const requests = new SerialQueue('the name server');
const readyMark = (): string | undefined => ignoring(['ENOENT'], () => readFileSync(readyFile, 'utf8'));
const isRemoved = (): boolean => fstatSync(lockDescriptor).nlink === 0;

let daemon: Socket | undefined;
/** The content of `readyFile` when the daemon left. */
let knownMark = readyMark();
/** Containers that this daemon has asked for. It closes them, too. */
const claimed = new Set<string>();
let usedMs = performance.now() + firstRequestMs;
let snapshotTimer: NodeJS.Timeout | undefined;

function store(path: string, content: string | Uint8Array): void {
  try {
    if (!isRemoved()) writeCache(path, content);
  } catch (error) {
    logger.warn({ path, error: errorText(error) }, 'cannot store a file of the name server');
  }
}

function storeSnapshot(): void {
  clearTimeout(snapshotTimer);
  snapshotTimer = undefined;
  store(files.snapshot, serialize(servers.snapshot()));
}

/** Continues where a process that has crashed left off. */
async function restore(): Promise<void> {
  const stored = ignoring(['ENOENT'], () => readFileSync(files.snapshot));
  if (stored === undefined) return;
  const snapshot = deserialize(stored) as Snapshot;
  logger.warn({ pid: process.pid }, 'the name server starts again');
  servers.replace(snapshot.facts);
  for (const { resolver, ports } of snapshot.servers) {
    await servers.serve(resolver, ports).catch((error: unknown) => {
      logger.warn({ id: resolver.containerId, error: errorText(error) }, "cannot answer a container's lookups");
    });
  }
}

async function carryOut(request: Request): Promise<Response['result']> {
  if (request.type === 'report') return servers.report();
  if (request.type === 'ping') return undefined;
  usedMs = performance.now();
  snapshotTimer ??= setTimeout(storeSnapshot, snapshotDelayMs);
  if (request.type === 'serve') {
    claimed.add(request.resolver.containerId);
    return servers.serve(request.resolver, request.wanted);
  }
  claimed.delete(request.containerId);
  await servers.close(request.containerId);
  return undefined;
}

function follow(socket: Socket): void {
  daemon?.destroy();
  daemon = socket;
  claimed.clear();
  // `close` follows.
  socket.on('error', () => undefined);
  socket.once('close', () => {
    if (daemon !== socket) return;
    daemon = undefined;
    claimed.clear();
    knownMark = readyMark();
    void requests.run(async () => storeSnapshot());
  });
  receive<Order>(socket, (order) => {
    if ('changes' in order) {
      if (order.isComplete) servers.replace(order.changes);
      else for (const change of order.changes) servers.tell(change);
      snapshotTimer ??= setTimeout(storeSnapshot, snapshotDelayMs);
      return;
    }
    const { number, request } = order;
    requests
      .run(() => carryOut(request))
      .then(
        (result) => send(socket, { number, result } satisfies Response),
        (error: unknown) => send(socket, { number, error: errorText(error) } satisfies Response),
      );
  });
}

function isNeeded(): boolean {
  if (servers.containers > 0) usedMs = performance.now();
  // A daemon of this build connects before it is ready. Any other one has its own DNS servers by then.
  const isReplaced = daemon === undefined && readyMark() !== knownMark;
  return !isRemoved() && !isReplaced && performance.now() - usedMs < lingerMs;
}

/** The successor's sockets have got all new queries since they were opened. */
async function end(): Promise<never> {
  if (!isRemoved()) rmSync(directory, { recursive: true, force: true });
  daemon?.destroy();
  const deadline = performance.now() + longestFarewellMs;
  do await sleep(20);
  while (servers.isForwarding && performance.now() < deadline);
  process.exit(0);
}

if (isRemoved()) process.exit(0);
nameProcess('skein-names');
store(files.pid, String(process.pid));
try {
  if (getPriority() === 0) setPriority(niceness);
} catch (error) {
  logger.warn({ error: errorText(error) }, 'cannot give the name server a larger CPU share');
}
await restore().catch((error: unknown) => logger.warn({ error: errorText(error) }, 'cannot read the stored names'));
rmSync(files.control, { force: true });
createServer(follow).listen(files.control);
everyTick(deletedCheckMs, () => servers.closeDeleted(claimed));
const checks = everyTick(shortestTickMs, () => {
  if (isNeeded()) return;
  checks[Symbol.dispose]();
  void end();
});
