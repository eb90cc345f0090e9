import type { Interceptor } from '@connectrpc/connect';
import { RpcError } from '../../../base/index.ts';
import { NodeRole } from '../../../base/swarmkit/gen/types_pb.js';
import { type CertificateSubject, managerRole, workerRole } from '../../identity/index.ts';
import type { Store } from '../../store/types.ts';
import { type CallingNode, callerKey, hostOf, type Peer, peerKey } from './peer.ts';

const managers = [managerRole] as const;
const nodes = [workerRole, managerRole] as const;

/**
 * Roles that may call each method (swarmkit api/*.proto, tls_authorization). Nobody may call a service that is not
 * listed.
 */
const authorizedRoles: Readonly<Record<string, readonly string[] | 'anyone'>> = {
  'docker.swarmkit.v1.CA/GetRootCACertificate': 'anyone',
  'docker.swarmkit.v1.CA/GetUnlockKey': managers,
  'docker.swarmkit.v1.NodeCA': 'anyone',
  'docker.swarmkit.v1.Dispatcher': nodes,
  'docker.swarmkit.v1.LogBroker': nodes,
  'docker.swarmkit.v1.ResourceAllocator': nodes,
  'docker.swarmkit.v1.Logs': managers,
  'docker.swarmkit.v1.Health': managers,
  'skein.v1.Managers': managers,
};

/** Metadata of a call that a follower forwards to the leader (swarmkit ca/forward.go). */
const forwarded = {
  mark: 'forwarded_cert',
  commonName: 'forwarded_cert_cn',
  unit: 'forwarded_cert_ou',
  organization: 'forwarded_cert_org',
  address: 'remote_addr',
} as const;

/**
 * @returns the headers with which a manager passes on a call. A peer without a certificate has empty ones: without them,
 * the call would seem to be the manager's own.
 */
export function forwardedIdentity({ subject, address }: Peer): Record<string, string> {
  return {
    [forwarded.mark]: 'true',
    [forwarded.commonName]: subject?.nodeId ?? '',
    [forwarded.unit]: subject?.units.join(',') ?? '',
    [forwarded.organization]: subject?.organization ?? '',
    [forwarded.address]: address.includes(':') ? `[${address}]:0` : `${address}:0`,
  };
}

/** @returns whether another manager has passed on a call with these headers. */
export function isForwarded(headers: Readonly<Record<string, unknown>>): boolean {
  return headers[forwarded.mark] !== undefined;
}

/**
 * @returns the interceptor that checks each call's certificate and refuses it with swarmkit's messages (ca/auth.go).
 */
export function authorization(store: Pick<Store, 'view'>, clusterId: string): Interceptor {
  return (next) => (request) => {
    const service = request.service.typeName;
    const roles = authorizedRoles[`${service}/${request.method.name}`] ?? authorizedRoles[service] ?? [];
    const peer = request.contextValues.get(peerKey);
    const identify = (): CallingNode => {
      const { subject, address } = peer;
      const expected = roles === 'anyone' ? nodes : roles;
      const check = { store, clusterId };
      if (request.header.get(forwarded.mark) === 'true')
        return authorizeForwarded(check, subject, request.header, expected);
      try {
        return { nodeId: authorizeSubject(check, subject, expected), address, isForwarded: false };
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        throw denied(`Permission denied: unauthorized peer role: ${error.message}`);
      }
    };
    if (roles !== 'anyone') request.contextValues.set(callerKey, identify());
    else if (peer.subject !== undefined) request.contextValues.set(callerKey, unlessDenied(identify));
    return next(request);
  };
}

/** @returns whether a certificate from the cluster's root belongs to a node that was not removed. */
export function isMember(store: Pick<Store, 'view'>, clusterId: string, subject: CertificateSubject): boolean {
  return unlessDenied(() => authorizeSubject({ store, clusterId }, subject, nodes)) !== undefined;
}

interface Check {
  readonly store: Pick<Store, 'view'>;
  readonly clusterId: string;
}

function authorizeSubject(check: Check, subject: CertificateSubject | undefined, roles: readonly string[]): string {
  if (subject === undefined) throw denied('no client certificates in request');
  if (!subject.units.some((unit) => roles.includes(unit))) {
    throw denied(`Permission denied: remote certificate not part of OUs: [${roles.join(' ')}]`);
  }
  if (isBlacklisted(check, subject.nodeId)) {
    throw denied(`Permission denied: node ${subject.nodeId} was removed from swarm`);
  }
  if (subject.organization !== check.clusterId) {
    throw denied(`Permission denied: remote certificate not part of organization: ${check.clusterId}`);
  }
  checkRole(check, subject.nodeId, roles);
  return subject.nodeId;
}

/** A demoted manager has a manager's certificate until it expires, so the store has the last word. */
function checkRole({ store }: Check, nodeId: string, roles: readonly string[]): void {
  if (!roles.includes(workerRole) && !isManager(store, nodeId))
    throw denied(`Permission denied: node ${nodeId} is not a manager`);
}

/** @returns whether a node is a manager now. */
export function isManager(store: Pick<Store, 'view'>, nodeId: string): boolean {
  return store.view((transaction) => transaction.get('node', nodeId))?.role === NodeRole.MANAGER;
}

/** Only a manager may forward the calls of other nodes. */
function authorizeForwarded(
  check: Check,
  forwarder: CertificateSubject | undefined,
  header: Headers,
  roles: readonly string[],
): CallingNode {
  try {
    authorizeSubject(check, forwarder, managers);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    throw denied(`Permission denied: unauthorized forwarder role: ${error.message}`);
  }
  const nodeId = header.get(forwarded.commonName) ?? '';
  const organization = header.get(forwarded.organization) ?? '';
  const units = (header.get(forwarded.unit) ?? '').split(',').map((unit) => unit.trim());
  if (nodeId === '' || organization === '' || units.every((unit) => unit === '')) {
    throw denied('Permission denied: missing information in forwarded request');
  }
  if (!units.some((unit) => roles.includes(unit))) {
    throw denied(`Permission denied: unauthorized forwarded role, expecting: [${roles.join(' ')}]`);
  }
  if (organization !== check.clusterId) {
    throw denied(`Permission denied: organization mismatch, expecting: ${check.clusterId}`);
  }
  if (isBlacklisted(check, nodeId)) throw denied(`Permission denied: node ${nodeId} was removed from swarm`);
  checkRole(check, nodeId, roles);
  return { nodeId, address: hostOf(header.get(forwarded.address) ?? ''), isForwarded: true };
}

function isBlacklisted({ store, clusterId }: Check, nodeId: string): boolean {
  const cluster = store.view((transaction) => transaction.get('cluster', clusterId));
  return cluster !== undefined && Object.hasOwn(cluster.blacklistedCertificates, nodeId);
}

function unlessDenied<T>(identify: () => T): T | undefined {
  try {
    return identify();
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

function denied(description: string): RpcError {
  return new RpcError('PermissionDenied', description);
}
