/** The questions that nodes ask each other during a trace. */
import { isIP } from 'node:net';
import { familyOf, normalizeAddress } from '@skein/netlink';
import * as z from 'zod';
import { invalid } from '../../base/index.ts';
import type { TraceRequest } from '../model/trace.ts';

/** Runs a trace on the node that has the source. */
export const traceQuestion = 'trace';
/** Connects to a published port of another node. */
export const entranceQuestion = 'trace.entrance';
/** Watches for marked packets for a moment, and reads what belongs to them. */
export const watchQuestion = 'trace.watch';
/** Reads the routes of replies to clients of a published port. */
export const replyQuestion = 'trace.reply';

const maximumPort = 65_535;
const maximumWatchMs = 2_000;

export const requestShape = z
  .object({
    source: z.string().min(1).max(255),
    target: z.string().max(253),
    port: z.int().min(0).max(maximumPort).default(0),
    protocol: z.enum(['tcp', 'udp']).default('tcp'),
    family: z.enum(['ipv4', 'ipv6']).default('ipv4'),
    hops: z.boolean().default(false),
  })
  .transform((request): TraceRequest => {
    // An address as the target decides the family.
    if (isIP(request.target) === 0) return request;
    return { ...request, target: normalizeAddress(request.target), family: familyOf(request.target) };
  });

export const entranceShape = z.object({
  node: z.object({ nodeId: z.string().optional(), hostname: z.string(), address: z.string() }),
  port: z.int(),
  explains: z.boolean(),
});

export const replyShape = z.object({
  port: z.int(),
  /** Without it, any client that fails. */
  client: z.union([z.ipv4(), z.ipv6()]).optional(),
});
export type ReplyRequest = z.infer<typeof replyShape>;

export const watchShape = z.object({
  networkId: z.string(),
  /** Address of the asked host's endpoint, and that of the other end, from which the probes come. */
  own: z.string(),
  other: z.string(),
  /** Address of the client, if the other end only forwards its packets. */
  client: z.string().optional(),
  /** Which of the ends is the target. */
  target: z.string(),
  port: z.int(),
  protocol: z.enum(['tcp', 'udp']),
  /** First number of the marks (ProbeMarks). */
  marks: z.int(),
  milliseconds: z.int().min(0).max(maximumWatchMs),
});
export type WatchRequest = z.infer<typeof watchShape>;

/** @throws SkeinError InvalidArgument that names the wrong field. */
export function parseRequest<T>(shape: z.ZodType<T>, value: unknown): T {
  const parsed = shape.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw invalid(`invalid ${issue?.path.join('.') || 'request'}: ${issue?.message}`);
}
