/** Docker's ContainerSpec ↔ swarmkit's (moby daemon/cluster/convert/container.go). */

import { create } from '@bufbuild/protobuf';
import { type Duration, DurationSchema } from '@bufbuild/protobuf/wkt';
import type * as api from '../../base/engine-api/index.ts';
import {
  ContainerSpec_DNSConfigSchema,
  ContainerSpec_Isolation,
  ContainerSpec_UlimitSchema,
  ContainerSpecSchema,
} from '../../base/swarmkit/gen/specs_pb.js';
import {
  Privileges_AppArmorOpts_AppArmorMode as AppArmorMode,
  ConfigReferenceSchema,
  type Privileges_CredentialSpec as CredentialSpec,
  FileTargetSchema,
  HealthConfigSchema,
  Privileges_AppArmorOptsSchema,
  Privileges_CredentialSpecSchema,
  Privileges_SELinuxContextSchema,
  Privileges_SeccompOptsSchema,
  PrivilegesSchema,
  RuntimeTargetSchema,
  Privileges_SeccompOpts_SeccompMode as SeccompMode,
  SecretReferenceSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { invalid } from '../errors.ts';
import { isObject, member, typeError } from '../json.ts';
import {
  always,
  type Field,
  field,
  type JsonOf,
  type Member,
  optional,
  table,
  type Unset,
  unlessZero,
} from './codec.ts';
import { mount } from './mount.ts';
import {
  bytes,
  duration,
  enumeration,
  flag,
  int32,
  int64,
  list,
  map,
  strings,
  text,
  uint32,
  type Value,
} from './values.ts';

/** Shown unless it is zero, but always stored, as in dockerd. After a move, dockerd compares the stored specs. */
function healthDuration<N extends string, K extends string>(
  name: N,
  key: K,
): Field<Unset<K, Duration>, Member<N, api.Int64>> {
  const { encode, decode } = unlessZero(name, key, duration);
  return {
    encode,
    decode: (message, json, path) => {
      decode(message, json, path);
      message[key] ??= create(DurationSchema);
    },
  };
}

const health = table(HealthConfigSchema, [
  field('Test', 'test', strings),
  healthDuration('Interval', 'interval'),
  healthDuration('Timeout', 'timeout'),
  healthDuration('StartPeriod', 'startPeriod'),
  healthDuration('StartInterval', 'startInterval'),
  field('Retries', 'retries', int32),
]);

const dns = table(ContainerSpec_DNSConfigSchema, [
  field('Nameservers', 'nameservers', strings),
  field('Search', 'search', strings),
  field('Options', 'options', strings),
]);

const ulimit = table(ContainerSpec_UlimitSchema, [
  always('Name', 'name', text),
  always('Hard', 'hard', int64),
  always('Soft', 'soft', int64),
]);

const fileTarget = table(FileTargetSchema, [
  always('Name', 'name', text),
  always('UID', 'uid', text),
  always('GID', 'gid', text),
  always('Mode', 'mode', uint32),
]);

const secretReference = table(SecretReferenceSchema, [
  optional('File', 'file', fileTarget),
  always('SecretID', 'secretId', text),
  always('SecretName', 'secretName', text),
]);

const configReference = table(ConfigReferenceSchema, [
  {
    encode: ({ target }, json: { File?: JsonOf<typeof fileTarget>; Runtime?: api.Empty }) => {
      if (target.case === 'file') json.File = fileTarget.encode(target.value);
      if (target.case === 'runtime') json.Runtime = {};
    },
    decode: (message, json, path) => {
      const file = member(json, 'File');
      const runtime = member(json, 'Runtime');
      if (file === undefined && runtime === undefined)
        throw invalid('invalid Config: either File or Runtime should be set');
      if (file !== undefined && runtime !== undefined)
        throw invalid('invalid Config: cannot specify both File and Runtime');
      message.target =
        file !== undefined
          ? { case: 'file', value: fileTarget.decode(file, `${path}.File`) }
          : { case: 'runtime', value: create(RuntimeTargetSchema) };
    },
  },
  always('ConfigID', 'configId', text),
  always('ConfigName', 'configName', text),
]);

const credentialKinds = { Config: 'config', File: 'file', Registry: 'registry' } as const;

/** Exactly one of Config, File and Registry; Docker sends '' for the other two. */
const credentialSpec: Value<CredentialSpec, Record<keyof typeof credentialKinds, string>> = {
  encode: ({ source }) => ({
    Config: source.case === 'config' ? source.value : '',
    File: source.case === 'file' ? source.value : '',
    Registry: source.case === 'registry' ? source.value : '',
  }),
  decode: (json, path) => {
    if (!isObject(json)) throw typeError(json, path, 'swarm.CredentialSpec');
    const given = Object.entries(credentialKinds).flatMap(([name, kind]) => {
      const value = text.decode(member(json, name) ?? '', `${path}.${name}`);
      return value === '' ? [] : [{ case: kind, value }];
    });
    const [source, second] = given;
    if (source === undefined)
      throw invalid('invalid CredentialSpec: must either provide "file", "registry", or "config" for credential spec');
    if (second !== undefined) {
      throw invalid(
        `invalid CredentialSpec: cannot specify both "${source.case}" and "${second.case}" credential specs`,
      );
    }
    return create(Privileges_CredentialSpecSchema, { source });
  },
  isZero: () => false,
};

const appArmorMode = enumeration(AppArmorMode, 'AppArmorMode');

const privileges = table(PrivilegesSchema, [
  nullable('CredentialSpec', 'credentialSpec', credentialSpec),
  nullable(
    'SELinuxContext',
    'selinuxContext',
    table(Privileges_SELinuxContextSchema, [
      always('Disable', 'disable', flag),
      always('User', 'user', text),
      always('Role', 'role', text),
      always('Type', 'type', text),
      always('Level', 'level', text),
    ]),
  ),
  optional(
    'Seccomp',
    'seccomp',
    table(Privileges_SeccompOptsSchema, [
      field('Mode', 'mode', enumeration(SeccompMode, 'SeccompMode')),
      field('Profile', 'profile', bytes),
    ]),
  ),
  optional('AppArmor', 'apparmor', table(Privileges_AppArmorOptsSchema, [field('Mode', 'mode', appArmorMode)])),
  always('NoNewPrivileges', 'noNewPrivileges', flag),
]);

/** A pointer without omitempty: Docker sends null when it is not set. */
function nullable<N extends string, K extends string, T, J>(
  name: N,
  key: K,
  value: Value<T, J>,
): Field<Unset<K, T>, Member<N, J | null>> {
  return {
    decode: optional(name, key, value).decode,
    encode: (message, json) => {
      const present: T | undefined = message[key];
      json[name] = present === undefined ? null : value.encode(present);
    },
  };
}

const isolation = enumeration(ContainerSpec_Isolation, 'Isolation');

/**
 * Two fields are converted elsewhere: pidsLimit with Resources.Limits.Pids (task-spec.ts), pullOptions from the
 * X-Registry-Auth header.
 */
export const containerSpec = table(ContainerSpecSchema, [
  field('Image', 'image', text),
  field('Labels', 'labels', map),
  field('Command', 'command', strings),
  field('Args', 'args', strings),
  field('Hostname', 'hostname', text),
  field('Env', 'env', strings),
  field('Dir', 'dir', text),
  field('User', 'user', text),
  field('Groups', 'groups', strings),
  optional('Privileges', 'privileges', privileges),
  optional('Init', 'init', flag),
  field('StopSignal', 'stopSignal', text),
  field('TTY', 'tty', flag),
  field('OpenStdin', 'openStdin', flag),
  field('ReadOnly', 'readOnly', flag),
  field('Mounts', 'mounts', list(mount)),
  optional('StopGracePeriod', 'stopGracePeriod', duration),
  optional('Healthcheck', 'healthcheck', health),
  field('Hosts', 'hosts', strings),
  optional('DNSConfig', 'dnsConfig', dns),
  field('Secrets', 'secrets', list(secretReference)),
  field('Configs', 'configs', list(configReference)),
  field('Isolation', 'isolation', isolation),
  field('Sysctls', 'sysctls', map),
  field('CapabilityAdd', 'capabilityAdd', strings),
  field('CapabilityDrop', 'capabilityDrop', strings),
  field('Ulimits', 'ulimits', list(ulimit)),
  field('OomScoreAdj', 'oomScoreAdj', int64),
]);
