/**
 * Parses the short and long syntaxes of service flags (`--mount`, `--publish`, `--network`, `--secret`, `--ulimit`)
 * into members of the API's spec. Errors are in Docker's words.
 */

import { CommandError } from '../../../base/command-error.ts';
import type {
  FileTarget,
  GenericResource,
  Mount,
  NetworkAttachment,
  PlacementPreference,
  PortConfig,
  Privileges,
  Ulimit,
} from '../../../base/engine-api/index.ts';
import { parseBytes } from '../../../base/input/units.ts';
import { parseBoolean } from '../../../base/input/words.ts';
import { addValueKind } from '../../command/values.ts';

/** Splits `a=1,b,"c=x,y"` into pairs; the value of a field without `=` is undefined. */
function csvFields(text: string): [string, string | undefined][] {
  const fields = text.match(/(?:"(?:[^"]|"")*"|[^,])+/g) ?? [];
  return fields.map((field) => {
    const bare = field.replace(/^"|"$/g, '').replaceAll('""', '"');
    const equals = bare.indexOf('=');
    return equals < 0 ? [bare, undefined] : [bare.slice(0, equals).trim().toLowerCase(), bare.slice(equals + 1).trim()];
  });
}

function invalidValue(key: string, value: string): CommandError {
  return new CommandError(`invalid value for ${key}: ${value}`);
}

const maxPort = 65535;

/** Parses `--publish`: `8080:80/tcp`, `9000-9001:90-91`, `published=…,target=…,mode=host`. */
export function parsePorts(text: string): PortConfig[] {
  return text.includes('=') ? [longPort(text)] : shortPorts(text);
}

function longPort(text: string): PortConfig {
  const port: PortConfig = { Protocol: 'tcp', TargetPort: 0, PublishMode: 'ingress' };
  for (const [key, value] of csvFields(text)) {
    if (value === undefined) throw new CommandError(`invalid field ${key}`);
    if (key === 'protocol') {
      if (!['tcp', 'udp', 'sctp'].includes(value)) throw new CommandError(`invalid protocol value '${value}' provided`);
      port.Protocol = value;
    } else if (key === 'mode') {
      if (value !== 'ingress' && value !== 'host')
        throw new CommandError(`invalid publish mode value (${value}) provided`);
      port.PublishMode = value;
    } else if (key === 'target' || key === 'published') {
      if (!isPort(value)) throw new CommandError(`invalid ${key} port (${value}): value must be 0 to ${maxPort}`);
      port[key === 'target' ? 'TargetPort' : 'PublishedPort'] = Number(value);
    } else throw new CommandError(`invalid field key ${key}`);
  }
  if (!port.TargetPort) throw new CommandError(`missing mandatory field "target"`);
  return port;
}

const isPort = (text: string) => /^\d+$/.test(text) && Number(text) <= maxPort;

function shortPorts(text: string): PortConfig[] {
  const [ports = '', protocol = 'tcp', ...rest] = text.split('/');
  if (rest.length > 0 || !['tcp', 'udp', 'sctp'].includes(protocol.toLowerCase())) {
    throw new CommandError(`invalid proto: ${[protocol, ...rest].join('/')}`);
  }
  const parts = ports.split(':');
  if (parts.length > 2) throw new CommandError('hostip is not supported');
  const target = portRange(parts.at(-1) ?? '', 'containerPort');
  const published = parts.length === 2 && parts[0] ? portRange(parts[0], 'hostPort') : undefined;
  if (published && published.length !== target.length) {
    throw new CommandError(`invalid ranges specified for container and host Ports: ${parts[1]} and ${parts[0]}`);
  }
  return target.map((TargetPort, index) => {
    const PublishedPort = published?.[index];
    return {
      Protocol: protocol.toLowerCase(),
      TargetPort,
      ...(PublishedPort !== undefined && { PublishedPort }),
      PublishMode: 'ingress',
    };
  });
}

function portRange(text: string, what: string): number[] {
  const [first = '', last = first] = text.split('-', 2);
  if (!isPort(first) || !isPort(last) || Number(last) < Number(first))
    throw new CommandError(`invalid ${what}: ${text}`);
  return Array.from({ length: Number(last) - Number(first) + 1 }, (_none, index) => Number(first) + index);
}

/** Parses `--mount`. */
export function parseMount(text: string): Mount {
  const mount: Mount = { Type: 'volume' };
  for (const [key, value] of csvFields(text)) setMountField(mount, key.toLowerCase(), value, key);
  checkMount(mount);
  return mount;
}

function setMountField(mount: Mount, key: string, given: string | undefined, field: string): void {
  const flagKeys = ['readonly', 'ro', 'volume-nocopy', 'bind-nonrecursive', 'bind-create-src'];
  if (given === undefined && !flagKeys.includes(key))
    throw new CommandError(`invalid field '${field}' must be a key=value pair`);
  const value = given ?? 'true';
  const flag = () => {
    const on = parseBoolean(value);
    if (on === undefined) throw invalidValue(key, value);
    return on;
  };
  const pair = (): [string, string] => {
    const equals = value.indexOf('=');
    return equals < 0 ? [value, ''] : [value.slice(0, equals), value.slice(equals + 1)];
  };
  const volume = mount.VolumeOptions;
  const driver = volume?.DriverConfig ?? {};
  const setVolume = (options: Mount['VolumeOptions']) => {
    mount.VolumeOptions = { ...volume, DriverConfig: driver, ...options };
  };
  switch (key) {
    case 'type':
      mount.Type = value.toLowerCase();
      break;
    case 'source':
    case 'src':
      mount.Source = value.startsWith('./') || value === '.' ? `${process.cwd()}/${value}` : value;
      break;
    case 'target':
    case 'dst':
    case 'destination':
      mount.Target = value;
      break;
    case 'readonly':
    case 'ro':
      mount.ReadOnly = flag();
      break;
    case 'consistency':
      mount.Consistency = value.toLowerCase();
      break;
    case 'bind-propagation':
      mount.BindOptions = { ...mount.BindOptions, Propagation: value.toLowerCase() };
      break;
    case 'bind-nonrecursive':
      mount.BindOptions = { ...mount.BindOptions, NonRecursive: flag() };
      break;
    case 'volume-nocopy':
      setVolume({ NoCopy: flag() });
      break;
    case 'volume-subpath':
      setVolume({ Subpath: value });
      break;
    case 'volume-label':
      setVolume({ Labels: { ...volume?.Labels, ...Object.fromEntries([pair()]) } });
      break;
    case 'volume-driver':
      setVolume({ DriverConfig: { ...driver, Name: value } });
      break;
    case 'volume-opt':
      setVolume({ DriverConfig: { ...driver, Options: { ...driver.Options, ...Object.fromEntries([pair()]) } } });
      break;
    case 'tmpfs-size':
      mount.TmpfsOptions = { ...mount.TmpfsOptions, SizeBytes: parseBytes(value) };
      break;
    case 'tmpfs-mode':
      if (!/^[0-7]+$/.test(value)) throw invalidValue(key, value);
      mount.TmpfsOptions = { ...mount.TmpfsOptions, Mode: Number.parseInt(value, 8) };
      break;
    default:
      throw new CommandError(`unexpected key '${key}' in '${field}=${value}'`);
  }
}

function checkMount(mount: Mount): void {
  if (mount.Type === '') throw new CommandError('type is required');
  if (!mount.Target) throw new CommandError('target is required');
  const options = { bind: mount.BindOptions, volume: mount.VolumeOptions, tmpfs: mount.TmpfsOptions };
  for (const [type, given] of Object.entries(options)) {
    if (given && mount.Type !== type)
      throw new CommandError(`cannot mix '${type}-*' options with mount type '${mount.Type}'`);
  }
}

/** Parses `--network`: a name, or `name=…,alias=…,driver-opt=k=v`. The target is still a name, not an ID. */
export function parseNetwork(text: string): NetworkAttachment {
  if (!text.includes('=')) return { Target: text };
  const network: NetworkAttachment = { Target: '' };
  for (const [key, value = ''] of csvFields(text)) {
    if (key === 'name') network.Target = value;
    else if (key === 'alias') network.Aliases = [...(network.Aliases ?? []), value.toLowerCase()];
    else if (key === 'driver-opt') {
      const [name = '', ...rest] = value.split('=');
      if (rest.length === 0) throw new CommandError('invalid key value pair format in driver options');
      network.DriverOpts = { ...network.DriverOpts, [name]: rest.join('=') };
    } else throw new CommandError(`invalid field key ${key}`);
  }
  if (!network.Target) throw new CommandError('network name/id is not specified');
  return network;
}

/** Default mode of the file for a secret or config. */
const fileMode = 0o444;

/** Parses `--secret` or `--config`: a name, or `source=…,target=…,uid=…,gid=…,mode=…`. */
export function parseFileReference(text: string): { source: string; File: FileTarget } {
  const file: FileTarget = { Name: '', UID: '0', GID: '0', Mode: fileMode };
  let source = '';
  const fields: [string, string | undefined][] = text.includes('=') ? csvFields(text) : [['source', text]];
  for (const [key, value] of fields) {
    if (value === undefined) throw new CommandError(`invalid field '${key}' must be a key=value pair`);
    if (key === 'source' || key === 'src') source = value;
    else if (key === 'target') file.Name = value;
    else if (key === 'uid') file.UID = value;
    else if (key === 'gid') file.GID = value;
    else if (key === 'mode') {
      if (!/^[0-7]+$/.test(value)) throw new CommandError(`invalid mode specified: ${value}`);
      file.Mode = Number.parseInt(value, 8);
    } else throw new CommandError(`invalid field key ${key}`);
  }
  if (source === '') throw new CommandError('source is required');
  if (file.Name === '') file.Name = source;
  return { source, File: file };
}

/** Parses `--ulimit`: `name=soft[:hard]`. */
export function parseUlimit(text: string): Ulimit {
  const match = /^([a-z]+)=(-?\d+)(?::(-?\d+))?$/.exec(text);
  if (!match) throw new CommandError(`invalid ulimit argument: ${text}`);
  const soft = Number(match[2]);
  const hard = Number(match[3] ?? soft);
  if (hard !== -1 && (soft > hard || soft === -1)) {
    throw new CommandError(`ulimit soft limit must be less than or equal to hard limit: ${soft} > ${hard}`);
  }
  return { Name: match[1] ?? '', Hard: hard, Soft: soft };
}

/** Parses `--placement-pref`: `spread=node.labels.rack`. */
export function parsePreference(text: string): PlacementPreference {
  const [strategy, ...rest] = text.split('=');
  if (rest.length === 0) throw new CommandError(`placement preference must be of the format "<strategy>=<arg>"`);
  if (strategy !== 'spread')
    throw new CommandError(`unsupported placement preference ${strategy} (only spread is supported)`);
  return { Spread: { SpreadDescriptor: rest.join('=') } };
}

/** Converts `host:ip` to the format of /etc/hosts: `ip host`. */
export function hostLine(text: string): string {
  const colon = text.search(/[:=]/);
  if (colon < 1) throw new CommandError(`bad format for add-host: ${JSON.stringify(text)}`);
  return `${text.slice(colon + 1).replace(/^\[|\]$/g, '')} ${text.slice(0, colon)}`;
}

addValueKind('port', parsePorts);
addValueKind('mount', parseMount);
addValueKind('network', parseNetwork);
addValueKind('secret', parseFileReference);
addValueKind('config', parseFileReference);
addValueKind('ulimit', parseUlimit);
addValueKind('pref', parsePreference);

/** Parses `--generic-resource`: `gpu=2` is an amount, `gpu=UUID` a named resource. */
export function parseGenericResource(text: string): GenericResource {
  const [Kind = '', value = ''] = text.split('=', 2);
  if (!Kind || !value)
    throw new CommandError(`incorrect generic-resource ${text}: it should be of the form NAME=VALUE`);
  return /^\d+$/.test(value)
    ? { DiscreteResourceSpec: { Kind, Value: Number(value) } }
    : { NamedResourceSpec: { Kind, Value: value } };
}

/** Parses `--credential-spec file://…`; the daemon rejects it with an explanation. */
export function parseCredentialSpec(text: string): Privileges['CredentialSpec'] {
  const [scheme, value = ''] = text.split('://', 2);
  if (scheme === 'config') return { Config: value };
  if (scheme === 'file') return { File: value };
  if (scheme === 'registry') return { Registry: value };
  throw new CommandError(
    'invalid credential spec: value must be prefixed with "config://", "file://", or "registry://"',
  );
}
