/**
 * The protocol of questions: TLS with client certificates on the gossip port, then one line of JSON in each direction,
 * and the end of the connection. Everything here is bounded, because the peer may be anybody.
 */
import type { TLSSocket } from 'node:tls';
import * as z from 'zod';
import { type ErrorCode, errorText, SkeinError } from '../../base/index.ts';
import {
  type CertificateSubject,
  type Credentials,
  certificateSubject,
  presentedChain,
  verifyServer,
  withOwnLink,
} from '../../swarm/identity/index.ts';
import type { JsonValue } from './json-value.ts';

/** Protocol name in the TLS handshake (ALPN, RFC 7301). */
export const protocolName = 'skein-query/1';
/** Longest question and answer, in bytes. */
export const maximumBytes = { question: 256 * 1024, answer: 4 * 1024 * 1024 } as const;

/**
 * Asks a node to pass on the bytes of this connection to another node of the swarm, which it names. After the answer
 * follows a TLS connection between the two ends.
 */
export const relayQuestion = 'relay';

/** Asks a node to open the channel that it names. After the answer follow the frames of `channel.ts`. */
export const channelQuestion = 'channel';

export interface Question {
  readonly name: string;
  readonly request: JsonValue;
}
/** `JSON.parse` returns nothing else. Checking every value of a long answer would take as long as all the rest. */
const anyJson = z.custom<JsonValue>((value) => value !== undefined);
const questionShape = z.object({ name: z.string(), request: anyJson });
const answerShape = z.union([
  z.object({ answer: anyJson }),
  z.object({ error: z.object({ code: z.string(), message: z.string() }) }),
]);

export const encodeLine = (value: unknown): string => `${JSON.stringify(value)}\n`;

export function failureLine(error: unknown): string {
  const code = error instanceof SkeinError ? error.code : 'Unknown';
  return encodeLine({ error: { code, message: errorText(error) } });
}

/** @throws Error if the line is not a question. */
export const parseQuestion = (line: string): Question => questionShape.parse(JSON.parse(line));
/** @returns name and request of the channel that a `channelQuestion` asks for. */
export const parseChannelRequest = (request: JsonValue): Question => questionShape.parse(request);

/** @returns the answer. @throws SkeinError that the other node reported. */
export function parseAnswer(line: string): JsonValue {
  const parsed = answerShape.parse(JSON.parse(line));
  if ('answer' in parsed) return parsed.answer;
  throw new SkeinError(parsed.error.code as ErrorCode, parsed.error.message);
}

/** The owner of a certificate, and when it became valid, in milliseconds since the epoch. */
export interface Peer extends CertificateSubject {
  readonly since: number;
}

/** @returns whose certificate the peer has shown. @throws SkeinError unless the swarm's root CA has signed it. */
export function peerOf(socket: TLSSocket, { certificate, rootCa, organization }: Credentials): Peer {
  const chain = presentedChain(socket);
  const [leaf] = chain;
  if (leaf === undefined) throw new SkeinError('Unauthenticated', 'the peer has no certificate');
  const subject = certificateSubject(leaf);
  verifyServer(withOwnLink(chain, certificate), rootCa, subject.nodeId, Date.now());
  if (subject.organization === organization) return { ...subject, since: leaf.validFromDate.getTime() };
  throw new SkeinError('PermissionDenied', `the certificate of ${subject.nodeId} belongs to another swarm`);
}
