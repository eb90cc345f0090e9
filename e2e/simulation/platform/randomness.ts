/**
 * Random numbers come from the seed. Keys for certificates and their signatures come from OpenSSL, and differ in each run.
 * They always have the same size, so they change no order of events.
 */
import crypto from 'node:crypto';
import type { Process } from './process.ts';
import { forbid, replace } from './replace.ts';

/** PKCS#8 before the 32 bytes of a key for X25519 (RFC 8410). */
const x25519Prefix = Buffer.from('302e020100300506032b656e04220420', 'hex');

const bytesOf = ({ scheduler }: Process, length: number): Buffer => Buffer.from(scheduler.dice.bytes(length));

/** Delivers the result of one of Node's threads in an event. */
function fromThread(process: Process, work: Promise<unknown>): Promise<unknown> {
  process.scheduler.awaited.push(work);
  return process.later(process.scheduler.dice.between(0, 3), () => work);
}

/** DER adds a byte to each half of an ECDSA signature whose first bit is set. */
function isLongest(signature: ArrayBuffer): boolean {
  const bytes = new Int8Array(signature);
  return [0, bytes.length / 2].every((index) => (bytes[index] ?? 0) < 0);
}

export function installRandomness(): void {
  replace(Math, 'random', ({ process }) => process.scheduler.dice.next());
  replace(crypto, 'randomBytes', ({ process }, length: number) => bytesOf(process, length));
  replace(crypto, 'randomInt', ({ process }, first: number, end?: number) =>
    end === undefined ? process.scheduler.dice.between(0, first - 1) : process.scheduler.dice.between(first, end - 1),
  );
  replace(crypto, 'generateKeyPairSync', ({ process }, type: string) => {
    if (type !== 'x25519') throw new Error(`the simulation has no keys of the type ${type}`);
    const key = Buffer.concat([x25519Prefix, bytesOf(process, 32)]);
    return { privateKey: crypto.createPrivateKey({ key, format: 'der', type: 'pkcs8' }) };
  });

  forbid(crypto, 'randomUUID', 'randomFill', 'randomFillSync');
  forbid(crypto.webcrypto, 'randomUUID', 'getRandomValues');

  const { subtle } = crypto.webcrypto;
  for (const name of ['generateKey', 'importKey', 'exportKey', 'digest', 'verify'] as const)
    replace(subtle, name, ({ process, real }, ...given: unknown[]) =>
      fromThread(process, real(...given) as Promise<unknown>),
    );
  replace(subtle, 'sign', ({ process, real }, ...given: unknown[]) => {
    const sign = async (): Promise<ArrayBuffer> => {
      const signature = (await real(...given)) as ArrayBuffer;
      return isLongest(signature) ? signature : sign();
    };
    return fromThread(process, sign());
  });
}
