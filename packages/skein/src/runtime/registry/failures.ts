/** The errors of registries in Docker's words, and the repetition of requests whose error may pass. */
import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { type ErrorCode, SkeinError } from '../../base/index.ts';
import { goObject } from '../../base/text/go-json.ts';
import { boundedText } from './bounded.ts';

/** A failure that another attempt may not have. */
export class PassingError extends SkeinError {
  /** The pause that the server asks for. */
  readonly retryAfterMs: number;

  constructor(code: ErrorCode, message: string, options: ErrorOptions & { retryAfterMs?: number } = {}) {
    super(code, message, options);
    this.retryAfterMs = options.retryAfterMs ?? 0;
  }
}

const errorBody = goObject({
  errors: z.array(goObject({ code: z.string().default(''), message: z.string().default('') })).default([]),
  /** Token servers use this. */
  details: z.string().default(''),
});

/** Reads an error response. @returns its message in the form in which Docker appends it, or ''. */
export async function detailOf(response: Response): Promise<string> {
  try {
    const { errors, details } = errorBody.parse(JSON.parse(await boundedText(response)));
    const { code = '', message = details } = errors[0] ?? {};
    const kind = ['UNAUTHORIZED', 'DENIED'].includes(code) ? `: ${code.toLowerCase()}` : '';
    return message === '' ? kind : `${kind}: ${message}`;
  } catch {
    // Proxies answer with pages. The status says enough.
    return '';
  }
}

/** @returns the error for a status that has no special meaning to the caller. */
export async function statusError(response: Response, from = ''): Promise<SkeinError> {
  const { status, statusText, headers } = response;
  const retryAfterMs = retryAfter(headers);
  const advice = retryAfterMs > 0 ? ` (try again in ${Math.ceil(retryAfterMs / 1000)} s)` : '';
  const rest = `${from && ` from ${from}`}${await detailOf(response)}${advice}`;
  if (status === 429) return new PassingError('ResourceExhausted', `toomanyrequests${rest}`, { retryAfterMs });
  const message = `received unexpected HTTP status: ${status} ${statusText}`.trim() + rest;
  const mayPass = status === 408 || (status >= 500 && status !== 501);
  return mayPass ? new PassingError('Unknown', message, { retryAfterMs }) : new SkeinError('Unknown', message);
}

/** `Retry-After` has seconds or a date (RFC 9110, 10.2.3), which counts by the server's clock. @returns milliseconds. */
export function retryAfter(headers: Headers): number {
  const text = headers.get('retry-after') ?? '';
  if (/^\d+$/.test(text)) return Number(text) * 1000;
  const now = Date.parse(headers.get('date') ?? '') || Date.now();
  return Math.max(0, Date.parse(text) - now) || 0;
}

export interface RetryPlan {
  readonly attempts: number;
  /** The first retry comes at once, and each later one this much later. */
  readonly stepMs: number;
  /** An operation fails instead of pausing for longer than this. */
  readonly longestPauseMs: number;
  readonly signal: AbortSignal | undefined;
}

/** Keeps a retry from arriving within the same hiccup. */
const shortestPauseMs = 200;

/** @param attempt number of the attempt that failed, from 1. @throws the error if no other attempt is due. */
export async function pauseAfter(error: unknown, attempt: number, plan: RetryPlan): Promise<void> {
  const { attempts, stepMs, longestPauseMs, signal } = plan;
  signal?.throwIfAborted();
  if (!(error instanceof PassingError) || attempt >= attempts || error.retryAfterMs > longestPauseMs) throw error;
  const ownMs = Math.min((attempt - 1) * stepMs, longestPauseMs);
  await sleep(Math.max(shortestPauseMs, ownMs, error.retryAfterMs), undefined, signal && { signal });
}

export async function retrying<T>(plan: RetryPlan, operation: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await operation();
    } catch (error) {
      await pauseAfter(error, attempt, plan);
    }
  }
}

/** For manifests, tags and logins. Somebody waits for the answer, so the pauses add up to six seconds. */
export const questionPlan = { attempts: 5, stepMs: 1_000, longestPauseMs: 60_000 } as const;
/** For blobs, with dockerd's steps. The registry may be restarting. */
export const transferPlan = { ...questionPlan, stepMs: 5_000 } as const;
/** For callers that can do without an answer. */
export const hurriedPlan = { attempts: 3, stepMs: 1_000, longestPauseMs: 1_000 } as const;
