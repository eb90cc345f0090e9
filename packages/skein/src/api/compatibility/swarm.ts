/** Fields of the requests that create, join and change a swarm and its nodes. */
import { type Fields, harmless, rejected, supported, within } from './field.ts';

const noRaft = 'Skein has no ticks of Raft; leave out the option';
const noSnapshots = 'it only tunes how managers compact their log';
const noExternalCa = 'the manager signs certificates itself';

/** The swarm's specification. */
export const swarmUpdate: Fields = {
  Name: supported('', '`default` only, as in Docker'),
  Labels: supported(),
  'Orchestration.TaskHistoryRetentionLimit': supported('--task-history-limit'),
  'Raft.SnapshotInterval': harmless(noSnapshots, '--snapshot-interval'),
  'Raft.KeepOldSnapshots': harmless(noSnapshots, '--max-snapshots'),
  'Raft.LogEntriesForSlowFollowers': harmless(noSnapshots),
  // Docker's defaults, which clients send back with every update (swarmkit: DefaultRaftConfig).
  'Raft.ElectionTick': rejected(20, noRaft, '', 10),
  'Raft.HeartbeatTick': rejected(2, noRaft, '', 1),
  'Dispatcher.HeartbeatPeriod': supported('--dispatcher-heartbeat'),
  'CAConfig.NodeCertExpiry': supported('--cert-expiry'),
  'CAConfig.ExternalCAs[].Protocol': rejected('cfssl', noExternalCa, '--external-ca'),
  'CAConfig.ExternalCAs[].URL': rejected('https://ca.example', noExternalCa, '--external-ca'),
  'CAConfig.ExternalCAs[].Options': rejected({ a: 'b' }, noExternalCa),
  'CAConfig.ExternalCAs[].CACert': rejected('x', noExternalCa),
  'CAConfig.SigningCACert': supported('', 'needs `SigningCAKey`, because Skein signs certificates itself'),
  'CAConfig.SigningCAKey': supported(),
  'CAConfig.ForceRotate': supported(),
  'EncryptionConfig.AutoLockManagers': supported('--autolock'),
  'TaskDefaults.LogDriver.Name': supported(),
  'TaskDefaults.LogDriver.Options': supported(),
};

export const swarmInit: Fields = {
  ListenAddr: supported('--listen-addr'),
  AdvertiseAddr: supported('--advertise-addr'),
  DataPathAddr: supported('--data-path-addr'),
  DataPathPort: supported('--data-path-port'),
  DefaultAddrPool: supported('--default-addr-pool'),
  ForceNewCluster: supported('--force-new-cluster'),
  SubnetSize: supported('--default-addr-pool-mask-length'),
  ...within('Spec.', swarmUpdate),
  'Spec.CAConfig.ForceRotate': harmless('a new swarm has a new root anyway'),
};

export const swarmJoin: Fields = {
  ListenAddr: supported('--listen-addr'),
  AdvertiseAddr: supported('--advertise-addr'),
  DataPathAddr: supported('--data-path-addr'),
  RemoteAddrs: supported(),
  JoinToken: supported('--token'),
};

export const swarmUnlock: Fields = { UnlockKey: supported() };

export const nodeUpdate: Fields = {
  Name: supported(),
  Labels: supported('--label-add'),
  Role: supported('--role', 'a manager runs Skein and has etcd installed'),
  Availability: supported('--availability'),
};
