/** Decides when a name gets its next order. Pure. Times are milliseconds since the epoch. */
import { createHash } from 'node:crypto';
import { create } from '@bufbuild/protobuf';
import {
  type NameRecord,
  type NameRecord_Failure,
  NameRecord_FailureSchema,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import { type Certificate, readCertificate } from './certificate.ts';
import type { Settings } from './settings.ts';

const minuteMs = 60_000;
/** After the first failure, the second one, and so on. Let's Encrypt allows five failed validations of a name in an hour. */
const firstPausesMs = [1, 5, 15].map((minutes) => minutes * minuteMs);
const hourlyAttempts = 24;
const hourMs = 60 * minuteMs;
/** Let's Encrypt pauses an account whose name fails for months, and the sooner the more often it fails. */
const longestPauseMs = 6 * hourMs;
/** Let's Encrypt forgets one failed validation in this time. */
const forgivenMs = 12 * minuteMs;
/** Failed validations that it may still remember when an order begins. The limit leaves one for the user's other programs. */
const mostRemembered = 3;

/** Cached by object: the store replaces a record when it changes. */
const certificates = new WeakMap<NameRecord, Certificate | string>();

export function issuedIn(record: NameRecord): Certificate | undefined {
  const certificate = certificates.get(record) ?? readCertificate(`${record.chain}\n${record.key}`);
  certificates.set(record, certificate);
  return typeof certificate === 'string' ? undefined : certificate;
}

const digestOf = ({ authority, authorityRoot, contact }: Settings): string =>
  createHash('sha256').update([authority, authorityRoot, contact].join('\n')).digest('hex').slice(0, 16);

/** @returns the last failure, unless it happened with other settings. */
export const failureOf = ({ failure }: NameRecord, settings: Settings): NameRecord_Failure | undefined =>
  failure?.settings === digestOf(settings) ? failure : undefined;

/** @returns the time before which an order could exceed a limit of the authority. */
export function allowedAt(record: NameRecord, settings: Settings): number {
  const { retryAfterMs = 0, forgivenAtMs = 0 } = failureOf(record, settings) ?? {};
  return Math.max(retryAfterMs, forgivenAtMs - mostRemembered * forgivenMs);
}

/** A renewal is due when a third of the certificate's lifetime is left. */
export function nextOrderAt(record: NameRecord, settings: Settings): number {
  const failure = failureOf(record, settings);
  const allowed = allowedAt(record, settings);
  if (record.isRequested) return allowed;
  const issued = record.authority === settings.authority && !record.order ? issuedIn(record) : undefined;
  const due = issued ? issued.until - (issued.until - issued.from) / 3 : 0;
  return Math.max(due, allowed, failure ? failure.atMs + pauseAfter(failure.count) : 0);
}

const pauseAfter = (failures: number): number =>
  firstPausesMs[failures - 1] ?? (failures < hourlyAttempts ? hourMs : longestPauseMs);

export interface Setback {
  readonly text: string;
  /** The authority has tried to reach the name in vain. */
  readonly isValidation?: boolean;
  /** Otherwise, the next attempt continues the order. */
  readonly endsOrder?: boolean;
  /** The time that the authority has named for the next order. */
  readonly retryAfterMs?: number;
}

export function failureAfter(
  record: NameRecord,
  settings: Settings,
  setback: Setback,
  now: number,
): NameRecord_Failure {
  const { count = 0, forgivenAtMs = 0 } = failureOf(record, settings) ?? {};
  return create(NameRecord_FailureSchema, {
    text: setback.text,
    atMs: now,
    count: count + 1,
    retryAfterMs: setback.retryAfterMs ?? 0,
    forgivenAtMs: setback.isValidation ? Math.max(forgivenAtMs, now) + forgivenMs : forgivenAtMs,
    settings: digestOf(settings),
  });
}

/** The record of a name without a service stays while it can spare an order, or prevent one that comes too early. */
export function keptUntil(record: NameRecord): number {
  const { atMs = 0, retryAfterMs = 0 } = record.failure ?? {};
  return Math.max(issuedIn(record)?.until ?? 0, retryAfterMs, atMs + hourMs);
}
