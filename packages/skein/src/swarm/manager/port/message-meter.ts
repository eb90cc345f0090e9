/** Each gRPC message begins with one byte of flags and four of length (gRPC over HTTP/2, "Length-Prefixed-Message"). */
const prefixBytes = 5;
const lengthAt = 1;

/** Follows the boundaries of gRPC messages in a stream of bytes. */
export class MessageMeter {
  readonly #prefix = Buffer.alloc(prefixBytes);
  #prefixRead = 0;
  #bodyMissing = 0;
  #unfinished = 0;

  /** How many bytes of the last message have arrived; 0 if it is complete. */
  get unfinishedBytes(): number {
    return this.#unfinished;
  }

  add(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      const taken = this.#prefixRead < prefixBytes ? this.#readPrefix(chunk, at) : this.#skipBody(chunk.length - at);
      at += taken;
      this.#unfinished += taken;
      if (this.#prefixRead < prefixBytes || this.#bodyMissing > 0) continue;
      this.#prefixRead = 0;
      this.#unfinished = 0;
    }
  }

  #readPrefix(chunk: Buffer, at: number): number {
    const taken = chunk.copy(this.#prefix, this.#prefixRead, at);
    this.#prefixRead += taken;
    if (this.#prefixRead === prefixBytes) this.#bodyMissing = this.#prefix.readUInt32BE(lengthAt);
    return taken;
  }

  #skipBody(available: number): number {
    const taken = Math.min(this.#bodyMissing, available);
    this.#bodyMissing -= taken;
    return taken;
  }
}
