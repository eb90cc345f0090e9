/** Docker's Swarm, ClusterInfo and Spec ↔ swarmkit's Cluster and ClusterSpec (moby daemon/cluster/convert/swarm.go). */
import 'reflect-metadata';
import { clone, create } from '@bufbuild/protobuf';
import { X509Certificate } from '@peculiar/x509';
import type * as api from '../../base/engine-api/index.ts';
import { type Cluster, ClusterSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { type ClusterSpec, ClusterSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import {
  type Annotations,
  AnnotationsSchema,
  type CAConfig,
  CAConfigSchema,
  ExternalCA_CAProtocol as CAProtocol,
  DispatcherConfigSchema,
  EncryptionConfigSchema,
  ExternalCASchema,
  OrchestrationConfigSchema,
  type RaftConfig,
  RaftConfigSchema,
  type RootCA,
  TaskDefaultsSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { defaultAddressPools } from '../../swarm/manager/index.ts';
import { isObject, member } from '../json.ts';
import { always, field, optional, struct, table, writeOnly } from './codec.ts';
import { annotations, driver, meta } from './common.ts';
import { bytesAsText, duration, enumeration, flag, int64, list, map, text, uint32, uint64 } from './values.ts';

/** VXLAN's port unless the cluster has another (IANA). */
const defaultDataPathPort = 4789;
/** Prefix length of a network's subnet unless the cluster has another. */
const defaultSubnetSize = 24;

const externalCa = table(ExternalCASchema, [
  always('Protocol', 'protocol', enumeration(CAProtocol, 'protocol')),
  always('URL', 'url', text),
  field('Options', 'options', map),
  always('CACert', 'caCert', bytesAsText),
]);

const clusterSpec = table(ClusterSpecSchema, [
  annotations,
  struct(
    'Orchestration',
    'orchestration',
    table(OrchestrationConfigSchema, [always('TaskHistoryRetentionLimit', 'taskHistoryRetentionLimit', int64)]),
  ),
  struct(
    'Raft',
    'raft',
    table(RaftConfigSchema, [
      field('SnapshotInterval', 'snapshotInterval', uint64),
      always('KeepOldSnapshots', 'keepOldSnapshots', uint64),
      field('LogEntriesForSlowFollowers', 'logEntriesForSlowFollowers', uint64),
      always('ElectionTick', 'electionTick', uint32),
      always('HeartbeatTick', 'heartbeatTick', uint32),
    ]),
  ),
  struct(
    'Dispatcher',
    'dispatcher',
    table(DispatcherConfigSchema, [optional('HeartbeatPeriod', 'heartbeatPeriod', duration)]),
  ),
  struct(
    'CAConfig',
    'caConfig',
    table(CAConfigSchema, [
      optional('NodeCertExpiry', 'nodeCertExpiry', duration),
      field('ExternalCAs', 'externalCas', list(externalCa)),
      // The key is secret, and a certificate sent back without its key would undo itself.
      writeOnly(field('SigningCACert', 'signingCaCert', bytesAsText)),
      writeOnly(field('SigningCAKey', 'signingCaKey', bytesAsText)),
      field('ForceRotate', 'forceRotate', uint64),
    ]),
  ),
  struct('TaskDefaults', 'taskDefaults', table(TaskDefaultsSchema, [optional('LogDriver', 'logDriver', driver)])),
  struct(
    'EncryptionConfig',
    'encryptionConfig',
    table(EncryptionConfigSchema, [always('AutoLockManagers', 'autoLockManagers', flag)]),
  ),
]);

/**
 * Merges the JSON spec into `initial`; a member that is missing or zero keeps its initial value
 * (convert.MergeSwarmSpecToGRPC).
 * @throws SkeinError InvalidArgument.
 */
export function mergeClusterSpec(json: unknown, path: string, initial = create(ClusterSpecSchema)): ClusterSpec {
  const given = clusterSpec.decode(json, path);
  const merged = clone(ClusterSpecSchema, initial);
  merged.annotations = mergeAnnotations(merged.annotations, given.annotations, json);
  if (isGiven(json, 'Orchestration', 'TaskHistoryRetentionLimit')) merged.orchestration = given.orchestration;
  if (given.raft !== undefined) merged.raft = mergeRaft(merged.raft, given.raft, json);
  const heartbeat = given.dispatcher?.heartbeatPeriod;
  if (heartbeat !== undefined && !duration.isZero(heartbeat)) merged.dispatcher = given.dispatcher;
  if (given.caConfig !== undefined) merged.caConfig = mergeCa(merged.caConfig, given.caConfig, json);
  if (given.taskDefaults !== undefined) merged.taskDefaults = given.taskDefaults;
  if (given.encryptionConfig !== undefined) merged.encryptionConfig = given.encryptionConfig;
  return merged;
}

function mergeAnnotations(
  current: Annotations | undefined,
  given: Annotations | undefined,
  json: unknown,
): Annotations {
  const merged = current ?? create(AnnotationsSchema);
  if (given !== undefined && given.name !== '') merged.name = given.name;
  if (given !== undefined && isObject(json) && member(json, 'Labels') !== undefined) merged.labels = given.labels;
  return merged;
}

function mergeRaft(current: RaftConfig | undefined, given: RaftConfig, json: unknown): RaftConfig {
  const merged = current ?? create(RaftConfigSchema);
  merged.snapshotInterval = given.snapshotInterval || merged.snapshotInterval;
  if (isGiven(json, 'Raft', 'KeepOldSnapshots')) merged.keepOldSnapshots = given.keepOldSnapshots;
  merged.logEntriesForSlowFollowers = given.logEntriesForSlowFollowers || merged.logEntriesForSlowFollowers;
  merged.heartbeatTick = given.heartbeatTick || merged.heartbeatTick;
  merged.electionTick = given.electionTick || merged.electionTick;
  return merged;
}

function mergeCa(current: CAConfig | undefined, given: CAConfig, json: unknown): CAConfig {
  const merged = current ?? create(CAConfigSchema);
  const expiry = given.nodeCertExpiry;
  if (expiry !== undefined && !duration.isZero(expiry)) merged.nodeCertExpiry = expiry;
  if (given.signingCaCert.length > 0) merged.signingCaCert = given.signingCaCert;
  if (given.signingCaKey.length > 0) merged.signingCaKey = given.signingCaKey;
  if (isGiven(json, 'CAConfig', 'ExternalCAs')) merged.externalCas = given.externalCas;
  merged.forceRotate = given.forceRotate;
  return merged;
}

function isGiven(json: unknown, group: string, name: string): boolean {
  const inner = isObject(json) ? member(json, group) : undefined;
  return isObject(inner) && member(inner, name) !== undefined;
}

const clusterTable = table(ClusterSchema, [always('ID', 'id', text), meta, struct('Spec', 'spec', clusterSpec)]);

/** @returns Docker's ClusterInfo, as `docker info` shows it. */
export function clusterInfo(cluster: Cluster) {
  return {
    ...clusterTable.encode(cluster),
    TLSInfo: tlsInfo(cluster.rootCa),
    RootRotationInProgress: cluster.rootCa?.rootRotation !== undefined,
    DefaultAddrPool: cluster.defaultAddressPool.length > 0 ? cluster.defaultAddressPool : [...defaultAddressPools],
    SubnetSize: cluster.subnetSize || defaultSubnetSize,
    DataPathPort: cluster.vxlanUdpPort || defaultDataPathPort,
    ...(cluster.hasChosenVxlan && { DataPath: 'vxlan' }),
    ...(cluster.wireguard && { DataPath: 'wireguard' }),
  };
}

/** @returns Docker's Swarm: the ClusterInfo with the join tokens. */
export function swarm(cluster: Cluster) {
  const tokens = cluster.rootCa?.joinTokens;
  return {
    ...clusterInfo(cluster),
    JoinTokens: { Worker: tokens?.worker ?? '', Manager: tokens?.manager ?? '' },
  };
}

/**
 * The root certificate, and the subject and public key of the CA that signs as base64 DER. During a root rotation, that is
 * the new root, and `docker swarm ca --rotate` counts the nodes with its certificates.
 */
function tlsInfo(rootCa: RootCA | undefined): api.TlsInfo {
  const [trustRoot, issuer] = [rootCa?.caCert ?? [], rootCa?.rootRotation?.caCert ?? rootCa?.caCert ?? []].map(
    (certificate) => Buffer.from(certificate).toString('utf8'),
  );
  if (!trustRoot || !issuer) return {};
  const certificate = new X509Certificate(issuer);
  return {
    TrustRoot: trustRoot,
    CertIssuerSubject: Buffer.from(certificate.subjectName.toArrayBuffer()).toString('base64'),
    CertIssuerPublicKey: Buffer.from(certificate.publicKey.rawData).toString('base64'),
  };
}
