import { createPrivateKey, type KeyObject, webcrypto } from 'node:crypto';
import { invalid } from '../../base/index.ts';

/** A CA's private key, with the algorithm that it signs with. */
export interface SigningKey {
  readonly key: webcrypto.CryptoKey;
  readonly algorithm: { readonly name: string; readonly hash: string; readonly namedCurve?: string };
}

/** OpenSSL's names of the curves that swarmkit accepts, and WebCrypto's. */
const curves: Readonly<Record<string, string>> = { prime256v1: 'P-256', secp384r1: 'P-384', secp521r1: 'P-521' };
const minRsaBits = 2048;
const hash = 'SHA-256';

/** Reads a private key in PEM (PKCS#8, PKCS#1 or SEC 1). @throws SkeinError InvalidArgument, with swarmkit's messages. */
export async function importSigningKey(pem: string): Promise<SigningKey> {
  const key = parse(pem);
  const algorithm = algorithmOf(key);
  const der = key.export({ type: 'pkcs8', format: 'der' });
  return { key: await webcrypto.subtle.importKey('pkcs8', der, algorithm, false, ['sign']), algorithm };
}

function parse(pem: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch (error) {
    throw invalid('malformed private key', error);
  }
}

function algorithmOf({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): SigningKey['algorithm'] {
  const namedCurve = curves[details?.namedCurve ?? ''];
  if (type === 'ec' && namedCurve) return { name: 'ECDSA', hash, namedCurve };
  if (type === 'ec') throw invalid('unsupported ECDSA key parameters');
  if (type !== 'rsa') throw invalid('unknown or unsupported certificate public key algorithm');
  if ((details?.modulusLength ?? 0) < minRsaBits) throw invalid('unsupported RSA key parameters');
  return { name: 'RSASSA-PKCS1-v1_5', hash };
}
