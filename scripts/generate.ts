/**
 * Generates the protobuf modules in each `gen/` folder from the `.proto` files, with buf and protoc-gen-es, the OpenAPI
 * description, and the reference from the lists of routes, commands, fields, keys, labels and checks. `--check` changes nothing
 * and fails if committed files differ.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { commandSections } from './command-page.ts';
import { compatibilityTables } from './compatibility-page.ts';
import { configurationTables } from './configuration-page.ts';
import { checkTables } from './doctor-page.ts';
import { labelTables } from './labels-page.ts';
import { openApiDocument, routeTable } from './openapi/document.ts';

/** Directory of `.proto` files → directory of the generated modules. */
const modules: ReadonlyArray<readonly [string, string]> = [
  ['packages/gossip/proto', 'packages/gossip/src/networkdb/gen'],
  ['packages/skein/proto/swarmkit', 'packages/skein/src/base/swarmkit/gen'],
  ['packages/skein/proto/etcd', 'packages/skein/src/swarm/replication/gen'],
  ['packages/skein/proto/raft', 'packages/skein/src/from-docker/swarm/gen'],
  ['packages/skein/proto/containerd', 'packages/skein/src/runtime/containerd/gen'],
  ['packages/skein/proto/buildkit', 'packages/skein/src/runtime/buildkit/gen'],
  ['packages/skein/proto/overlay', 'packages/skein/src/net/overlay/gen'],
  ['packages/skein/proto/discovery', 'packages/skein/src/net/discovery/gen'],
];

const root = resolve(import.meta.dirname, '..');
const bin = (name: string): string => join(root, 'node_modules/.bin', name);

function generate(input: string, output: string): void {
  const template = {
    version: 'v2',
    plugins: [{ local: bin('protoc-gen-es'), out: output, opt: ['target=js+dts', 'import_extension=js'] }],
  };
  execFileSync(bin('buf'), ['generate', input, '--template', JSON.stringify(template)], {
    cwd: root,
    stdio: 'inherit',
  });
}

const check = process.argv.includes('--check');
let stale = false;
for (const [input, output] of modules) {
  if (!existsSync(join(root, input)) || readdirSync(join(root, input)).length === 0) continue;
  if (!check) {
    rmSync(join(root, output), { recursive: true, force: true });
    generate(input, output);
    continue;
  }
  const temporary = mkdtempSync(join(tmpdir(), 'skein-generate-'));
  try {
    generate(input, temporary);
    execFileSync('diff', ['-r', temporary, join(root, output)], { stdio: 'inherit' });
  } catch (error) {
    stale = true;
    console.error(`${output} is not what ${input} generates: run "npm run generate" (${(error as Error).message})`);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
}

function write(path: string, generated: string): void {
  if (!check) writeFileSync(join(root, path), generated);
  else if (generated !== readFileSync(join(root, path), 'utf8')) {
    stale = true;
    console.error(`${path} is out of date: run "npm run generate"`);
  }
}

write('docs/openapi.yaml', openApiDocument());

/** Pages with generated tables between two marks. */
const pages: ReadonlyArray<readonly [path: string, tables: () => string | Promise<string>]> = [
  ['docs/reference/api.md', routeTable],
  ['docs/reference/commands.md', commandSections],
  ['docs/reference/compatibility.md', compatibilityTables],
  ['docs/reference/configuration.md', configurationTables],
  ['docs/reference/doctor.md', checkTables],
  ['docs/reference/labels.md', labelTables],
];
const marks = ['<!-- tables: written by npm run generate -->', '<!-- end of tables -->'] as const;
for (const [path, tables] of pages) {
  const [before = '', rest = ''] = readFileSync(join(root, path), 'utf8').split(marks[0]);
  write(path, `${before}${marks[0]}\n\n${await tables()}\n\n${marks[1]}${rest.split(marks[1])[1] ?? ''}`);
}
process.exitCode = stale ? 1 : 0;
