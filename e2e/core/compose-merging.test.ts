/** Random overrides, `extends` and profiles mean the same as in `docker compose config`. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { ProjectFolder } from '../../packages/skein/src/compose/testing.ts';
import { composeDirectory } from '../support/compose.ts';

const forms: Readonly<Record<string, readonly string[]>> = {
  command: ['a b', '[c]', 'null', '!reset null'],
  entrypoint: ['e', '[f, g]', 'null'],
  user: ['ann', 'bob', '!reset null'],
  environment: ['[A=1, B=2]', '[A]', '{B: null, C: 3}', '{A: ""}', '[E]', '!override {D: 4}'],
  env_file: ['[a.env]', '[b.env]', '[a.env, b.env]'],
  labels: ['[a=1]', '{a: 2, b: 3}', '[a]', '!override [c=4]'],
  ports: ['["80:80"]', '["80:80/udp", "81:80"]', '[{target: 80, published: "82"}]', '!reset []'],
  volumes: ['["./a:/a"]', '["/b:/a:ro", "/c:/c"]', '!override ["/d:/d"]'],
  cap_add: ['[NET_ADMIN]', '[SYS_TIME, NET_ADMIN]'],
  dns: ['[192.0.2.1]', '[192.0.2.2, 192.0.2.1]'],
  healthcheck: ['{test: a, retries: 2}', '{test: [CMD, b]}', '{interval: 3s}'],
  logging: ['{driver: local, options: {max-file: "2"}}', '{driver: json-file}', '{options: {max-size: 1m}}'],
  ulimits: ['{nofile: 9}', '{nofile: {soft: 1, hard: 2}, nproc: 3}'],
  networks: ['[n]', '{n: {aliases: [x]}}', '{n: {aliases: [y]}, m: null}'],
  depends_on: ['[db]', '{db: {condition: service_healthy, required: false}}', '{db: {condition: service_started}}'],
  deploy: ['{replicas: 2, labels: [a=1]}', '{labels: {b: 2}, resources: {limits: {memory: 64m}}}'],
  configs: ['[c]', '[{source: d, target: /c}]'],
  profiles: ['[one]', '[two]'],
};

const keys = fc
  .tuple(
    ...Object.entries(forms).map(([key, all]) =>
      fc.option(fc.constantFrom(...all.map((form) => `${key}: ${form}`)), { freq: 2 }),
    ),
  )
  .map((lines) => lines.filter((line) => line !== null));

/** Compose 2.26 applies tags only between the project's own files. */
const untagged = keys.map((lines) => lines.filter((line) => !line.includes('!')));
const service = (name: string, lines: readonly string[]) =>
  `  ${name}:\n${lines.map((line) => `    ${line}\n`).join('')}`;

test('random projects mean the same as in docker compose', async () => {
  const services = fc.array(fc.tuple(untagged, untagged, keys), { minLength: 8, maxLength: 8 });
  const property = fc.property(services, fc.constantFrom('one', 'two', '*'), async (all, profile) => {
    const file = (lines: (layers: (typeof all)[number], name: string) => string[]) =>
      `services:\n${all.map((layers, n) => service(`s${n}`, lines(layers, `s${n}`))).join('')}`;
    using folder = new ProjectFolder({
      '.env': 'A=project\n',
      'a.env': 'E=a\nF=a\n',
      'b.env': 'F=b\n',
      'base.yaml': file(([base]) => ['image: a', ...base]),
      'compose.yaml': `${file(([, own], name) => [`extends: {file: base.yaml, service: ${name}}`, ...own])}  db: {image: db}
networks: {n: {}, m: {}}
configs: {c: {file: a.env}, d: {file: b.env}}`,
      'override.yaml': file(([, , override]) => ['tty: true', ...override]),
    });
    const words = ['-p', 'app', '--profile', profile, '-f', 'compose.yaml', '-f', 'override.yaml', 'config'];
    const options = { cwd: folder.path, env: {}, stdio: 'pipe', timeout: 60_000 } as const;
    folder.write({ 'theirs.yaml': String(execFileSync(join(composeDirectory(), 'docker-compose'), words, options)) });
    const ours = await folder.load(['compose.yaml', 'override.yaml'], { compose: true, profiles: [profile] });
    assert.deepEqual(ours.effect, (await folder.load(['theirs.yaml'], { compose: true, profiles: ['*'] })).effect);
  });
  await fc.assert(property, { numRuns: isLong ? 100 : 4, endOnFailure: true });
});
