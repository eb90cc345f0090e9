/**
 * Why a container ended or is unhealthy, as one line of text. It follows dockerd's words in a task's error, where every
 * client shows it: `task: non-zero exit (137): out of memory (limit 16MiB); last output: one line | the next`.
 */
import { constants } from 'node:os';
import { bytesSize, sizeOf } from '../text/size.ts';

/** Its texts are short, printable, and have passed `excerptOf`. */
export interface Evidence {
  /** The end of the last run. */
  readonly exit?: {
    readonly code: number;
    readonly ranMs: number;
    readonly wasGone?: boolean;
    readonly withHost?: boolean;
  };
  /** The kernel has killed one of its processes. `limit` is in bytes, and 0 if the container had not reached one. */
  readonly outOfMemory?: { readonly limit: number };
  /** The last health check, if it failed. */
  readonly health?: { readonly code: number; readonly output: string };
  /** The last lines of the log. */
  readonly output: string;
}

const outputMark = 'last output: ';
/** Its program has not failed, as far as anybody knows. */
export const lostText = 'its container was gone when the daemon started, as after a reboot';
export const withHostText = 'the task has stopped with its host';
/** For a task that has completed, although its service should keep running. */
export const completedText = 'its program ended with exit code 0';
/** An exit code above this one is the number of a signal, added to it. */
const signalBase = 128;
/** dockerd's words for a task whose container has ended. */
const ended = /^(?:task: non-zero exit \([\w ]+\)|unhealthy container)(?:: |$)/;

/** @returns the words, followed by the evidence if there is any. */
export const withEvidence = (words: string, evidence: string): string => (evidence ? `${words}: ${evidence}` : words);

export function evidenceText({ exit, outOfMemory, health, output }: Evidence): string {
  const signal = Object.entries(constants.signals).find(([, number]) => signalBase + number === exit?.code)?.[0];
  const parts = [
    exit?.wasGone && lostText,
    exit?.withHost && 'stopped with its host',
    outOfMemory ? outOfMemoryText(outOfMemory.limit) : signal && `ended by ${signal}`,
    health && `health check: ${health.output || `exit code ${health.code}, no output`}`,
    output && `${outputMark}${output}`,
  ];
  return parts.filter(Boolean).join('; ');
}

export const outOfMemoryText = (limit: number): string =>
  `out of memory (${limit > 0 ? `limit ${bytesSize(limit)}` : 'the host ran out'})`;

/** @returns the evidence in the error of a task whose container has ended. Undefined for any other error. */
export const evidenceIn = (error: string): string | undefined =>
  ended.test(error) ? error.replace(ended, '') : undefined;

/** @returns `outOfMemory.limit` of the evidence in a text. What the container has printed does not count. */
export function memoryLimitIn(evidence: string): number | undefined {
  const [found, limit] = /^out of memory \((?:limit (\S+)|the host ran out)\)/.exec(evidence) ?? [];
  return found === undefined ? undefined : sizeOf(limit ?? '0');
}

/** @returns a task's error without log lines, which differ between failures that have the same cause. */
export const withoutOutput = (error: string): string => error.replace(new RegExp(`[:;] ${outputMark}.*`), '');

/** A program's own words follow each of these marks. */
const quotation = /(?:[:;] |^|failing )(?:last output|health check): .*|(?<=Caddy refuses the \w+): .*/s;

/** @returns the text up to the first words of a program. */
export const withoutQuotation = (text: string): string => text.replace(quotation, '');

/** Nodes of 0.5.0 hide only secrets in the output that they quote. dockerd quotes none. */
export const quotesUnfiltered = (version: string | undefined): boolean => version?.startsWith('0.5.') ?? false;
