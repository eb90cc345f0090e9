import { CommandError } from '../../../base/command-error.ts';
import { parseDuration } from '../../../base/input/units.ts';
import { asNumber, asObject, at, type Json, type JsonObject } from '../../../base/json.ts';
import type { Context } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';

/** The flags of `init` and `update` for the swarm's spec. */
export const settingFlags = `
  --autolock                               Enable manager autolocking (requiring an unlock key to start a stopped manager)
  --cert-expiry duration=2160h0m0s         Validity period for node certificates (ns|us|ms|s|m|h)
  --dispatcher-heartbeat duration=5s       Dispatcher heartbeat period (ns|us|ms|s|m|h)
  --external-ca external-ca                Specifications of one or more certificate signing endpoints
  --max-snapshots uint=0                   Number of additional Raft snapshots to retain
  --snapshot-interval uint=10000           Number of log entries between Raft snapshots
  --task-history-limit int=5               Task history retention limit
`;

/** Copies the given settings into a swarm's spec; with `withDefaults` (`init`) also those not given. */
export function applySettings(spec: JsonObject, flags: Flags, withDefaults: boolean): JsonObject {
  const next = structuredClone(spec);
  const put = (flag: string, section: string, field: string, value: () => Json) => {
    if (withDefaults || flags.changed(flag)) next[section] = { ...asObject(next[section]), [field]: value() };
  };
  put('task-history-limit', 'Orchestration', 'TaskHistoryRetentionLimit', () => flags.number('task-history-limit'));
  put('dispatcher-heartbeat', 'Dispatcher', 'HeartbeatPeriod', () => parseDuration(flags.text('dispatcher-heartbeat')));
  put('max-snapshots', 'Raft', 'KeepOldSnapshots', () => flags.number('max-snapshots'));
  put('snapshot-interval', 'Raft', 'SnapshotInterval', () => flags.number('snapshot-interval'));
  put('autolock', 'EncryptionConfig', 'AutoLockManagers', () => flags.on('autolock'));
  next.CAConfig = { ...asObject(next.CAConfig), ...certificateSettings(flags, withDefaults) };
  return next;
}

/** @returns the settings of certificates that the flags give; with `withDefaults` also the validity period if not given. */
export function certificateSettings(flags: Flags, withDefaults: boolean): JsonObject {
  const settings: JsonObject = {};
  if (withDefaults || flags.changed('cert-expiry')) settings.NodeCertExpiry = parseDuration(flags.text('cert-expiry'));
  if (flags.changed('external-ca')) settings.ExternalCAs = flags.list('external-ca').map(externalAuthority);
  return settings;
}

/** Parses `protocol=cfssl,url=https://…[,cacert=file]`. The certificate is not read. */
function externalAuthority(text: string): Json {
  const fields = Object.fromEntries(text.split(',').map((part) => part.split('=', 2)));
  if (!fields.protocol || !fields.url) {
    throw new CommandError(`invalid external CA ${JSON.stringify(text)}: "protocol" and "url" are required`);
  }
  return { Protocol: fields.protocol, URL: fields.url };
}

/** Changes the swarm's spec. The update fails if the spec has changed since it was read. */
export async function updateSwarm(
  context: Context,
  change: (spec: JsonObject) => JsonObject,
  query: Record<string, boolean> = {},
): Promise<void> {
  const swarm = await context.client.json('GET', '/swarm');
  await context.client.text('POST', '/swarm/update', {
    query: { version: asNumber(at(swarm, 'Version', 'Index')), ...query },
    body: change(asObject(at(swarm, 'Spec'))),
  });
}
