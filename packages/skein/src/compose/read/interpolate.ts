/** Replaces variables in a Compose file: `$VAR`, `${VAR}`, `${VAR:-default}`, `${VAR?error}`, `$$`. */

import { CommandError, prefixErrors } from '../../base/command-error.ts';
import { syntaxError } from '../../base/input/words.ts';
import type { Json, JsonObject } from '../../base/text/json.ts';
import { unsetVariable } from './dotenv.ts';
import type { Reading } from './reading.ts';
import { expand, type Lookup } from './template.ts';
import { booleanOf } from './values.ts';
import { counted } from './variables.ts';

type Cast = (text: string) => Json;

const variable = '([_a-z][_a-z0-9]*)(?:(:?[-?])([^}]*))?';
/** A dollar sign followed by another one, a variable, a variable in braces, or none of these. */
const pattern = new RegExp(`\\$(?:(\\$)|${variable}|\\{${variable}\\}|)`, 'gi');

/** Replaces variables as `docker stack deploy` does. @throws CommandError quoting the invalid part. */
function substitute(template: string, variables: Lookup, path: string): string {
  const invalid = (what: string): CommandError =>
    new CommandError(
      `invalid interpolation format for ${path}: ${JSON.stringify(what)}; you may need to escape any $ with another $`,
    );
  return template.replace(pattern, (_all, dollar, plain, plainMark, plainRest, braced, bracedMark, bracedRest) => {
    if (dollar) return '$';
    const name: string | undefined = plain ?? braced;
    if (name === undefined) throw invalid(template);
    const mark: string = plainMark ?? bracedMark ?? '';
    const rest: string = plainRest ?? bracedRest ?? '';
    const value = variables(name);
    const isThere = value !== undefined && (value !== '' || !mark.startsWith(':'));
    if (isThere || mark === '') return value ?? '';
    if (mark.endsWith('?')) throw invalid(`required variable ${name} is missing a value: ${rest}`);
    return rest;
  });
}

const toInteger: Cast = (text) => {
  if (!/^[+-]?\d+$/.test(text)) throw syntaxError('Atoi', text);
  return Number(text);
};
const toNumber: Cast = (text) => {
  if (text.trim() === '' || Number.isNaN(Number(text))) throw syntaxError('ParseFloat', text);
  return Number(text);
};
const toBoolean: Cast = (text) => {
  const value = booleanOf(text);
  if (value === undefined) throw new CommandError(`invalid boolean: ${text}`);
  return value;
};

/** Fields in which a variable's text becomes a number or a boolean (docker/cli: interpolateTypeCastMapping). */
const casts: readonly (readonly [string, Cast])[] = [
  ['services.*.configs.[].mode', toInteger],
  ['services.*.secrets.[].mode', toInteger],
  ['services.*.healthcheck.retries', toInteger],
  ['services.*.healthcheck.disable', toBoolean],
  ['services.*.deploy.replicas', toInteger],
  ['services.*.deploy.update_config.parallelism', toInteger],
  ['services.*.deploy.update_config.max_failure_ratio', toNumber],
  ['services.*.deploy.rollback_config.parallelism', toInteger],
  ['services.*.deploy.rollback_config.max_failure_ratio', toNumber],
  ['services.*.deploy.restart_policy.max_attempts', toInteger],
  ['services.*.deploy.placement.max_replicas_per_node', toInteger],
  ['services.*.ports.[].target', toInteger],
  ['services.*.ports.[].published', toInteger],
  ['services.*.ulimits.*', toInteger],
  ['services.*.ulimits.*.hard', toInteger],
  ['services.*.ulimits.*.soft', toInteger],
  ['services.*.oom_score_adj', toInteger],
  ['services.*.read_only', toBoolean],
  ['services.*.stdin_open', toBoolean],
  ['services.*.tty', toBoolean],
  ['services.*.volumes.[].read_only', toBoolean],
  ['services.*.volumes.[].volume.nocopy', toBoolean],
  ['networks.*.external', toBoolean],
  ['networks.*.internal', toBoolean],
  ['networks.*.attachable', toBoolean],
  ['volumes.*.external', toBoolean],
  ['secrets.*.external', toBoolean],
  ['configs.*.external', toBoolean],
];

function castFor(path: readonly string[]): Cast | undefined {
  const matches = (steps: readonly string[]) =>
    steps.length === path.length && steps.every((step, index) => step === '*' || step === path[index]);
  return casts.find(([steps]) => matches(steps.split('.')))?.[1];
}

/** @returns a copy with all variables replaced. @throws CommandError in docker's words, with the path of the value. */
export function interpolate(reading: Reading, name: string, file: JsonObject, variables: Lookup): JsonObject {
  reading.expansion.addJson(file, name);
  const counting = counted(reading, variables);
  const noting: Lookup = (variable, hasFallback) => {
    const value = counting(variable);
    if (value === undefined && !hasFallback) reading.warn(name, unsetVariable(variable));
    return value;
  };
  return mapped(file, [], (template, path) => {
    if (reading.options.skipInterpolation) return template;
    if (reading.compose) return atPath(path, '', () => expand(template, noting));
    if (/\$\{\w+(:?\+|:?[-?][^}$]*\$[{\w])/.test(template)) reading.withhold('nested variables and alternative values');
    const text = substitute(template, counting, path.join('.'));
    return atPath(path, 'failed to cast to expected type: ', () => castFor(path)?.(text) ?? text);
  }) as JsonObject;
}

function mapped(value: Json, path: readonly string[], replace: (text: string, path: readonly string[]) => Json): Json {
  if (Array.isArray(value)) return value.map((item) => mapped(item, [...path, '[]'], replace));
  if (value !== null && typeof value === 'object')
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, mapped(item, [...path, key], replace)]));
  return typeof value === 'string' && value.includes('$') ? replace(value, path) : value;
}

const atPath = (path: readonly string[], step: string, work: () => Json): Json =>
  prefixErrors(`error while interpolating ${path.join('.')}: ${step}`, work);
