/** Rewrites a Dockerfile where buildah would make another image from it than Docker does. */
import { posix } from 'node:path';

/** The options of one `--mount`. One without a value has ''. */
export type Mount = Map<string, string>;

interface Instruction {
  /** In upper case; '' for a comment or an empty line. */
  readonly name: string;
  /** What follows the name, as one line. */
  readonly rest: string;
  /** As written, with its here-documents. */
  readonly text: string;
}

export interface Adaptation {
  readonly target: string;
  /**
   * Only for a buildah whose cache ignores bind mounts. It may change the mount.
   * @returns a word that changes whenever the mounted files do.
   */
  readonly bind?: ((mount: Mount) => Promise<string>) | undefined;
}

export async function adaptDockerfile(text: string, { target, bind }: Adaptation): Promise<string> {
  const lines: string[] = [];
  /** By stage. Undefined if the base image or a variable decides. */
  const directories = new Map<string, string | undefined>();
  let stage = '';
  for (const { name, rest, text: written } of instructionsOf(text)) {
    if (name === 'FROM') {
      // buildah gives `--label` to the last stage. No stage can use a later one.
      if (target !== '' && stage === target.toLowerCase()) break;
      const [base = '', , alias = ''] = rest
        .toLowerCase()
        .replace(/^(--\S+\s+)*/, '')
        .split(/\s+/);
      stage = alias;
      directories.set(stage, directories.get(base));
    }
    if (name === 'WORKDIR')
      directories.set(stage, /[$"'\\`,\s]/.test(rest) ? undefined : from(directories.get(stage), rest));
    const flags = name === 'RUN' ? (/^(?:--\S+\s+)*/.exec(rest)?.[0] ?? '') : '';
    let adapted = written;
    const versions: string[] = [];
    for (const [flag, options = ''] of flags.matchAll(/--mount=(\S+)/g)) {
      const mount: Mount = new Map(options.split(',').map(optionOf));
      const before = flagOf(mount);
      adaptMount(mount, directories.get(stage));
      if (bind && (mount.get('type') ?? 'bind') === 'bind') versions.push(await bind(mount));
      if (flagOf(mount) === before) continue;
      // A flag may be continued on the next line.
      if (!adapted.includes(flag)) adapted = `RUN ${rest}`;
      adapted = adapted.replace(flag, () => flagOf(mount));
    }
    // Arguments are part of a step's key in the cache.
    if (versions.length > 0) lines.push(`ARG SKEIN_MOUNTED=${versions.join('-')}`);
    lines.push(adapted);
  }
  return lines.join('\n');
}

function adaptMount(mount: Mount, directory: string | undefined): void {
  // This builder has neither, and buildah would run the step without them.
  if (['secret', 'ssh'].includes(mount.get('type') ?? '') && mount.get('required') !== 'false')
    mount.set('required', 'true');
  for (const key of ['target', 'dst', 'destination']) {
    const path = mount.get(key);
    if (path && !/^[/$"']/.test(path)) mount.set(key, from(directory, path) ?? path);
  }
}

function optionOf(text: string): [string, string] {
  const [key = '', value = ''] = text.split(/=(.*)/s);
  return [key, value];
}

const flagOf = (mount: Mount): string =>
  `--mount=${[...mount].map(([key, value]) => (value === '' ? key : `${key}=${value}`)).join(',')}`;

const from = (directory: string | undefined, path: string): string | undefined =>
  path.startsWith('/') ? path : directory && posix.resolve(directory, path);

function* instructionsOf(text: string): Generator<Instruction> {
  const lines = text.split('\n');
  const directives = /^(?:#[ \t]*\w+[ \t]*=.*\r?\n)*/.exec(text)?.[0] ?? '';
  const continuation = /#\s*escape\s*=\s*`/i.test(directives) ? '`' : '\\';
  for (let next = 0; next < lines.length;) {
    const first = next;
    let joined = '';
    while (next < lines.length) {
      const line = (lines[next++] ?? '').trimEnd();
      if (/^\s*(#|$)/.test(line)) {
        if (next === first + 1) break;
        continue;
      }
      const isContinued = line.endsWith(continuation);
      joined += isContinued ? line.slice(0, -1) : line;
      if (!isContinued) break;
    }
    const [, word = '', rest = ''] = /^(\S*)\s*(.*)$/s.exec(joined.trim()) ?? [];
    const name = word.toUpperCase();
    if (['RUN', 'COPY', 'ADD'].includes(name))
      for (const [, , delimiter] of rest.matchAll(/(?:^|\s)\d*<<-?(["']?)([^\s<"']+)\1/g)) {
        const end = lines.findIndex((line, index) => index >= next && line.trim() === delimiter);
        if (end >= 0) next = end + 1;
      }
    yield { name, rest, text: lines.slice(first, next).join('\n') };
  }
}
