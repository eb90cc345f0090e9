/**
 * Poly1305 (RFC 8439) from Node's own OpenSSL, because `node:crypto` does not offer it. It is six times as fast as SHA-256.
 * With a random key that the data's author does not know, two pages have the same digest with a chance of less than 2^-90.
 */
import koffi from 'koffi';

export const keyBytes = 32;
export const digestBytes = 16;

const openssl = koffi.load(null);
const fetchMac = openssl.func('void *EVP_MAC_fetch(void *library, const char *name, const char *properties)');
const newContext = openssl.func('void *EVP_MAC_CTX_new(void *mac)');
const init = openssl.func('int EVP_MAC_init(void *context, const void *key, size_t length, void *parameters)');
const update = openssl.func('int EVP_MAC_update(void *context, const void *data, size_t length)');
const finish = openssl.func('int EVP_MAC_final(void *context, void *digest, size_t *length, size_t room)');

const mac: unknown = fetchMac(null, 'POLY1305', null);
/** It lasts as long as the process. */
const context: unknown = mac && newContext(mac);

export function poly1305(key: Buffer, data: Buffer): Buffer {
  const digest = Buffer.allocUnsafe(digestBytes);
  const isDone =
    context &&
    init(context, key, key.length, null) === 1 &&
    update(context, data, data.length) === 1 &&
    finish(context, digest, null, digestBytes) === 1;
  if (!isDone) throw new Error("Node's OpenSSL cannot compute Poly1305");
  return digest;
}
