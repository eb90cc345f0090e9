/** DNS over TCP: each message follows its length in two bytes (RFC 1035 section 4.2.2). */
import { headerSize } from './message.ts';

const lengthSize = 2;
/** The most that two bytes can say. */
export const maximumTcpMessageSize = 0xffff;

/** @returns the message with its length in front. */
export function frame(message: Uint8Array): Uint8Array {
  const framed = Buffer.alloc(lengthSize + message.length);
  framed.writeUInt16BE(message.length);
  framed.set(message, lengthSize);
  return framed;
}

/** Splits a stream into messages. */
export class MessageReader {
  readonly #maximumSize: number;
  /** BOUNDED: less than one message of the maximum size, and the last chunk. */
  #rest = Buffer.alloc(0);

  /** @param maximumSize of one message, in bytes. */
  constructor(maximumSize = maximumTcpMessageSize) {
    this.#maximumSize = maximumSize;
  }

  /**
   * @returns the messages that this chunk completes. The rest is kept for the next chunk.
   * @throws RangeError as soon as a message begins that is longer than the maximum or shorter than a DNS header.
   */
  read(chunk: Uint8Array): Uint8Array[] {
    this.#rest = Buffer.concat([this.#rest, chunk]);
    const messages: Uint8Array[] = [];
    while (this.#rest.length >= lengthSize) {
      const size = this.#rest.readUInt16BE();
      if (size < headerSize || size > this.#maximumSize) throw new RangeError(`a DNS message of ${size} bytes`);
      const end = lengthSize + size;
      if (this.#rest.length < end) break;
      messages.push(this.#rest.subarray(lengthSize, end));
      this.#rest = this.#rest.subarray(end);
    }
    return messages;
  }
}
