/** Dockerfile instructions that change an image's config: `--change` of `docker import` and `docker commit`. */
import { posix } from 'node:path';
import { invalid, parseDuration } from '../../base/index.ts';
import type { ImageProcessConfig } from '../registry/manifest.ts';
import { expand, splitWords } from './words.ts';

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
function pairs(instruction: string, text: string, { Env }: ImageProcessConfig): [string, string][] {
  const words = splitWords(text);
  const [first] = words;
  if (first === undefined) throw invalid(`${instruction} requires at least one argument`);
  const pair = (name: string, value: string): [string, string] => [expand(name, Env ?? []), expand(value, Env ?? [])];
  if (!first.includes('=')) {
    if (words.length < 2) throw invalid(`${instruction} must have two arguments`);
    return [pair(first, text.slice(first.length).trim())];
  }
  return words.map((word) => {
    const [name = '', value] = word.split(/=(.*)/s);
    if (value === undefined) throw invalid(`Syntax error - can't find = in "${word}". Must be of the form: name=value`);
    if (name === '') throw invalid(`${instruction} names can not be blank`);
    return pair(name, value);
  });
}

/** @param text such as `80`, `53/udp` or `90-91`. */
function ports(text: string): string[] {
  const [range = '', protocol = 'tcp'] = text.toLowerCase().split('/');
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
  const count = Number(last) - Number(first) + 1;
  if (!(count > 0) || Number(last) > 65535) throw invalid(`invalid containerPort: ${range}`);
  if (!['tcp', 'udp', 'sctp'].includes(protocol)) throw invalid(`invalid proto: ${protocol}`);
  return Array.from({ length: count }, (_, step) => `${Number(first) + step}/${protocol}`);
}

const keyed = (keys: readonly string[]): Record<string, object> => Object.fromEntries(keys.map((key) => [key, {}]));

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
    const given = pairs('ENV', value, config).map(([name, content]) => `${name}=${content}`);
    config.Env = [
      ...new Map([...(config.Env ?? []), ...given].map((entry) => [entry.split('=', 1)[0], entry])).values(),
    ];
  },
  EXPOSE: (config, value) => {
    if (value === '') throw invalid('EXPOSE requires at least one argument');
    config.ExposedPorts = {
      ...config.ExposedPorts,
      ...keyed(splitWords(expand(value, config.Env ?? [])).flatMap(ports)),
    };
  },
  HEALTHCHECK: (config, value) => {
    config.Healthcheck = healthcheck(value);
  },
  LABEL: (config, value) => {
    config.Labels = { ...config.Labels, ...Object.fromEntries(pairs('LABEL', value, config)) };
  },
  ONBUILD: (config, value) => {
    config.OnBuild = [...(config.OnBuild ?? []), trigger(value)];
  },
  STOPSIGNAL: (config, value) => {
    config.StopSignal = expand(value, config.Env ?? []);
  },
  USER: (config, value) => {
    config.User = expand(value, config.Env ?? []);
  },
  VOLUME: (config, value) => {
    if (value === '') throw invalid('VOLUME requires at least one argument');
    const paths = value.startsWith('[') ? command(value) : value.split(/\s+/);
    if (paths.includes('')) throw invalid('VOLUME specified can not be an empty string');
    config.Volumes = { ...config.Volumes, ...keyed(paths.map((path) => expand(path, config.Env ?? []))) };
  },
  WORKDIR: (config, value) => {
    if (value === '') throw invalid('WORKDIR requires exactly one argument');
    config.WorkingDir = posix.resolve('/', config.WorkingDir ?? '', expand(value, config.Env ?? []));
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
