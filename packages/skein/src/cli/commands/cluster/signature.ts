/** Verifies what `gpg --detach-sign` writes for an Ed25519 key, on a machine without gpg. See RFC 9580, section 5.2. */
import { createHash, createPublicKey, verify } from 'node:crypto';

/** Version 4, of a binary document, with EdDSA. The number of the hash function follows. */
const kind = Buffer.from([4, 0, 22]);
const headerBytes = kind.length + 1;
const hashes: Partial<Record<number, string>> = { 8: 'sha256', 9: 'sha384', 10: 'sha512' };
/** The tag of a signature with a length of one byte, in the old and the new format of packets. */
const packetTags = [0x88, 0xc2];
const numberBytes = 32;

/** @param key the 32 bytes of the public key, in hexadecimal. */
export function isSignedBy(key: string, document: Buffer, packet: Buffer): boolean {
  const parts = partsOf(packet);
  const hash = hashes[parts?.signed[kind.length] ?? 0];
  if (!parts || !hash) return false;
  const trailer = Buffer.from([4, 0xff, 0, 0, 0, parts.signed.length]);
  const digest = createHash(hash).update(document).update(parts.signed).update(trailer).digest();
  const jwk = { kty: 'OKP', crv: 'Ed25519', x: Buffer.from(key, 'hex').toString('base64url') };
  return verify(null, digest, createPublicKey({ key: jwk, format: 'jwk' }), parts.signature);
}

/** @returns the fields that the signature covers, and its 64 bytes. Undefined for another kind of packet. */
function partsOf(packet: Buffer): { signed: Buffer; signature: Buffer } | undefined {
  const body = packet.subarray(2);
  if (!packetTags.includes(packet[0] ?? 0) || packet[1] !== body.length) return undefined;
  if (!body.subarray(0, kind.length).equals(kind)) return undefined;
  const lengthAt = (at: number): number => (body[at] ?? 0) * 256 + (body[at + 1] ?? 0);
  const signedEnd = headerBytes + 2 + lengthAt(headerBytes);
  // Fields that are not signed follow, and then two bytes of the digest.
  let at = signedEnd + 2 + lengthAt(signedEnd) + 2;
  const signature = Buffer.alloc(2 * numberBytes);
  for (const end of [numberBytes, 2 * numberBytes]) {
    // A number has its length in bits, and no leading zeros.
    const bytes = Math.ceil(lengthAt(at) / 8);
    if (bytes > numberBytes) return undefined;
    body.subarray(at + 2, at + 2 + bytes).copy(signature, end - bytes);
    at += 2 + bytes;
  }
  return at === body.length ? { signed: body.subarray(0, signedEnd), signature } : undefined;
}
