/** Serves one client's TCP connection to the embedded DNS server. */
import type { Socket } from 'node:net';
import { maximumQuerySize } from './message.ts';
import { frame, MessageReader } from './tcp-messages.ts';

/** Queries of one connection that are answered at the same time. */
const maximumPipelined = 64;
/** Answers before the rest of the process has its turn: 5,000 queries may arrive at once. */
const answersPerTurn = 16;
/** After each answer, a client has this long to read it and to send its next query. */
const idleTimeoutMs = 10_000;
/** Answers that a client has not read yet. The kernel's socket buffer holds several hundred kilobytes more. */
const maximumUnsentBytes = 256 * 1024;

/** Undefined for a message that gets no answer. */
export type Answer = Uint8Array | undefined;

/**
 * Answers the client's queries. Reading stops while answers wait to be sent. A client that is idle, leaves a query
 * unfinished, does not read its answers, or sends something that cannot be a query is disconnected.
 * @param answer calls `send` once for each message.
 * @param idleMs replaces the idle timeout.
 */
export function serveConnection(
  connection: Socket,
  answer: (message: Uint8Array, send: (answer: Answer) => void) => void,
  idleMs = idleTimeoutMs,
): void {
  const reader = new MessageReader(maximumQuerySize);
  /** BOUNDED by one chunk: nothing is read while messages wait. */
  const waiting: Uint8Array[] = [];
  let pending = 0;
  let isProceeding = false;
  // Not `setTimeout` of the socket, which any single byte restarts.
  const idle = setTimeout(() => (pending > 0 ? idle.refresh() : connection.destroy()), idleMs);
  const send = (message: Answer): void => {
    pending -= 1;
    idle.refresh();
    if (connection.writableLength > maximumUnsentBytes) connection.destroy();
    if (message !== undefined && connection.writable) connection.write(frame(message));
    proceed();
  };
  const proceed = (): void => {
    if (isProceeding || connection.destroyed) return;
    isProceeding = true;
    for (
      let count = 0;
      count < answersPerTurn && pending < maximumPipelined && !connection.writableNeedDrain;
      count++
    ) {
      const message = waiting.shift();
      if (message === undefined) break;
      pending += 1;
      answer(message, send);
    }
    isProceeding = false;
    if (waiting.length === 0 && pending < maximumPipelined) connection.resume();
    else connection.pause();
    if (waiting.length > 0 && pending < maximumPipelined && !connection.writableNeedDrain) setImmediate(proceed);
  };
  connection.on('error', () => connection.destroy());
  connection.on('close', () => clearTimeout(idle));
  connection.on('drain', proceed);
  connection.on('data', (chunk: Buffer) => {
    try {
      waiting.push(...reader.read(chunk));
    } catch {
      connection.destroy();
    }
    proceed();
  });
}
