import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto';
import { invalid, SkeinError } from '../../base/index.ts';

/** Encrypts values that are stored outside memory. */
export interface Sealer {
  /** @param context names the value, for example `service/<id>`. `open` needs the same, so values cannot be swapped. */
  seal(plain: Uint8Array, context: string): Uint8Array;
  /** @throws SkeinError Internal if the value was changed, or sealed with another key or context. */
  open(sealed: Uint8Array, context: string): Uint8Array;
}

/** A value was sealed with a key that this manager does not have, or not yet. */
export class MissingKey extends SkeinError {
  override readonly name = 'MissingKey';

  constructor(context: string, id: string) {
    super('Internal', `${context} is encrypted with key ${id}, which this manager does not have`);
  }
}

/** A sealed value: format (1 byte), key ID, salt, nonce, ciphertext, tag. */
const format = 1;
const idBytes = 4;
const saltBytes = 12;
const nonceBytes = 12;
const tagBytes = 16;
const headerBytes = 1 + idBytes + saltBytes + nonceBytes;
const cipher = 'aes-256-gcm';
/** Length of data keys and unlock keys. */
export const keyBytes = 32;

/**
 * A list of keys. The first one seals, and each one opens what it has sealed. Every value gets a key of its own, derived
 * from a random salt, so a data key never reaches GCM's limit of 2^32 random nonces (NIST SP 800-38D section 8.3).
 */
export class DataKeys implements Sealer {
  readonly keys: readonly Uint8Array[];
  readonly #byId: ReadonlyMap<string, Uint8Array>;
  readonly #current: Uint8Array;
  readonly #currentId: Buffer;

  /** @throws SkeinError InvalidArgument without a key, or for a key of the wrong length. */
  constructor(keys: readonly Uint8Array[]) {
    const [current] = keys;
    if (!current || keys.some(({ length }) => length !== keyBytes))
      throw invalid(`data keys must have ${keyBytes} bytes`);
    this.keys = keys;
    this.#byId = new Map(keys.map((key) => [dataKeyId(key), key]));
    this.#current = current;
    this.#currentId = keyId(current);
  }

  seal(plain: Uint8Array, context: string): Uint8Array {
    const random = randomBytes(saltBytes + nonceBytes);
    const cipherText = createCipheriv(cipher, derive(this.#current, random), random.subarray(saltBytes));
    cipherText.setAAD(Buffer.from(context));
    const parts = [Buffer.of(format), this.#currentId, random, cipherText.update(plain), cipherText.final()];
    return Buffer.concat([...parts, cipherText.getAuthTag()]);
  }

  open(sealed: Uint8Array, context: string): Uint8Array {
    const bytes = Buffer.from(sealed.buffer, sealed.byteOffset, sealed.length);
    if (bytes.length < headerBytes + tagBytes || bytes[0] !== format)
      throw new SkeinError('Internal', `${context} is damaged: it is not an encrypted value`);
    const id = bytes.toString('hex', 1, 1 + idBytes);
    const key = this.#byId.get(id);
    if (!key) throw new MissingKey(context, id);
    const random = bytes.subarray(1 + idBytes, headerBytes);
    const plainText = createDecipheriv(cipher, derive(key, random), random.subarray(saltBytes), {
      authTagLength: tagBytes,
    });
    plainText.setAAD(Buffer.from(context));
    plainText.setAuthTag(bytes.subarray(-tagBytes));
    try {
      return Buffer.concat([plainText.update(bytes.subarray(headerBytes, -tagBytes)), plainText.final()]);
    } catch (error) {
      throw new SkeinError('Internal', `${context} is damaged: it cannot be decrypted`, { cause: error });
    }
  }
}

/** @returns a key's name in hex, which reveals nothing about it. */
export const dataKeyId = (key: Uint8Array): string => keyId(key).toString('hex');

function keyId(key: Uint8Array): Buffer {
  return createHmac('sha256', key).update('skein key id').digest().subarray(0, idBytes);
}

function derive(key: Uint8Array, random: Uint8Array): Buffer {
  return createHmac('sha256', key).update(random.subarray(0, saltBytes)).digest();
}
