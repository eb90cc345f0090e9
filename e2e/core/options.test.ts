/**
 * Every field that docs/reference/compatibility.md calls supported has an effect that a test observes: in a container, on its host or
 * on the wire. The list of fields is in packages/skein/src/api/compatibility, the probes are in e2e/core/options. This test
 * runs those for standalone containers, commits and networks, `service-options.test.ts` runs all others.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { requests } from '../../packages/skein/src/api/compatibility/index.ts';
import { containerFields } from './options/container-fields.ts';
import { probes } from './options/index.ts';
import { networkFields } from './options/network-fields.ts';
import { runParts, startLab } from './parts.ts';

/** @returns why a probe observes nothing, or undefined. A string names another field, also of another request. */
function problemOf(request: string, field: string): string | undefined {
  const probe = probes[request]?.[field];
  if (probe === undefined) return 'has no probe in e2e/core/options';
  if (typeof probe === 'string') {
    const [, other = request, name = ''] = /^(?:([a-z ]+): )?(.*)$/.exec(probe) ?? [];
    return typeof probes[other]?.[name] === 'object' ? undefined : `refers to ${probe}, which has no probe`;
  }
  if (!('file' in probe && 'test' in probe)) return undefined;
  const text = readFileSync(resolve(import.meta.dirname, '../..', String(probe.file)), 'utf8');
  return text.includes(String(probe.test)) ? undefined : `refers to a test that ${probe.file} does not have`;
}

test('every supported field of every request has a probe', () => {
  const missing = Object.entries(requests).flatMap(([request, fields]) =>
    Object.entries(fields)
      .filter(([, { state }]) => state === 'supported')
      .map(([field]) => [`${request}: ${field}`, problemOf(request, field)])
      .filter(([, problem]) => problem !== undefined),
  );
  assert.deepEqual(missing, []);
});

test('every probe belongs to a supported field', () => {
  const unknown = Object.entries(probes).flatMap(([request, known]) =>
    Object.keys(known)
      .filter((field) => requests[request]?.[field]?.state !== 'supported')
      .map((field) => `${request}: ${field}`),
  );
  assert.deepEqual(unknown, []);
});

test('fields of requests to one host', { concurrency: true }, async (context) => {
  await using cluster = await startLab('options', 1);
  await runParts(context, cluster, [networkFields, containerFields]);
});
