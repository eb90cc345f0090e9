/** A temporary project, and the requests that its files lead to. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { JsonObject } from '../base/json.ts';
import { Client } from '../cli/client/client.ts';
import { parseHost } from '../cli/client/host.ts';
import type { LoadOptions } from '../cli/commands/stack/flags.ts';
import { checkServices } from './convert/check.ts';
import { fileSpec, networkRequest, usedNetworks } from './convert/objects.ts';
import { serviceSpec } from './convert/service.ts';
import { loadStack, type Stack } from './read/load.ts';
import { stackDocument, yamlText } from './read/print.ts';
import { mapValues } from './read/values.ts';

type Texts = Readonly<Record<string, string>>;

export class ProjectFolder implements Disposable {
  readonly path = mkdtempSync(join(tmpdir(), 'skein-project-'));
  readonly #environment: Texts;

  constructor(files: Texts, environment: Texts = {}) {
    this.#environment = environment;
    this.write(files);
  }

  write(files: Texts): void {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(join(this.path, name)), { recursive: true });
      writeFileSync(join(this.path, name), content);
    }
  }

  /** Loads the stack `app`, with this folder as the current directory. */
  async load(paths: readonly string[], options: LoadOptions = {}) {
    const err = new PassThrough();
    const context = {
      client: new Client(parseHost(`unix://${this.path}/none.sock`)),
      stdin: Readable.from([]),
      out: err,
      err,
      environment: this.#environment,
      signal: new AbortController().signal,
    };
    const before = process.cwd();
    process.chdir(this.path);
    const stack = await loadStack(context, paths, { stack: 'app', ...options }).finally(() => process.chdir(before));
    checkServices(stack);
    const printed = yamlText(stackDocument(stack, true));
    return { stack, printed, effect: effectOf(stack), warnings: await text(err.end()) };
  }

  [Symbol.dispose](): void {
    rmSync(this.path, { recursive: true });
  }
}

function effectOf(stack: Stack): JsonObject {
  const files = (kind: 'secrets' | 'configs') =>
    mapValues(stack[kind], (item, key) => (item.external?.external ? item : fileSpec(stack.name, key, item)));
  const effect = {
    services: mapValues(stack.services, ({ build, depends_on, secrets, configs }, name) => ({
      ...serviceSpec(stack.name, name, stack, { secrets: [], configs: [] }),
      ...{ depends_on, secrets, configs, build: build && { dockerfile: 'Dockerfile', ...build } },
    })),
    networks: Object.fromEntries(
      usedNetworks(stack).map((key) => [key, networkRequest(stack.name, key, stack.networks[key])]),
    ),
    secrets: files('secrets'),
    configs: files('configs'),
  };
  return JSON.parse(JSON.stringify(effect));
}
