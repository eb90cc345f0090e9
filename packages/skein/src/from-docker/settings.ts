/** Merges dockerd's settings into Skein's configuration file. */
import * as z from 'zod';
import { configurationText, convertDockerSettings } from '../daemon/configuration/index.ts';
import { difference, type Finding, refusal } from './findings.ts';

type Values = Readonly<Record<string, unknown>>;

/** Without one of these, containers would be less protected, or on another network. */
const essential: readonly string[] = [
  'authorization-plugins',
  'bridge',
  'icc',
  'ip',
  'ip6tables',
  'iptables',
  'no-new-privileges',
  'seccomp-profile',
  'selinux-enabled',
];
/** Every dockerd has its own, so their remarks say nothing. */
const usual: readonly string[] = ['config-file', 'containerd', 'data-root', 'exec-root', 'hosts', 'pidfile'];
const proxyVariables = { 'http-proxy': 'HTTP_PROXY', 'https-proxy': 'HTTPS_PROXY', 'no-proxy': 'NO_PROXY' } as const;

export interface SettingsSources {
  /** From dockerd's file and flags. */
  readonly dockerd: Values;
  readonly dockerdEnvironment: Readonly<Record<string, string>>;
  readonly skeinFile: Values;
  readonly skeinFlags: Values;
  /** Keys that the user gives up. */
  readonly dropped: readonly string[];
}

/** @returns the text of Skein's file. A value that Skein already has stays. */
export function mergeSettings(sources: SettingsSources): { text: string; moved: string[]; findings: Finding[] } {
  const { dockerd, dockerdEnvironment: environment, skeinFile, skeinFlags, dropped } = sources;
  const proxies = Object.entries(proxyVariables).flatMap(([key, name]) => {
    const value = environment[name] || environment[name.toLowerCase()];
    return value ? [[key, value] as const] : [];
  });
  const wanted = Object.entries({
    ...Object.fromEntries(proxies),
    ...dockerd,
    features: withoutImageStore(dockerd.features),
  });
  const { kept, notes } = convertDockerSettings(
    Object.fromEntries(wanted.filter(([key, value]) => !dropped.includes(key) && value !== '')),
  );
  const own = { ...skeinFile, ...skeinFlags };
  const moved = Object.keys(kept).filter((key) => !(key in own));
  const overruled = Object.keys(kept).filter(
    (key) => key in own && JSON.stringify(own[key]) !== JSON.stringify(kept[key]),
  );
  return {
    text: configurationText({ ...skeinFile, ...Object.fromEntries(moved.map((key) => [key, kept[key]])) }),
    moved,
    findings: [
      ...notes.flatMap(findingOf),
      ...overruled.map((key) => difference(`setting ${key}: Skein keeps the value that it has`)),
    ],
  };
}

/** @returns the runtimes in the text of a configuration file. */
export const runtimesIn = (text: string): object =>
  z.object({ runtimes: z.looseObject({}).default({}) }).parse(JSON.parse(text)).runtimes;

/** Images move from either of dockerd's stores. On the command line, features are a list such as `cdi=true`. */
function withoutImageStore(features: unknown): unknown {
  const entries = Array.isArray(features)
    ? features
        .flatMap((list) => String(list).split(','))
        .map((word) => word.split('='))
        .map(([name = '', value = 'true']) => [name, /^(1|t|true)$/i.test(value)])
    : Object.entries(features ?? {});
  return Object.fromEntries(entries.filter(([name]) => name !== 'containerd-snapshotter'));
}

function findingOf(note: string): Finding[] {
  const [key = '', verdict = ''] = note.split(': ');
  // The owners of all files in volumes would be wrong, so it cannot be dropped. The plan refuses it.
  if (usual.includes(key) || key === 'userns-remap' || verdict === 'not needed') return [];
  if (!essential.includes(key)) return [difference(`setting ${note}`)];
  return [refusal(`setting ${note}. To go on without it, add --drop-setting ${key}`)];
}
