/** /networks: list, inspect, create, remove, connect, disconnect and prune. */

import type * as api from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/index.ts';
import { labelWarnings } from '../../base/labels/index.ts';
import type { EndpointRequest, NodeDriverName } from '../../net/sandbox/types.ts';
import type { Filters } from '../../runtime/container/types.ts';
import { leaderTimeoutMs, NotLeader } from '../../swarm/manager/index.ts';
import { withOwnPolicy } from '../access/own-policy.ts';
import { rejectUnsupportedFields } from '../compatibility/reject.ts';
import { endpointSettings } from '../convert/container-body.ts';
import { endpointRequest } from '../convert/container-create.ts';
import { networkCreateToSpec } from '../convert/network.ts';
import {
  checkConfigReferences,
  checkSubnets,
  idleSettings,
  isNodeDriver,
  type NetworkCreateBody,
  networkCreateBody,
  nodeNetworkConfig,
  withIpv6,
} from '../convert/node-network.ts';
import { invalid, unclassified } from '../errors.ts';
import { booleanFilter, matches, matchesLabels, nameMatcher, parseFilters } from '../filters.ts';
import { askLeader } from '../leader.ts';
import { flagParameter, pathParameter } from '../parameters.ts';
import { failuresOf, isPrunable, pruneFilters, pruneOne, publishPrune, untilOf } from '../prune.ts';
import { empty, get, json, post, remove } from '../reply.ts';
import { decodeBody, goBool, goString, goStruct } from '../schema.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { api52 } from '../views/api-1.52.ts';
import { asksForEncryption, encryptionDetails } from '../views/encryption.ts';
import {
  type NetworkView,
  networkDetails,
  networkSummary,
  networkViews,
  predefinedId,
  swarmHostNetwork,
} from '../views/network.ts';
import { networkServices } from '../views/network-services.ts';
import { isOutside, networkStatus } from '../views/network-status.ts';

const networkFilters = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'];
/** Names that Docker reserves on Linux. */
const predefinedNames = ['bridge', 'host', 'none', 'default'];
/** Users create this network to choose the subnet by which containers on overlay networks reach the outside. */
const gatewayName = 'docker_gwbridge';
/** dockerd's error on a worker (libnetwork: ManagerRedirectError). */
const workerCreates =
  'Cannot create a multi-host network from a worker node. Please create the network from a manager node.';

type Created = api.PostAnswer<'/networks/create'>;

export function networkRoutes(engine: Engine): Route[] {
  const list = async (call: Call): Promise<Reply<api.Network[]>> => {
    const filters = parseFilters(call.query.get('filters'), networkFilters);
    const [hasId, isNamed] = await Promise.all([nameMatcher(filters, 'id'), nameMatcher(filters, 'name')]);
    return json(
      networkViews(engine)
        .filter((view) => hasId(view.Id) && isNamed(view.Name) && networkMatches(view, filters))
        .map(networkSummary),
    );
  };
  return [
    get('/networks', list),
    { ...get('/networks', list), path: '/networks/' },
    get('/networks/:id', (call) => inspect(engine, call)),
    post('/networks/create', (call) => createNetwork(engine, call)),
    // Another manager never means a network of this host, which may have the same name.
    remove('/networks/:id', (call) =>
      removeNetwork(engine, pathParameter(call, 'id'), call.isForwarded ? 'swarm' : ''),
    ),
    post('/networks/:id/connect', (call) => connect(engine, call)),
    post('/networks/:id/disconnect', (call) => disconnect(engine, call)),
    post('/networks/prune', async ({ query, signal }) =>
      json(await pruneNetworks(engine, parseFilters(query.get('filters'), pruneFilters), { signal })),
    ),
  ];
}

const connectBody = goStruct({ Container: goString, EndpointConfig: endpointSettings.optional(), Force: goBool });

/** Passes on a name that is unknown here: it may be a swarm network that only the managers know. */
function networkTarget(engine: Engine, term: string): string {
  try {
    return findNetwork(engine, term).Id;
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'NotFound') return term;
    throw error;
  }
}

/** Rejects what the network cannot give, if this host knows it. @throws SkeinError InvalidArgument in dockerd's words. */
export function checkEndpoint(
  engine: Engine,
  term: string,
  { aliases, ipv4Address, ipv6Address = '' }: EndpointRequest,
): void {
  const wanted = [ipv4Address, ipv6Address].filter((address) => address !== '');
  if (aliases.length + wanted.length === 0) return;
  const view = networkViews(engine).find(({ Id, Name }) => Id === term || Name === term);
  if (view?.predefined && aliases.length > 0)
    throw invalid('invalid endpoint settings:\nnetwork-scoped aliases are only supported for user-defined networks');
  const outside = view && wanted.find((address) => isOutside(view, address));
  if (outside) throw invalid(`invalid endpoint settings:\nno configured subnet contains IP address ${outside}`);
}

/** @returns the ID of a network for its beginning, and a name or anything unknown as it is. */
export function completeNetworkId(engine: Engine, term: string): string {
  // The runtime resolves IDs as `docker network ls` prints them.
  if (!/^[0-9a-f]{1,11}$/.test(term) || networkViews(engine).some(({ Name }) => Name === term)) return term;
  return networkTarget(engine, term);
}

/** @throws SkeinError PermissionDenied for a container that belongs to a task. */
function standaloneId({ runtime, standalone }: Engine, reference: string): string {
  const id = runtime.find(reference);
  if (standalone.has(id)) return id;
  throw new SkeinError(
    'PermissionDenied',
    `container ${id} belongs to a task: use docker service update --network-add and --network-rm`,
  );
}

async function connect(engine: Engine, call: Call): Promise<Reply> {
  const given = await call.json();
  rejectUnsupportedFields('network connect', given);
  const { Container, EndpointConfig } = decodeBody(connectBody, given, 'NetworkConnect');
  const id = standaloneId(engine, Container);
  const term = pathParameter(call, 'id');
  const network = networkTarget(engine, term);
  if (network === predefinedId(engine, 'host'))
    throw invalid('cannot connect container to host network - container must be created in host network mode');
  if (network === predefinedId(engine, 'none'))
    throw invalid('container cannot be connected to multiple networks with one of the networks in private (none) mode');
  if (engine.nodeNetworks.configs.list().some(({ id }) => id === network))
    throw new SkeinError('PermissionDenied', 'cannot create endpoint on configuration-only network');
  const request = endpointRequest(EndpointConfig ?? null);
  checkEndpoint(engine, network, request);
  await engine.standalone.connect(id, network, request);
  return empty(200);
}

async function disconnect(engine: Engine, call: Call): Promise<Reply> {
  const { Container } = decodeBody(connectBody, await call.json(), 'NetworkDisconnect');
  const id = standaloneId(engine, Container);
  const term = pathParameter(call, 'id');
  // A stopped container may be on a network that this host does not know.
  const isOn = engine.standalone
    .networking(id)
    ?.endpoints.some(({ networkName, networkId }) => [networkName, networkId].includes(term));
  await engine.standalone.disconnect(id, isOn ? networkTarget(engine, term) : nameOrId(findNetwork(engine, term)));
  return empty(200);
}

/** The runtime knows the predefined networks by their names. */
const nameOrId = ({ predefined, Name, Id }: NetworkView): string => (predefined ? Name : Id);

/** Removes unused networks: those of this host, and on a manager those of the swarm. */
export async function pruneNetworks(
  engine: Engine,
  filters: Filters,
  { signal, isKept }: { signal: AbortSignal; isKept?: (view: NetworkView) => boolean },
): Promise<api.Pruned> {
  const until = untilOf(filters);
  const deleted: string[] = [];
  const failures: string[] = [];
  await engine.standalone.released();
  for (const view of networkViews(engine)) {
    const isOurs = !view.predefined && !view.ConfigOnly && view.Id !== engine.networking.gatewayNetwork()?.id;
    if (!isOurs || view.inUse || view.Ingress || !isPrunable(filters, view.Labels, Date.parse(view.Created), until))
      continue;
    if (isKept?.(view) || (view.Scope === 'swarm' && !engine.swarm.status().controlAvailable)) continue;
    const failed = await pruneOne(engine.logger, view.Name, async () => {
      await removeNetwork(engine, view.Id).catch((error: unknown) => removeAtLeader(engine, signal, view.Id, error));
      deleted.push(view.Name);
    });
    failures.push(...failed);
  }
  publishPrune(engine.events, 'network', 0);
  return { NetworksDeleted: deleted.length > 0 ? deleted : null, ...failuresOf(failures) };
}

/** Removes a network of the swarm, if removing it here failed because another manager leads. */
async function removeAtLeader(engine: Engine, signal: AbortSignal, id: string, error: unknown): Promise<void> {
  const group = engine.swarm.managerGroup();
  if (!(error instanceof NotLeader) || group === undefined) throw error;
  const removal = { method: 'DELETE', headers: {}, signal };
  const original = { url: `/networks/${id}`, body: { bytes: async () => Buffer.alloc(0) } };
  const response = await askLeader(group, removal, original, AbortSignal.timeout(leaderTimeoutMs));
  response?.resume();
  const status = response?.statusCode ?? 503;
  if (status === 204) return;
  throw new SkeinError(status < 500 ? 'Conflict' : 'Unavailable', `the leader did not remove network ${id}`);
}

function networkMatches(view: NetworkView, filters: Filters): boolean {
  const dangling = booleanFilter(filters, 'dangling');
  return (
    matches(filters, 'driver', (value) => view.Driver === value) &&
    matches(filters, 'scope', (value) => view.Scope === value) &&
    matchesLabels(filters, view.Labels) &&
    matches(filters, 'type', (value) => typeMatches(view, value)) &&
    (dangling === undefined || dangling === !(view.inUse || view.predefined))
  );
}

function typeMatches(view: NetworkView, type: string): boolean {
  if (type === 'builtin') return view.predefined;
  if (type === 'custom') return !view.predefined;
  throw unclassified(`invalid filter: 'type'='${type}'`);
}

function inspect(engine: Engine, call: Call): Reply<api.Network> {
  const scope = call.query.get('scope') ?? '';
  const verbose = flagParameter(call, 'verbose');
  const term = pathParameter(call, 'id');
  const ofSwarm = scope === 'swarm' ? swarmHostNetwork(engine, term) : undefined;
  const view = ofSwarm ?? findNetwork(engine, term, scope);
  return json({
    ...networkDetails(view),
    Status: call.apiVersion >= api52 ? networkStatus(engine, view) : undefined,
    ...encryptionDetails(engine, view),
    ...(verbose && view.Scope === 'swarm' && networkServices(engine, view.Id)),
  });
}

/** Finds a network by ID, then name, then ID prefix, as dockerd's getNetwork does. */
export function findNetwork(engine: Engine, term: string, scope = ''): NetworkView {
  const views = networkViews(engine).filter((view) => scope === '' || view.Scope === scope);
  const byId = views.find((view) => view.Id === term);
  if (byId !== undefined) return byId;
  const byName = views.filter((view) => view.Name === term);
  if (byName.length > 1) throw invalid(`network ${term} is ambiguous (${byName.length} matches found on name)`);
  const byPrefix = byName.length === 1 ? byName : views.filter((view) => view.Id.startsWith(term));
  if (byPrefix.length > 1)
    throw invalid(`network ${term} is ambiguous (${byPrefix.length} matches found on ID prefix)`);
  const found = byPrefix[0];
  if (found === undefined) throw new SkeinError('NotFound', `network ${term} not found`);
  return found;
}

async function createNetwork(engine: Engine, call: Call): Promise<Reply<Created>> {
  const given = await call.json();
  rejectUnsupportedFields('network create', given);
  const body = withIpv6(decodeBody(networkCreateBody, given, 'NetworkCreateRequest'));
  const driver = body.Driver || (body.Scope === 'swarm' ? 'overlay' : 'bridge');
  if (predefinedNames.includes(body.Name)) {
    throw new SkeinError('PermissionDenied', `${body.Name} is a pre-defined network and cannot be created`);
  }
  // Another manager has compared the name with the networks of its own host, which count.
  const isManager = engine.swarm.status().controlAvailable;
  const isTaken = ({ Name, Scope }: NetworkView): boolean => Name === body.Name && (isManager || Scope === 'local');
  if (!call.isForwarded && networkViews(engine).some(isTaken)) {
    throw new SkeinError('Conflict', `network with name ${body.Name} already exists`);
  }
  if (body.Name.trim() === '') throw invalid('invalid name: name is empty');
  if (['host', 'null'].includes(driver) && !body.ConfigOnly)
    throw new SkeinError('PermissionDenied', `only one instance of "${driver}" network is allowed`);
  if (body.EnableIPv4 === false)
    throw invalid('IPv4 cannot be disabled, because names and published ports need it: omit --ipv4=false');
  checkSubnets(body);
  checkConfigReferences(body);
  if (body.ConfigOnly) {
    const { id } = engine.nodeNetworks.configs.create(body.Name, nodeNetworkConfig(body));
    return created(id, body);
  }
  if (driver !== 'overlay' && !isNodeDriver(driver)) throw new SkeinError('NotFound', `plugin "${driver}" not found`);
  if (isNodeDriver(driver) && body.Scope !== 'swarm') return createNodeNetwork(engine, body, driver);
  if (body.Scope === 'local') {
    throw new SkeinError('PermissionDenied', `cannot downgrade network scope for ${driver} networks`);
  }
  const configFrom = body.ConfigFrom?.Network ?? '';
  // Every node needs a config-only network of this name. The manager's own shows a mistake early.
  if (configFrom !== '' && !call.isForwarded && !hasConfig(engine, configFrom)) {
    throw new SkeinError('NotFound', `configuration network "${configFrom}" does not exist`);
  }
  // Every node needs a kernel that encrypts. The manager's own shows a missing module early.
  if (asksForEncryption(driver, body.Options) && !call.isForwarded)
    engine.networking.requireEncryption({ name: body.Name });
  const own = call.role?.Role === 'deploy' ? withOwnPolicy(call.role, `network ${body.Name}`, body.Labels) : undefined;
  return createSwarmNetwork(engine, { ...body, Driver: driver, IPAM: body.IPAM, Labels: own?.labels ?? body.Labels });
}

function created(Id: string, { Name, Labels }: NetworkCreateBody, ofSettings = ''): Reply<Created> {
  const ofLabels = labelWarnings('network', Name, Labels).map((warning) => `${warning}.`);
  return json({ Id, Warning: [ofSettings, ...ofLabels].join(' ').trim() }, 201);
}

const hasConfig = ({ nodeNetworks }: Engine, wanted: string): boolean =>
  nodeNetworks.configs.list().some(({ name }) => name === wanted);

async function createNodeNetwork(
  engine: Engine,
  body: NetworkCreateBody,
  driver: NodeDriverName,
): Promise<Reply<Created>> {
  if (body.Ingress) throw new SkeinError('PermissionDenied', 'Ingress network can only be global scope network');
  const request = {
    ...nodeNetworkConfig(body),
    name: body.Name,
    driver,
    internal: body.Internal,
    attachable: body.Attachable,
    configFrom: body.ConfigFrom?.Network || undefined,
  };
  const id =
    body.Name === gatewayName ? await engine.networking.createGateway(request) : engine.nodeNetworks.create(request).id;
  return created(id, body, idleSettings(body, driver));
}

function createSwarmNetwork(engine: Engine, body: NetworkCreateBody): Reply<Created> {
  const { localNodeState, controlAvailable } = engine.swarm.status();
  if (localNodeState === 'active' && !controlAvailable) throw new SkeinError('PermissionDenied', workerCreates);
  const network = managerOf(engine).createNetwork(networkCreateToSpec(body));
  return created(network.id, body);
}

/** @returns the manager's control. On other nodes dockerd refuses to create a network with status 403. */
function managerOf({ swarm }: Engine): ReturnType<Engine['swarm']['control']> {
  try {
    return swarm.control();
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'Unavailable') {
      throw new SkeinError('PermissionDenied', error.message, { cause: error });
    }
    throw error;
  }
}

async function removeNetwork(engine: Engine, term: string, scope = ''): Promise<Reply> {
  await engine.standalone.released();
  const view = findNetwork(engine, term, scope);
  if (view.predefined) {
    throw new SkeinError('PermissionDenied', `${view.Name} is a pre-defined network and cannot be removed`);
  }
  const { nodeNetworks, containerNetwork } = engine;
  if (nodeNetworks.configs.list().some(({ id }) => id === view.Id)) {
    if (nodeNetworks.list().some(({ configFrom }) => configFrom === view.Name))
      throw new SkeinError('PermissionDenied', `configuration network "${view.Name}" is in use`);
    nodeNetworks.configs.remove(view.Id);
    return empty(204);
  }
  const own = nodeNetworks.list().find(({ id, isOfSwarm }) => id === view.Id && !isOfSwarm);
  if (own !== undefined) {
    const text = `error while removing network: network ${own.name} id ${own.id} has active endpoints`;
    if (containerNetwork.nodeEndpoints(own.id).length > 0) throw new SkeinError('PermissionDenied', text);
    nodeNetworks.remove(own);
    return empty(204);
  }
  if (view.Id === engine.networking.gatewayNetwork()?.id) {
    await engine.networking.removeGateway();
    return empty(204);
  }
  engine.swarm.control().removeNetwork(view.Id);
  return empty(204);
}
