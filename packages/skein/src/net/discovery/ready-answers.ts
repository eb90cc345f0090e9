/** The own answers of one burst, for queries that repeat in it. No name can change during a burst, so none is stale. */
import { headerSize, type Query, type Reply, recordSize } from './message.ts';

/** The ID is the only part of a query that is not in its key. */
const idSize = 2;

interface Ready {
  readonly message: Uint8Array;
  /** Where its records begin, how many they are, and the size of each. */
  readonly start: number;
  readonly count: number;
  readonly size: number;
}

const keyOf = (query: Buffer): string => query.toString('latin1', idSize);

export class ReadyAnswers {
  /** BOUNDED by the length of a burst. */
  readonly #answers = new Map<string, Ready>();

  /** @returns an answer that begins with a random one of its records, so that clients still spread. */
  get(query: Buffer): Uint8Array | undefined {
    const ready = this.#answers.get(keyOf(query));
    if (ready === undefined) return undefined;
    const { message, start, count, size } = ready;
    const answer = Buffer.allocUnsafe(message.length);
    answer.set(message);
    answer.writeUInt16BE(query.readUInt16BE(0));
    const [length, shift] = [count * size, Math.floor(Math.random() * count) * size];
    for (let at = 0; at < length; at++) answer[start + at] = message[start + ((at + shift) % length)] ?? 0;
    return answer;
  }

  /** @param message is the encoded reply. */
  add(bytes: Buffer, query: Query, reply: Reply, message: Uint8Array): void {
    const size = reply.authoritative ? recordSize(reply, message) : undefined;
    if (size === undefined) return;
    const start = headerSize + query.questionBytes.length;
    this.#answers.set(keyOf(bytes), { message, start, count: reply.answers.length, size });
  }
}
