import type { Writable } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { GoTime, mapPolicy, type Template, TemplateError, type Value } from '../../base/template/index.ts';
import { indentJson, type Json, parseJson } from '../../base/text/json.ts';
import type { Context } from '../command/command.ts';
import { readTemplate } from './listing.ts';
import { valueFilter, verbatim } from './terminal.ts';

/** Exit code of `inspect` if the template is invalid (docker/cli: StatusError in inspect). */
const badTemplateExitCode = 64;

/**
 * Prints inspected objects: their original JSON, indented in one list, or each with a template. Objects that exist are
 * printed even if others are missing.
 * @param fetch returns the JSON text of one object.
 */
export async function inspectAll(
  context: Context,
  names: readonly string[],
  format: string,
  fetch: (name: string) => Promise<string>,
): Promise<void> {
  const template =
    format && format !== 'json' ? readTemplate(format, 'template parsing error', badTemplateExitCode) : undefined;
  const found: string[] = [];
  const failures: Error[] = [];
  for (const name of names) {
    try {
      found.push(await fetch(name));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      failures.push(error);
      if (!(error instanceof EngineError) || error.status !== 404) break;
    }
  }
  if (template) writeByTemplate(context, template, found);
  else context.out.write(asJson(found, format));
  if (failures.length > 0) throw new CommandError(failures.map((error) => error.message).join('\n'));
}

function asJson(found: readonly string[], format: string): string {
  if (format === 'json') return `[${found.map((text) => text.trim()).join(',')}]\n`;
  if (found.length === 0) return '[]\n';
  return `${indentJson(`[${found.join(',')}]`)}\n`;
}

function writeByTemplate({ out }: Context, template: Template, found: readonly string[]): void {
  // docker ends even an empty result, and one that the template failed on, with a line break.
  if (found.length === 0) out.write('\n');
  for (const text of found) {
    try {
      printTemplate(out, template, withTimes(parseJson(text)));
    } catch (error) {
      out.write('\n');
      throw error;
    }
  }
}

/** Prints an object with the user's template. @throws CommandError in docker's words. */
export function printTemplate(out: Writable, template: Template, data: Value): void {
  out.write(verbatim(`${applyTemplate(template, data, valueFilter(out))}\n`));
}

/** Applies a template to an object. @throws CommandError in docker's words. */
export function applyTemplate(template: Template, data: Value, filter?: (text: string) => string): string {
  try {
    return template.run(data, { ...mapPolicy, filter });
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new CommandError(`template parsing error: ${error.message}`, 1, { cause: error });
  }
}

/** Fields that are times, not strings, in Docker's types of swarm objects. */
const timeFields = new Set(['CreatedAt', 'UpdatedAt', 'Timestamp', 'StartedAt', 'CompletedAt']);
/** Tells a network, whose `Created` is a time, from a container, whose `StartedAt` is a string. */
const networkMark = 'IPAM';
const containerMark = 'HostConfig';

/** @returns the object with its times in the form that templates print. */
export function withTimes(value: Json): Value {
  if (value === null || typeof value !== 'object' || Array.isArray(value) || containerMark in value)
    return value as Value;
  const isNetwork = networkMark in value;
  const walk = (item: Json, key: string): Value => {
    if (typeof item === 'string')
      return timeFields.has(key) || (isNetwork && key === 'Created') ? new GoTime(item) : item;
    if (Array.isArray(item)) return item.map((one) => walk(one, ''));
    if (item === null || typeof item !== 'object') return item;
    return Object.fromEntries(Object.entries(item).map(([name, one]) => [name, walk(one, name)]));
  };
  return walk(value, '');
}
