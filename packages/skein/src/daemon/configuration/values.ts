/** Values with a form of their own: sizes, address pools, and flags that stand for an object. */
import { isIP } from 'node:net';
import * as z from 'zod';
import { sizeOf } from '../../base/index.ts';

/** A number of bytes, or a text such as `64m` or `1GiB`. */
export const bytes = z.union([z.string(), z.int().positive()]).transform((value, context): number => {
  const size = sizeOf(String(value)) ?? 0;
  if (size > 0) return size;
  context.addIssue({ code: 'custom', message: 'is not a size such as 64m' });
  return z.NEVER;
});

/** Like `z.strictObject`, but the case of members does not matter, as in Go. */
export function goObject<Shape extends z.ZodRawShape>(shape: Shape) {
  const nameOf = (given: string): string =>
    Object.keys(shape).find((name) => name.toLowerCase() === given.toLowerCase()) ?? given;
  const renamed = (value: unknown): unknown =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).map(([name, member]) => [nameOf(name), member]))
      : value;
  return z.preprocess(renamed, z.strictObject(shape));
}

/** `size` is the prefix length of each subnet in the pool. Flags have texts. */
export const addressPool = goObject({ base: z.string(), size: z.coerce.number().int() }).refine(
  ({ base, size }) => {
    const [address = '', length = ''] = base.split('/');
    return isIP(address) === 4 && /^\d+$/.test(length) && size >= Number(length) && size <= 30;
  },
  { error: 'is not a pool such as {"base": "10.10.0.0/16", "size": 24}' },
);

/** `nofile=1024:2048` → a member of `default-ulimits`. */
export function ulimitOf(text: string): [string, object] {
  const [, name = text, soft = '', hard = soft] = /^(\w+)=(-?\d+)(?::(-?\d+))?$/.exec(text) ?? [];
  return [name, { Name: name, Soft: Number(soft || Number.NaN), Hard: Number(hard || Number.NaN) }];
}

/** `crun=/usr/bin/crun` → a member of `runtimes`. */
export function runtimeOf(text: string): [string, object] {
  const [name, path] = keyValue(text);
  return [name, { path }];
}

export const keyValues = (texts: readonly string[]): Record<string, string> => Object.fromEntries(texts.map(keyValue));

function keyValue(text: string): [string, string] {
  const at = text.indexOf('=');
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}
