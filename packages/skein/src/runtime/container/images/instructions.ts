/** Dockerfile instructions that change an image's config: `--change` of `docker import` and `docker commit`. */
import { invalid, parseDuration } from '../../../base/index.ts';
import type { ImageProcessConfig } from './manifest.ts';

/** Parses a Dockerfile command in exec form (`["a", "b"]`), or in shell form. */
function command(text: string, { Shell }: ImageProcessConfig = {}): string[] {
  const inShell = [...(Shell?.length ? Shell : ['/bin/sh', '-c']), text];
  if (!text.startsWith('[')) return inShell;
  try {
    const list: unknown = JSON.parse(text);
    if (Array.isArray(list) && list.every((item) => typeof item === 'string')) return list;
  } catch {
    // Docker uses the shell form for anything that is not a JSON list of strings.
  }
  return inShell;
}

/** Parses `NAME=value NAME2="a b"` or `NAME value`. @returns pairs of names and values. */
function pairs(text: string): [string, string][] {
  if (!/^[^\s=]+=/.test(text)) {
    const [, name = '', value = ''] = /^(\S+)\s*(.*)$/.exec(text) ?? [];
    return [[name, value]];
  }
  const found = text.matchAll(/([^\s=]+)=("(?:[^"\\]|\\.)*"|'[^']*'|\S*)/g);
  return [...found].map(([, name = '', value = '']) => [name, value.replace(/^(["'])(.*)\1$/s, '$2')]);
}

const keyed = (text: string): Record<string, object> => Object.fromEntries(text.split(/\s+/).map((key) => [key, {}]));

type Healthcheck = NonNullable<ImageProcessConfig['Healthcheck']>;

const healthOptions: Readonly<Record<string, (value: string) => Healthcheck>> = {
  interval: (value) => ({ Interval: parseDuration(value) }),
  timeout: (value) => ({ Timeout: parseDuration(value) }),
  'start-period': (value) => ({ StartPeriod: parseDuration(value) }),
  'start-interval': (value) => ({ StartInterval: parseDuration(value) }),
  retries: (value) => {
    if (/^[1-9]\d*$/.test(value)) return { Retries: Number(value) };
    throw invalid(`--retries must be at least 1 (not ${value})`);
  },
};

/** Parses `[--interval=5s …] CMD command` or `NONE`. */
function healthcheck(text: string): Healthcheck {
  const [, flags = '', kind = '', value = ''] = /^((?:--\S+\s+)*)(\S*)\s*(.*)$/s.exec(text) ?? [];
  const given = [...flags.matchAll(/--([^\s=]+)=?(\S*)/g)].map(([flag, name = '', setting = '']) => {
    const parse = healthOptions[name];
    if (!parse) throw invalid(`unknown flag: ${flag} in HEALTHCHECK`);
    return parse(setting);
  });
  if (kind.toUpperCase() === 'NONE' && flags + value === '') return { Test: ['NONE'] };
  if (kind.toUpperCase() !== 'CMD') throw invalid(`unknown type "${kind}" in HEALTHCHECK (try CMD)`);
  if (value === '') throw invalid('missing command after HEALTHCHECK CMD');
  const words = command(value);
  const isShell = words.at(-1) === value;
  return { Test: isShell ? ['CMD-SHELL', value] : ['CMD', ...words], ...Object.assign({}, ...given) };
}

/** Checks the instruction that builds from this image run (moby builder/dockerfile/instructions: parseOnBuild). */
function trigger(text: string): string {
  const name = /^\S*/.exec(text)?.[0].toUpperCase() ?? '';
  if (name === '') throw invalid('ONBUILD requires at least one argument');
  if (name === 'ONBUILD') throw invalid("Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed");
  if (['MAINTAINER', 'FROM'].includes(name)) throw invalid(`${name} isn't allowed as an ONBUILD trigger`);
  return text;
}

/** The Dockerfile instructions that `--change` supports (moby builder: validCommitCommands). */
const instructions: Readonly<Record<string, (config: ImageProcessConfig, value: string) => void>> = {
  CMD: (config, value) => {
    config.Cmd = command(value, config);
  },
  ENTRYPOINT: (config, value) => {
    config.Entrypoint = command(value, config);
  },
  ENV: (config, value) => {
    const names = new Set(pairs(value).map(([name]) => name));
    const kept = (config.Env ?? []).filter((entry) => !names.has(entry.split('=', 1)[0] ?? ''));
    config.Env = [...kept, ...pairs(value).map(([name, content]) => `${name}=${content}`)];
  },
  EXPOSE: (config, value) => {
    const ports = value.split(/\s+/).map((port) => (port.includes('/') ? port : `${port}/tcp`));
    config.ExposedPorts = { ...config.ExposedPorts, ...keyed(ports.join(' ')) };
  },
  HEALTHCHECK: (config, value) => {
    config.Healthcheck = healthcheck(value);
  },
  LABEL: (config, value) => {
    config.Labels = { ...config.Labels, ...Object.fromEntries(pairs(value)) };
  },
  ONBUILD: (config, value) => {
    config.OnBuild = [...(config.OnBuild ?? []), trigger(value)];
  },
  STOPSIGNAL: (config, value) => {
    config.StopSignal = value;
  },
  USER: (config, value) => {
    config.User = value;
  },
  VOLUME: (config, value) => {
    const paths = value.startsWith('[') ? command(value) : value.split(/\s+/);
    config.Volumes = { ...config.Volumes, ...keyed(paths.join(' ')) };
  },
  WORKDIR: (config, value) => {
    config.WorkingDir = value;
  },
};

/** Applies `--change` instructions. @throws SkeinError InvalidArgument for an unsupported one. */
export function applyChanges(config: ImageProcessConfig, changes: readonly string[]): void {
  let hasCommand = false;
  for (const change of changes) {
    const [, name = '', value = ''] = /^\s*(\S+)\s*(.*?)\s*$/s.exec(change) ?? [];
    const apply = instructions[name.toUpperCase()];
    if (!apply) throw invalid(`${name.toLowerCase()} is not a valid change command`);
    hasCommand ||= name.toUpperCase() === 'CMD';
    // The earlier command belongs to the earlier entrypoint (moby builder/dockerfile: dispatchEntrypoint).
    if (name.toUpperCase() === 'ENTRYPOINT' && !hasCommand) config.Cmd = null;
    apply(config, value);
  }
}
