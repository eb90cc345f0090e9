import { invalid, newObjectId } from '../../base/index.ts';
import { type ClusterSpec, NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import {
  type CertificateAuthority,
  createRootCa,
  defaultNodeCertificateSeconds,
  type IdentityContext,
  managerRole,
  minNodeCertificateSeconds,
  NodeIdentity,
  workerRole,
} from '../identity/index.ts';
import {
  checkedAuthority,
  exposureMetadata,
  joinMetadata,
  type WireguardOffer,
  wireguardMetadata,
} from '../manager/index.ts';
import type { NodeAddresses } from './addresses.ts';
import { addressTowards, listensEverywhere } from './addresses.ts';
import { noManagerAnswers } from './errors.ts';
import type { ManagerBeginning } from './membership.ts';
import { leavingDirectory } from './state.ts';
import type { Availability, InitRequest, JoinRequest } from './types.ts';

/** Time limit of init and join for the first session (moby daemon/cluster: swarmConnectTimeout). */
export const sessionTimeoutMs = 20_000;
/** Valid range of the VXLAN port (libnetwork). */
const dataPathPorts = { first: 1024, last: 49151 } as const;

/**
 * Requests a certificate. @param offerWireguard creates this node's key for WireGuard.
 * @throws SkeinError Unavailable with the managers' addresses if none answers in time.
 */
export async function enrol(
  context: IdentityContext,
  request: JoinRequest,
  { managers, addresses }: { managers: readonly string[]; addresses: NodeAddresses },
  offerWireguard: (port: number) => Promise<WireguardOffer>,
  signal: AbortSignal,
): Promise<NodeIdentity> {
  const timeout = AbortSignal.timeout(sessionTimeoutMs);
  try {
    return await NodeIdentity.join(context, {
      addresses: managers,
      token: request.joinToken,
      availability: availabilityOf(request.availability),
      metadata: async ({ wireguardPort }) => ({
        ...joinMetadata(),
        ...exposureMetadata(addresses.dataPath),
        ...(wireguardPort !== undefined && wireguardMetadata(await offerWireguard(wireguardPort))),
      }),
      signal: AbortSignal.any([signal, timeout]),
    });
  } catch (error) {
    if (timeout.aborted) throw noManagerAnswers(managers, sessionTimeoutMs, error);
    throw error;
  }
}

/** Creates the root CA of a new cluster and the certificate of its first manager. */
export async function newCluster(
  context: IdentityContext,
  request: InitRequest,
  tunnel: WireguardOffer | undefined,
): Promise<{ identity: NodeIdentity; beginning: ManagerBeginning }> {
  const { availability, defaultAddressPool, subnetSize, dataPathPort, spec } = request;
  const hasChosenVxlan = request.usesWireguard === false;
  const authority = await firstAuthority(spec);
  const clusterId = newObjectId();
  const subject = { nodeId: newObjectId(), organization: clusterId, role: managerRole } as const;
  const expiry = spec?.caConfig?.nodeCertExpiry;
  const seconds = expiry ? Number(expiry.seconds) : defaultNodeCertificateSeconds;
  const identity = await NodeIdentity.issue(context, authority, subject, seconds);
  const cluster = { clusterId, authority, defaultAddressPool, subnetSize, dataPathPort, tunnel, hasChosenVxlan, spec };
  return {
    identity,
    beginning: { kind: 'new', cluster: { ...cluster, availability: availabilityOf(availability) } },
  };
}

/**
 * An identity with the node's ID, but with a certificate that no manager accepts: enough to remove the tasks of a node whose
 * own TLS key is locked.
 */
export async function leavingIdentity(
  { sealer: _, ...context }: IdentityContext,
  stateDirectory: string,
): Promise<NodeIdentity | undefined> {
  const stored = await NodeIdentity.load(context);
  if (!stored) return undefined;
  const { nodeId, organization } = stored.credentials;
  const subject = { nodeId, organization, role: workerRole } as const;
  const authority = await createRootCa(Date.now());
  const directory = leavingDirectory(stateDirectory);
  return NodeIdentity.issue({ ...context, directory }, authority, subject, minNodeCertificateSeconds);
}

/**
 * A joining node advertises its address on the route to the manager, unless the user gives one (moby noderunner.go).
 */
export async function advertisedTo(
  [manager = '']: readonly string[],
  { advertiseAddress, listenAddress }: JoinRequest,
): Promise<string> {
  return advertiseAddress === '' && listensEverywhere(listenAddress) ? addressTowards(manager) : advertiseAddress;
}

/** @returns the CA that the request provides, or a new one. */
async function firstAuthority(spec: ClusterSpec | undefined): Promise<CertificateAuthority> {
  const { signingCaCert = [], signingCaKey = [] } = spec?.caConfig ?? {};
  const [certificate = '', key = ''] = [signingCaCert, signingCaKey].map((pem) => Buffer.from(pem).toString('latin1'));
  return certificate || key ? checkedAuthority(certificate, key, Date.now()) : createRootCa(Date.now());
}

function availabilityOf(availability: Availability): NodeSpec_Availability {
  return {
    active: NodeSpec_Availability.ACTIVE,
    pause: NodeSpec_Availability.PAUSE,
    drain: NodeSpec_Availability.DRAIN,
  }[availability];
}

export function checkDataPathPort(port: number): void {
  if (port === 0 || (port >= dataPathPorts.first && port <= dataPathPorts.last)) return;
  throw invalid(`Datapath port number is not in valid range (${dataPathPorts.first}-${dataPathPorts.last}) : ${port}`);
}
