/** Compares requests to the `/skein` routes, and their answers, with docs/openapi.yaml. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { parse } from 'yaml';
import type { Route } from '../../packages/skein/src/api/types.ts';
import { asList, asObject, type Json } from '../../packages/skein/src/base/text/json.ts';
import type { Answer } from './api.ts';
import { at } from './json.ts';

const document: Json = parse(readFileSync(join(import.meta.dirname, '../../docs/openapi.yaml'), 'utf8'));
const ajv = new Ajv2020({ allErrors: true, keywords: Object.keys(asObject(document)) });
ajv.addSchema(asObject(document), 'api');
const jsonSchema = ['content', 'application/json', 'schema'];

/** @param place the keys that lead to a schema in the document. */
function assertValid(place: readonly string[], value: unknown): void {
  const pointer = place.map((key) => encodeURIComponent(key.replaceAll('/', '~1'))).join('/');
  const validate = ajv.getSchema(`api#/${pointer}`) ?? assert.fail(`not described: ${place.join(' ')}`);
  if (!validate(value)) assert.fail(`${place.join(' ')}: ${JSON.stringify(validate.errors)}\n${JSON.stringify(value)}`);
}

/** @param target the path and query of the request. */
export function assertDescribed(route: Route, target: string, request: object | undefined, answer: Answer): void {
  const place = ['paths', route.path.replace(/:(\w+)/g, '{$1}'), route.method.toLowerCase()];
  const operation = at(document, ...place);
  const parameters = asList(at(operation, 'parameters')).map((parameter) => at(parameter, 'name'));
  for (const name of new URL(target, 'http://localhost').searchParams.keys())
    assert.ok(parameters.includes(name), `not described: ${name} of ${target}`);
  if (request !== undefined) assertValid([...place, 'requestBody', ...jsonSchema], request);
  const status = String(answer.status);
  if (answer.status >= 400) assertValid(['components', 'responses', 'Failure', ...jsonSchema], answer.body);
  else if (answer.body !== '') assertValid([...place, 'responses', status, ...jsonSchema], answer.body);
  else assert.deepEqual(Object.keys(asObject(at(operation, 'responses', status))), ['description'], target);
}

/** @param text the beginning of `GET /skein/live`, with one event of each kind. */
export function assertEventsDescribed(text: string): void {
  const place = ['paths', '/skein/live', 'get', 'responses', '200', 'content', 'text/event-stream', 'x-events'];
  const events = [...text.matchAll(/^event: (.*)\ndata: (.*)$/gm)];
  assert.deepEqual(
    events.map(([, name]) => name),
    Object.keys(asObject(at(document, ...place))),
  );
  for (const [, name = '', data = ''] of events) assertValid([...place, name], JSON.parse(data));
}
