/** Converts dockerd's daemon.json. */
import { dockerKeys } from './docker-keys.ts';
import { type Key, keys, type Settings } from './keys.ts';
import { readConfigFile } from './settings.ts';

type Values = Readonly<Record<string, unknown>>;

const proxies = ['http-proxy', 'https-proxy', 'no-proxy'];
/** Keys whose values belong to dockerd, which may run beside Skein. */
const ofDockerd: Readonly<Record<string, string>> = {
  'data-root': "left out: Skein has its own directory, because dockerd's images and volumes have another form",
  'exec-root': 'left out: Skein has its own directory',
  pidfile: 'left out: it belongs to dockerd',
  containerd: 'left out: Skein starts its own containerd',
};

/** @returns the text of Skein's file, and a line for each key that was left out or changed. @throws SkeinError. */
export function importDockerConfiguration(path: string): { text: string; notes: string[] } {
  const { kept, notes } = convertDockerSettings(readConfigFile(path, true));
  return { text: configurationText(kept), notes };
}

/** @returns the values that Skein uses, and a line `key: remark` for each key that was left out or changed. */
export function convertDockerSettings(values: Values): { kept: Record<string, unknown>; notes: string[] } {
  const notes: string[] = [];
  const kept: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(values)) {
    const note = noteOf(name, value);
    if (note === undefined) kept[name] = name === 'hosts' ? ownHosts(value, notes) : value;
    else notes.push(`${name}: ${note}`);
  }
  if (kept.hosts === undefined) delete kept.hosts;
  const { runtimes = {}, 'default-runtime': runtime = 'runc' } = kept as Partial<Settings>;
  if (runtime !== 'runc' && !(runtime in runtimes)) {
    delete kept['default-runtime'];
    notes.push('default-runtime: left out, because runtimes does not define it any more');
  }
  return { kept, notes };
}

/** @returns the text of a configuration file. */
export function configurationText(kept: Values): string {
  const nested = Object.entries(kept).filter(([name]) => proxies.includes(name));
  const plain = Object.entries(kept).filter(([name]) => !proxies.includes(name));
  const result = { ...Object.fromEntries(plain), ...(nested.length > 0 && { proxies: Object.fromEntries(nested) }) };
  return `${JSON.stringify(result, undefined, 2)}\n`;
}

/** @returns why a key is left out; undefined if Skein uses it. */
function noteOf(name: string, value: unknown): string | undefined {
  if (name in ofDockerd) return ofDockerd[name];
  const key = (keys as Readonly<Record<string, Key>>)[name];
  if (key) return key.schema.safeParse(value).success ? undefined : 'left out: Skein does not accept this value';
  const other = dockerKeys[name];
  if (other === undefined) return 'left out: unknown key';
  if (other.state === 'rejected') return `not supported: ${other.note}`;
  return other.schema.safeParse(value).success ? `not needed: ${other.note}` : `not supported: ${other.note}`;
}

/** @returns the TCP sockets, and Skein's unix socket. Docker's socket leads to Skein if no dockerd listens on it. */
function ownHosts(value: unknown, notes: string[]): string[] | undefined {
  const tcp = (value as string[]).filter((host) => host.startsWith('tcp:'));
  if (tcp.length < (value as string[]).length) {
    notes.push("hosts: Skein listens on /run/skein.sock, and on Docker's socket where no dockerd does");
  }
  return tcp.length > 0 ? ['unix:///run/skein.sock', ...tcp] : undefined;
}
