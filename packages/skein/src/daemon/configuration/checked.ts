import type { z } from 'zod';
import type { SkeinError } from '../../base/index.ts';

/** @param fail words the error, from the first problem with its place inside the value. */
export function checked<Value>(schema: z.ZodType<Value>, value: unknown, fail: (problem: string) => SkeinError): Value {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const place = issue?.path.join('.') ?? '';
  throw fail(`${place === '' ? '' : `${place}: `}${issue?.message.replace(/^Invalid input: /, '') ?? 'invalid value'}`);
}
