/** Reads a bbolt file (bbolt's page.go, db.go and bucket.go). */

export const headerBytes = 16;
export const elementBytes = 16;
export const kinds = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
export const magic = 0xed0cdaed;

export const fnv1a = (bytes: Uint8Array): bigint =>
  bytes.reduce((hash, byte) => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n), 0xcbf29ce484222325n);

export type Bucket = Map<string, Buffer | Bucket>;

/** @returns the root bucket of the last transaction. @throws Error if the file is damaged. */
export function readBolt(file: Buffer): Bucket {
  const pageBytes = file.readUInt32LE(headerBytes + 8);
  const pageAt = (id: bigint): Buffer => file.subarray(Number(id) * pageBytes);
  const [meta] = [0n, 1n]
    .map((id) => pageAt(id).subarray(headerBytes))
    .filter((each) => each.readUInt32LE() === magic && each.readBigUInt64LE(56) === fnv1a(each.subarray(0, 56)))
    .sort((a, b) => Number(b.readBigUInt64LE(48) - a.readBigUInt64LE(48)));
  if (meta === undefined) throw new Error('it has no valid bbolt meta page');
  // A bucket with the root 0 has its page inline.
  const bucketOf = (value: Buffer): Bucket =>
    new Map(entriesOf(value.readBigUInt64LE() === 0n ? value.subarray(16) : pageAt(value.readBigUInt64LE())));
  function* entriesOf(page: Buffer): Generator<[string, Buffer | Bucket]> {
    const kind = page.readUInt16LE(8);
    if (kind !== kinds.branch && kind !== kinds.leaf) throw new Error(`a page of a bucket has the kind ${kind}`);
    for (let index = 0; index < page.readUInt16LE(10); index++) {
      const element = page.subarray(headerBytes + index * elementBytes);
      if (kind === kinds.branch) {
        yield* entriesOf(pageAt(element.readBigUInt64LE(8)));
        continue;
      }
      const keyEnd = element.readUInt32LE(4) + element.readUInt32LE(8);
      const value = element.subarray(keyEnd, keyEnd + element.readUInt32LE(12));
      yield [
        element.toString('utf8', element.readUInt32LE(4), keyEnd),
        element.readUInt32LE() & 1 ? bucketOf(value) : value,
      ];
    }
  }
  return bucketOf(meta.subarray(16));
}
