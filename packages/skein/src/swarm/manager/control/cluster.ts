import { clone, create, equals } from '@bufbuild/protobuf';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { RpcError, rpcInvalid } from '../../../base/index.ts';
import { type Cluster, ClusterSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ClusterSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { JoinTokensSchema, type RootCA, RootCASchema } from '../../../base/swarmkit/gen/types_pb.js';
import { generateJoinToken } from '../../identity/index.ts';
import { formatUnlockKey, parseUnlockKey } from '../../keys/index.ts';
import { NotLeader, type ReadTransaction } from '../../store/index.ts';
import { defaultSubnetSize, withFurtherPools } from '../addresses/index.ts';
import { nextRootCa, withoutAuthority } from '../members/ca/index.ts';
import { beginChange, currentPath, encryptNetworks, lastChange, runningChange } from '../members/data-path/index.ts';
import { unlockKeyOf, updateUnlockKey, withKnownKey } from '../members/unlock-key.ts';
import { startFrom } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import { clusterName } from './predefined.ts';
import type { Control } from './types.ts';

/** swarmkit ca: MinNodeCertExpiration. */
const minCertificateExpiryMs = 3_600_000;

type ClusterControl =
  | 'cluster'
  | 'updateCluster'
  | 'unlockKey'
  | 'answerForTasks'
  | 'confirmUnlockKey'
  | 'changeNetwork'
  | 'encryptNetworks'
  | 'dataPathChange';

export function clusterControl({ store, dataPath }: ControlOptions): Pick<Control, ClusterControl> {
  return {
    cluster: () => redacted(store.view(theCluster)),
    updateCluster: async (version, spec, rotation) => {
      const { rootCa } = store.view(theCluster);
      checkClusterSpec(spec);
      if (!rootCa) throw new RpcError('Internal', 'error loading cluster rootCA for update');
      const next = await nextRootCa(rootCa, spec, Date.now());
      // If the cluster has changed in the meantime, its version has, too.
      return store.update((tx) => {
        const cluster = clone(ClusterSchema, theCluster(tx));
        startFrom(cluster, version);
        cluster.spec = withoutAuthority(spec);
        cluster.rootCa = clone(RootCASchema, next);
        rotateTokens(cluster.rootCa, cluster.fips, rotation);
        updateUnlockKey(cluster, rotation.unlockKey);
        tx.update('cluster', cluster);
        return redacted(cluster);
      });
    },
    changeNetwork: ({ addressPools, ...path }) =>
      store.update((tx) => {
        const stored = theCluster(tx);
        const defaultAddressPool = withFurtherPools(stored, addressPools);
        const change = beginChange(tx, stored, path);
        const choice = path.wireguard !== undefined && { hasChosenVxlan: !path.wireguard };
        const next = { ...stored, defaultAddressPool, ...choice };
        if (change) tx.setRows('dataPathChange', [change]);
        if (!equals(ClusterSchema, stored, next)) tx.update('cluster', next);
        return change?.id ?? '';
      }),
    encryptNetworks: (refusal, signal) => encryptNetworks(store, refusal, signal),
    dataPathChange: () => {
      const change = store.view(lastChange);
      if (store.view(runningChange) === undefined) return { change, awaited: [] };
      if (dataPath === undefined) throw new NotLeader();
      return { change, awaited: dataPath.awaited() };
    },
    unlockKey: () => {
      const found = unlockKeyOf(store.view(theCluster));
      return found ? formatUnlockKey(found.key) : '';
    },
    answerForTasks: (answersForTasks) =>
      store.update((tx) => tx.update('cluster', { ...theCluster(tx), answersForTasks })),
    confirmUnlockKey: (shown) => {
      const cluster = withKnownKey(store.view(theCluster), parseUnlockKey(shown));
      if (cluster) store.update((tx) => tx.update('cluster', cluster));
    },
  };
}

export function theCluster(tx: ReadTransaction): Cluster {
  const cluster = tx.findByName('cluster', clusterName);
  if (!cluster) throw new RpcError('NotFound', `cluster ${clusterName} not found`);
  return cluster;
}

/** @returns the cluster as users see it: without keys, and with defaults filled in. */
function redacted({ id, meta, spec, rootCa, ...cluster }: Cluster): Cluster {
  const shown = clone(
    ClusterSchema,
    create(ClusterSchema, {
      id,
      meta,
      spec,
      rootCa,
      blacklistedCertificates: cluster.blacklistedCertificates,
      defaultAddressPool: cluster.defaultAddressPool,
      subnetSize: cluster.subnetSize || defaultSubnetSize,
      vxlanUdpPort: currentPath(cluster).port,
      fips: cluster.fips,
      wireguard: cluster.wireguard,
      hasChosenVxlan: cluster.hasChosenVxlan,
    }),
  );
  const hidden = new Uint8Array();
  if (shown.rootCa) shown.rootCa.caKey = hidden;
  if (shown.rootCa?.rootRotation) shown.rootCa.rootRotation.caKey = hidden;
  if (shown.spec?.caConfig) {
    shown.spec.caConfig.signingCaKey = hidden;
    shown.spec.caConfig.signingCaCert = hidden;
  }
  return shown;
}

function checkClusterSpec(spec: ClusterSpec): void {
  if (spec.annotations?.name !== clusterName) throw rpcInvalid('modification of cluster name is not allowed');
  const expiry = spec.caConfig?.nodeCertExpiry;
  if (expiry && durationMs(expiry) < minCertificateExpiryMs)
    throw rpcInvalid('minimum certificate expiry time is: 1h0m0s');
  const heartbeat = spec.dispatcher?.heartbeatPeriod;
  if (heartbeat && durationMs(heartbeat) < 0) throw rpcInvalid('heartbeat time period cannot be a negative duration');
  if ((spec.caConfig?.externalCas.length ?? 0) > 0)
    throw new RpcError('Unimplemented', 'external CAs are not supported: Skein signs certificates itself');
}

/** Replaces the secret part of a token. Its digest of the root certificate stays. */
function rotateTokens(rootCa: RootCA, fips: boolean, rotation: { workerToken: boolean; managerToken: boolean }): void {
  rootCa.joinTokens ??= create(JoinTokensSchema);
  if (rotation.workerToken) rootCa.joinTokens.worker = generateJoinToken(rootCa.caCert, fips);
  if (rotation.managerToken) rootCa.joinTokens.manager = generateJoinToken(rootCa.caCert, fips);
}
