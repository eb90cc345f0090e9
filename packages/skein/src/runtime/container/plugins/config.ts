/** A managed plugin's config.json, the privileges that it needs, and what users may set. */
import * as z from 'zod';
import { invalid } from '../../../base/index.ts';
import { goElement, goObject } from '../../../base/text/go-json.ts';
import { parse } from '../../registry/manifest.ts';

export const configType = 'application/vnd.docker.plugin.v1+json';

/** dockerd shows a missing list as null, and so does its record. */
const orNull = <T>(shape: z.ZodType<T>) => shape.nullable().default(null);
const text = z.string().default('');
const flag = z.boolean().default(false);
const texts = orNull(z.array(goElement));
/** Unknown members are dropped, and a missing object is an empty one. */
const struct = <S extends z.ZodRawShape>(shape: S) =>
  goObject(shape)
    .transform((all) => Object.fromEntries(Object.keys(shape).map((name) => [name, Reflect.get(all, name)])))
    .prefault({}) as unknown as z.ZodType<z.output<z.ZodObject<S>>>;

const setting = { Name: text, Description: text, Settable: texts };
const mount = struct({ ...setting, Source: orNull(z.string()), Destination: text, Type: text, Options: texts });
const device = struct({ ...setting, Path: orNull(z.string()) });

const configShape = struct({
  Args: struct({ ...setting, Value: texts }),
  Description: text,
  DockerVersion: z.string().optional(),
  Documentation: text,
  Entrypoint: texts,
  Env: orNull(z.array(struct({ ...setting, Value: orNull(z.string()) }))),
  Interface: struct({ ProtocolScheme: z.string().optional(), Socket: text, Types: texts }),
  IpcHost: flag,
  Linux: struct({ AllowAllDevices: flag, Capabilities: texts, Devices: orNull(z.array(device)) }),
  Mounts: orNull(z.array(mount)),
  Network: struct({ Type: text }),
  PidHost: flag,
  PropagatedMount: text,
  User: struct({ UID: z.number().optional(), GID: z.number().optional() }),
  WorkDir: text,
  rootfs: z.unknown().optional(),
});
export type PluginConfig = z.output<typeof configShape>;

const settingsShape = struct({
  Args: z.array(z.string()).default([]),
  Devices: z.array(device).default([]),
  Env: z.array(z.string()).default([]),
  Mounts: z.array(mount).default([]),
});

/** Docker's Plugin. */
export const pluginShape = z.object({
  Config: configShape,
  Enabled: z.boolean(),
  Id: z.string().regex(/^[0-9a-f]{64}$/),
  Name: z.string(),
  PluginReference: z.string().optional(),
  Settings: settingsShape,
});
export type Plugin = z.output<typeof pluginShape>;

/** @throws SkeinError InvalidArgument, also for a plugin of another kind. */
export function parseConfig(bytes: Uint8Array): PluginConfig {
  const config = parse(configShape, bytes, "the plugin's config");
  const { Types, Socket } = config.Interface;
  const refusal = kindRefusal(Types ?? []);
  if (refusal) throw invalid(refusal);
  if (!/^[\w-][\w.-]*$/.test(Socket)) throw invalid(`invalid interface.socket "${Socket}": use the name of a file`);
  return config;
}

/** @returns why Skein does not run a plugin with these interfaces. */
export function kindRefusal(types: readonly string[]): string | undefined {
  const others = types.filter((type) => !type.startsWith('docker.volumedriver/'));
  if (types.length > 0 && others.length === 0) return undefined;
  return `Skein runs volume plugins only (docker.volumedriver/1.0), but this one is of the type ${others.join(', ') || '""'}`;
}

export interface Privilege {
  readonly Name: string;
  readonly Description: string;
  readonly Value: readonly string[];
}

/** In Docker's order and words, which clients send back. */
export function privilegesOf({ Network, IpcHost, PidHost, Mounts, Linux }: PluginConfig): Privilege[] {
  const needs = (Name: string, Description: string, value: boolean | string | string[] | null): Privilege[] =>
    value === null || value === false ? [] : [{ Name, Description, Value: [value].flat().map(String) }];
  const isIsolated = ['', 'null', 'bridge'].includes(Network.Type);
  return [
    ...needs('network', 'permissions to access a network', !isIsolated && Network.Type),
    ...needs('host ipc namespace', 'allow access to host ipc namespace', IpcHost),
    ...needs('host pid namespace', 'allow access to host pid namespace', PidHost),
    ...(Mounts ?? []).flatMap(({ Source }) => needs('mount', 'host path to mount', Source)),
    ...(Linux.Devices ?? []).flatMap(({ Path }) => needs('device', 'host device to access', Path)),
    ...needs('allow-all-devices', "allow 'rwm' access to all devices", Linux.AllowAllDevices),
    ...needs('capabilities', 'list of additional capabilities required', Linux.Capabilities),
  ].filter(({ Value }) => Value.length > 0);
}

/** The tag may have got another plugin since the user was asked. @throws SkeinError InvalidArgument. */
export function requireGranted(config: PluginConfig, granted: readonly Omit<Privilege, 'Description'>[]): void {
  const keys = (all: typeof granted): string[] =>
    all.map(({ Name, Value }) => `${Name} ${JSON.stringify(Value.toSorted())}`).sort();
  const needed = keys(privilegesOf(config));
  if (needed.join() !== keys(granted).join())
    throw invalid(`incorrect privileges: the plugin needs exactly these: ${needed.join(', ') || 'none'}`);
}

export const defaultSettings = ({ Args, Linux, Env, Mounts }: PluginConfig): Plugin['Settings'] =>
  structuredClone({
    Args: Args.Value ?? [],
    Devices: Linux.Devices ?? [],
    Env: (Env ?? []).flatMap(({ Name, Value }) => (Value === null ? [] : `${Name}=${Value}`)),
    Mounts: Mounts ?? [],
  });

interface Setting {
  readonly name: string;
  readonly field: string;
  readonly isSettable: boolean;
  readonly value: string | undefined;
  /** Undefined if it is not known. */
  readonly preset?: string | null | undefined;
  set(value: string): void;
}

/** @returns the settings, whose `set` changes `plugin`. As in dockerd, a source or a path changes in the config, too. */
function settingsOf({ Config, Settings }: Plugin): Setting[] {
  const of = ({ Name, Settable }: Pick<PluginConfig['Args'], 'Name' | 'Settable'>, field: string) => ({
    name: Name,
    field,
    isSettable: Settable?.includes(field) ?? false,
  });
  const assign = (all: { Name: string }[], name: string, change: object): void => {
    for (const each of all) if (each.Name === name) Object.assign(each, change);
  };
  const [mounts, devices] = [Config.Mounts ?? [], Config.Linux.Devices ?? []];
  return [
    ...(Config.Env ?? []).map((variable): Setting => {
      const prefix = `${variable.Name}=`;
      const place = (): number => Settings.Env.findIndex((each) => each.startsWith(prefix));
      const set = (value: string): void => {
        Settings.Env[place() < 0 ? Settings.Env.length : place()] = prefix + value;
      };
      return {
        ...of(variable, 'value'),
        value: Settings.Env[place()]?.slice(prefix.length),
        preset: variable.Value,
        set,
      };
    }),
    ...mounts.map((each) => ({
      ...of(each, 'source'),
      value: each.Source ?? undefined,
      set: (Source: string) => assign([...mounts, ...Settings.Mounts], each.Name, { Source }),
    })),
    ...devices.map((each) => ({
      ...of(each, 'path'),
      value: each.Path ?? undefined,
      set: (Path: string) => assign([...devices, ...Settings.Devices], each.Name, { Path }),
    })),
    {
      ...of(Config.Args, 'value'),
      value: Settings.Args.join(' '),
      preset: (Config.Args.Value ?? []).join(' '),
      set: (value) => Object.assign(Settings, { Args: value === '' ? [] : value.split(' ') }),
    },
  ];
}

/** @param words such as `DEBUG=1` or `state.source=/srv`. @throws SkeinError InvalidArgument. */
export function withSettings(before: Plugin, words: readonly string[]): Plugin {
  const plugin = structuredClone(before);
  const settings = settingsOf(plugin).filter(({ name }) => name !== '');
  const remedy = `use ${settings.flatMap(({ name, isSettable }) => (isSettable ? name : [])).join(', ') || 'none'}`;
  for (const word of words) {
    const [key = '', value = ''] = word.split(/=(.*)/s);
    const [, name = key, field] = /^(.+)\.([^.]*)$/.exec(key) ?? [];
    const found = settings.find((each) => each.name === name);
    if (!found) throw invalid(`setting "${name}" not found in the plugin configuration: ${remedy}`);
    if (!found.isSettable || (field ?? found.field) !== found.field)
      throw invalid(`"${key}" is not settable: ${remedy}`);
    found.set(value);
  }
  return plugin;
}

/** @returns the plugin with another config. What the user has set stays, as far as the new one has such a setting. */
export function upgraded(before: Plugin, config: PluginConfig): Plugin {
  const plugin = { ...before, Config: structuredClone(config), Settings: defaultSettings(config) };
  const earlier = settingsOf(before);
  for (const { name, field, isSettable, set } of settingsOf(plugin)) {
    const old = earlier.find((each) => each.name === name && each.field === field && each.isSettable);
    if (isSettable && old?.value !== undefined && old.value !== old.preset) set(old.value);
  }
  return plugin;
}
