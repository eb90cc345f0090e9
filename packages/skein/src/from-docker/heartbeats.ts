/**
 * Sends a worker's heartbeats while it has no engine. Otherwise the managers would start its tasks on other nodes after 15 s,
 * where their volumes are empty. It is a process of its own, so it outlives a command that is killed.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { finished } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { createClient } from '@connectrpc/connect';
import { listListeners } from '@skein/netlink';
import { ownCommand, skeinArguments } from '../base/host/own-processes.ts';
import { hasEnded, signalProcess } from '../base/host/processes.ts';
import { errorText, waitUntil } from '../base/index.ts';
import { Dispatcher } from '../base/swarmkit/gen/dispatcher_pb.js';
import { connectManager, managerRole, type StoredIdentity } from '../swarm/identity/index.ts';
import { findProcesses } from './host/processes.ts';
import { isHostLocked } from './journal.ts';
import type { Migration } from './migration.ts';
import type { SwarmState } from './swarm/index.ts';

/** The hidden command that runs it. */
const word = 'migrate-stand-in';
/** This long after the last run of the command, the swarm treats the node like any other that is down. */
const lifetimeMinutes = 15;
const lockCheckMs = 10_000;
const gossipPort = 7946;
const callTimeoutMs = 4_000;
/** A new engine takes the session, and then needs a moment to open the gossip's port. */
const retryMs = 2_000;
const firstHeartbeatTimeoutMs = 30_000;
const accepted = 'a manager takes the heartbeats';

interface Order {
  readonly identity: StoredIdentity;
  readonly managers: readonly string[];
}

/**
 * Call it once the old engine has been told to stop. The node's key goes through a pipe. On a worker, it returns after the first
 * heartbeat. Without one it only warns, because the new engine is the quickest remedy.
 */
export async function startHeartbeats(migration: Migration, { identity, managers, role }: SwarmState): Promise<void> {
  stopHeartbeats();
  const log = migration.journal.heartbeatLog;
  using opened = new DisposableStack();
  const output = opened.adopt(openSync(log, 'w', 0o600), closeSync);
  const child = spawn(process.execPath, ownCommand(word), {
    cwd: '/',
    detached: true,
    stdio: ['pipe', output, output],
  });
  await once(child, 'spawn');
  child.unref();
  const order: Order = { identity, managers: managers.map(({ address }) => address) };
  if (child.stdin) await finished(child.stdin.end(JSON.stringify(order)), { readable: false });
  // A manager may have stopped before it could answer its own heartbeats.
  if (role === 'manager') return;
  const lines = (): string[] => readFileSync(log, 'utf8').trim().split('\n');
  await waitUntil(() => lines().includes(accepted) || hasEnded(child.pid ?? 0), firstHeartbeatTimeoutMs);
  if (lines().includes(accepted)) return;
  const why = lines().at(-1) || 'no answer';
  migration.warn(
    `no manager takes this node's heartbeats (${why}), so its tasks may be replaced on other nodes. Log: ${log}`,
  );
}

export function stopHeartbeats(): void {
  for (const pid of findProcesses((words) => skeinArguments(words)?.[0] === word)) signalProcess(pid, 'SIGKILL');
}

export const gossips = (): boolean => listListeners(undefined, 'tcp').some(({ port }) => port === gossipPort);

/** Ends the process when another engine has joined the gossip, or when the time is up. */
export async function runHeartbeats(): Promise<never> {
  const order = JSON.parse(await text(process.stdin)) as Order;
  let hasStopped = false;
  const isReplaced = (): boolean => {
    if (gossips()) return hasStopped;
    hasStopped = true;
    return false;
  };
  void keepSessions(order);
  for (let deadline = performance.now() + lifetimeMinutes * 60_000; performance.now() < deadline;) {
    if (await waitUntil(isReplaced, lockCheckMs)) break;
    if (isHostLocked()) deadline = performance.now() + lifetimeMinutes * 60_000;
  }
  process.exit(0);
}

let lastReport = '';

/** Writes to the log, which the command reads. */
function report(line: string): void {
  if (line !== lastReport) process.stdout.write(`${line}\n`);
  lastReport = line;
}

async function keepSessions({ identity, managers }: Order): Promise<never> {
  for (let attempt = 0; ; attempt++) {
    const address = managers[attempt % managers.length] ?? '';
    await keepSession(identity, address).catch((error: unknown) => report(`manager ${address}: ${errorText(error)}`));
    await sleep(retryMs);
  }
}

/** Without a description, the manager keeps the one that it has. */
async function keepSession({ rootCa, certificate, key }: StoredIdentity, address: string): Promise<never> {
  using connection = connectManager(address, { rootCa, serverName: managerRole, client: { certificate, key } });
  const dispatcher = createClient(Dispatcher, connection.transport);
  const messages = dispatcher.session({})[Symbol.asyncIterator]();
  const first = await Promise.race([messages.next(), sleep(callTimeoutMs)]);
  if (!first || first.done) throw new Error('it gives no session');
  for (;;) {
    const { period } = await dispatcher.heartbeat({ sessionId: first.value.sessionId }, { timeoutMs: callTimeoutMs });
    report(accepted);
    await sleep(period ? durationMs(period) : retryMs);
  }
}
