import { CommandError } from '../../../base/command-error.ts';
import type { CaConfig, ExternalCa, SwarmSpec } from '../../../base/engine-api/index.ts';
import { beginUpdate } from '../../../base/engine-client/conflicts.ts';
import { parseDuration } from '../../../base/input/units.ts';
import type { Context } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { givenFlags, withChanges } from '../../command/given.ts';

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
export function applySettings(spec: SwarmSpec, flags: Flags, withDefaults: boolean): SwarmSpec {
  const { number, duration, on } = givenFlags(flags, (name) => withDefaults || flags.changed(name));
  return {
    ...spec,
    Orchestration: withChanges(spec.Orchestration, { TaskHistoryRetentionLimit: number('task-history-limit') }),
    Dispatcher: withChanges(spec.Dispatcher, { HeartbeatPeriod: duration('dispatcher-heartbeat') }),
    Raft: withChanges(spec.Raft, {
      KeepOldSnapshots: number('max-snapshots'),
      SnapshotInterval: number('snapshot-interval'),
    }),
    EncryptionConfig: withChanges(spec.EncryptionConfig, { AutoLockManagers: on('autolock') }),
    CAConfig: { ...spec.CAConfig, ...certificateSettings(flags, withDefaults) },
  };
}

/** @returns the settings of certificates that the flags give; with `withDefaults` also the validity period if not given. */
export function certificateSettings(flags: Flags, withDefaults: boolean): CaConfig {
  const settings: CaConfig = {};
  if (withDefaults || flags.changed('cert-expiry')) settings.NodeCertExpiry = parseDuration(flags.text('cert-expiry'));
  if (flags.changed('external-ca')) settings.ExternalCAs = flags.list('external-ca').map(externalAuthority);
  return settings;
}

/** Parses `protocol=cfssl,url=https://…[,cacert=file]`. The certificate is not read. */
function externalAuthority(text: string): ExternalCa {
  const fields = Object.fromEntries(text.split(',').map((part) => part.split('=', 2)));
  if (!fields.protocol || !fields.url) {
    throw new CommandError(`invalid external CA ${JSON.stringify(text)}: "protocol" and "url" are required`);
  }
  return { Protocol: fields.protocol, URL: fields.url };
}

/** Changes the swarm's spec. The update fails if the spec has changed since it was read. */
export async function updateSwarm(
  context: Context,
  change: (spec: SwarmSpec) => SwarmSpec,
  query: Record<string, boolean> = {},
): Promise<void> {
  const { item: swarm, commit } = await beginUpdate(() => context.client.get('/swarm'));
  const body = change(swarm.Spec ?? {});
  await commit((version) => context.client.send('/swarm/update', { query: { version, ...query }, body }));
}
