/** A temporary project, and the requests that its files lead to. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { checkServices } from './convert/check.ts';
import { fileSpec, networkRequest, usedNetworks } from './convert/objects.ts';
import { serviceSpec } from './convert/service.ts';
import { loadStack, type Stack } from './read/load.ts';
import { stackDocument, yamlText } from './read/print.ts';
import type { LoadOptions } from './read/reading.ts';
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
    let warnings = '';
    const surroundings = {
      environment: this.#environment,
      readInput: async () => Buffer.alloc(0),
      warn: (line: string) => {
        warnings += `${line}\n`;
      },
    };
    const before = process.cwd();
    process.chdir(this.path);
    const stack = await loadStack(surroundings, paths, { stack: 'app', ...options }).finally(() =>
      process.chdir(before),
    );
    checkServices(stack);
    const printed = yamlText(stackDocument(stack, true));
    return { stack, printed, effect: effectOf(stack), warnings };
  }

  [Symbol.dispose](): void {
    rmSync(this.path, { recursive: true });
  }
}

function effectOf(stack: Stack) {
  const files = (kind: 'secrets' | 'configs') =>
    mapValues(stack[kind], (item, key) =>
      item.external?.external
        ? { external: item }
        : { spec: fileSpec(kind === 'secrets' ? 'secret' : 'config', stack.name, key, item) },
    );
  const effect = {
    services: mapValues(stack.services, ({ build, depends_on, secrets, configs }, name) => ({
      ...serviceSpec(stack.name, name, stack),
      ...{ depends_on, secrets, configs, build: build && { dockerfile: 'Dockerfile', ...build } },
    })),
    networks: Object.fromEntries(
      usedNetworks(stack).map((key) => [key, networkRequest(stack.name, key, stack.networks[key])]),
    ),
    secrets: files('secrets'),
    configs: files('configs'),
  };
  // As in a request, undefined members are left out.
  const sent: typeof effect = JSON.parse(JSON.stringify(effect));
  return sent;
}
