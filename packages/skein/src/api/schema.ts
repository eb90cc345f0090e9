/**
 * Validates request bodies that are not swarmkit specs. The zod schemas accept what Go accepts and report errors in
 * Go's words.
 */
import * as z from 'zod';
import { invalid } from './errors.ts';
import { isObject, type JsonObject, member, typeError } from './json.ts';

/**
 * A JSON object read as encoding/json fills a struct: names are case-insensitive, null means missing, unknown members
 * are dropped.
 */
export function goStruct<S extends z.ZodRawShape>(shape: S) {
  const names = Object.keys(shape);
  return z.preprocess((value) => {
    if (value === undefined || value === null) return {};
    if (!isObject(value)) return value;
    const folded: JsonObject = {};
    for (const name of names) {
      const found = member(value, name);
      if (found !== undefined) folded[name] = found;
    }
    return folded;
  }, z.object(shape));
}

export const goString = z.string().default('');
export const goBool = z.boolean().default(false);
/** In a list or a map, Go reads null as the empty string. */
const element = z.preprocess((value) => value ?? '', z.string());
export const goList = <Item>(item: z.ZodType<Item>) => z.array(item).default(() => []);
export const goStrings = goList(element);
export const goMap = z.record(z.string(), element).default(() => ({}));
export const goUint32 = z
  .number()
  .int()
  .min(0)
  .max(2 ** 32 - 1)
  .default(0);
export const goInt = z.number().int();

/** zod's type names → Go's. */
const goTypes: Readonly<Record<string, string>> = {
  string: 'string',
  boolean: 'bool',
  number: 'int',
  int: 'int',
  array: '[]string',
  record: 'map[string]string',
  object: 'struct',
};

/**
 * @param root Docker's name for the type of the body, used in errors.
 * @throws SkeinError InvalidArgument `invalid JSON: json: cannot unmarshal string into Go struct field Root.Field of type bool`.
 */
export function decodeBody<T>(schema: z.ZodType<T>, body: unknown, root: string): T {
  const result = schema.safeParse(body);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const path = [root, ...(issue?.path ?? [])].map(String).filter((part) => !/^\d+$/.test(part));
  const goType = issue !== undefined && 'expected' in issue ? (goTypes[issue.expected] ?? issue.expected) : 'int';
  const found = (issue?.path ?? []).reduce<unknown>(
    (value, key) => (isObject(value) ? member(value, String(key)) : Array.isArray(value) ? value[Number(key)] : value),
    body,
  );
  throw invalid(`invalid JSON: ${typeError(found ?? null, path.join('.'), goType).message}`, result.error);
}

/** For Skein's own routes, whose errors need not be Go's. @throws SkeinError InvalidArgument */
export function decodeOwnBody<T>(schema: z.ZodType<T>, body: unknown): T {
  const result = schema.safeParse(body);
  if (result.success) return result.data;
  throw invalid(z.prettifyError(result.error));
}
