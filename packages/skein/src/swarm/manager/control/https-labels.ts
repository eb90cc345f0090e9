/** Checks the labels skein.https of a service, by themselves and against the other services. */
import { RpcError, rpcInvalid } from '../../../base/index.ts';
import {
  addressOf,
  invalidLabel,
  mostRoutes,
  proxyName,
  proxyPorts,
  readRoutes,
  skeinLabels,
} from '../../../base/labels/index.ts';
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  EndpointSpec_ResolutionMode,
  type ServiceSpec,
  TaskSpec_HttpsPart,
} from '../../../base/swarmkit/gen/specs_pb.js';
import { PortConfig_Protocol } from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts, portName, readyMsOf } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { attachmentConfigs, findIngress, isProxyNetwork } from '../addresses/index.ts';
import { nameOf } from '../addresses/policy.ts';
import { isProxy } from '../goals/https/proxy.ts';
import { isBackend, readSite, routesOf } from '../goals/https/sites.ts';
import { isSameTemplate, isServing, isUnfinished } from '../model/tasks.ts';

const { https, httpsCertificate, httpsSnippet } = skeinLabels;

/** Gives the spec its part in HTTPS. @param stored the spec before an update. @throws RpcError InvalidArgument */
export function applyHttpsLabels(spec: ServiceSpec, stored: ServiceSpec | undefined): void {
  if (spec.task === undefined) return;
  const { name, labels = {} } = spec.annotations ?? {};
  const isProxySpec = stored?.task?.https === TaskSpec_HttpsPart.PROXY;
  if (name === proxyName && stored === undefined)
    throw rpcInvalid(`the name ${proxyName} is reserved for the HTTPS proxy: choose another one`);
  const problems = problemsOf(spec, isProxySpec);
  // Earlier releases stored any label, and its mistakes do not block an update.
  const known = new Set(stored && problemsOf(stored, isProxySpec));
  const problem = problems.find((each) => !known.has(each));
  if (problem !== undefined) throw rpcInvalid(problem);
  const own = https.key in labels && problems.length === 0 ? TaskSpec_HttpsPart.BACKEND : TaskSpec_HttpsPart.NONE;
  spec.task.https = isProxySpec ? TaskSpec_HttpsPart.PROXY : own;
}

function problemsOf({ annotations, mode, endpoint, task }: ServiceSpec, isProxySpec: boolean): string[] {
  const labels = annotations?.labels ?? {};
  const value = labels[https.key];
  const ofContainer = task?.runtime.case === 'container' ? task.runtime.value.labels[https.key] : undefined;
  // Any other value may be the user's own label, which earlier releases accept.
  if (value === undefined && readRoutes(ofContainer ?? '').routes.length > 0)
    return [invalidLabel(https.key, 'it has no effect on a container: use --label, or deploy.labels in a stack file')];
  if (value === undefined)
    return [httpsCertificate.key, httpsSnippet.key]
      .filter((key) => key in labels)
      .map((key) => invalidLabel(key, `it has no effect without ${https.key}: add that label, or remove this one`));
  const { routes, problems } = readRoutes(value);
  const wildcard = httpsCertificate.key in labels ? undefined : routes.find(({ name }) => name.startsWith('*'));
  if (wildcard)
    problems.push(
      `Skein orders no certificate for ${wildcard.name}: list the names, or bring one with ${httpsCertificate.key}`,
    );
  if (isProxySpec) problems.push('this service is the proxy itself: set the label on an application');
  if (mode.case?.endsWith('Job')) problems.push('a job takes no requests: set the label on a service');
  if (endpoint?.mode === EndpointSpec_ResolutionMode.DNSRR)
    problems.push('the proxy sends to a virtual IP, which endpoint mode dnsrr lacks: use mode vip');
  return problems.map((why) => invalidLabel(https.key, why));
}

/** A name and path belong to one service, and ports 80 and 443 to the proxy. @throws RpcError */
export function checkClaims(service: Service, all: readonly Service[]): void {
  const others = all.filter((other) => other.id !== service.id && !isProxy(other));
  if (isProxy(service)) return;
  const backends = [service, ...others].filter(isBackend);
  const [backend] = backends;
  if (backend === undefined) return;
  for (const publisher of isBackend(service) ? [service, ...others] : [service]) refuseProxyPorts(publisher, backend);
  if (!isBackend(service)) return;
  const wanted = new Set(routesOf(service.spec).map(addressOf));
  for (const other of others.filter(isBackend)) {
    const taken = routesOf(other.spec)
      .map(addressOf)
      .find((address) => wanted.has(address));
    if (taken !== undefined)
      throw new RpcError(
        'AlreadyExists',
        `service ${nameOf(service)} cannot have ${taken}, because service ${nameOf(other)} has it: choose another name or a path, or remove it there first`,
      );
  }
  if (backends.flatMap(({ spec }) => routesOf(spec)).length > mostRoutes)
    throw new RpcError('ResourceExhausted', `a swarm can have ${mostRoutes} items in ${https.key}: remove some`);
}

function refuseProxyPorts(publisher: Service, backend: Service): void {
  const port = allPorts(publisher.spec?.endpoint).find(
    ({ protocol, publishedPort }) => protocol === PortConfig_Protocol.TCP && proxyPorts.includes(publishedPort),
  );
  if (port === undefined) return;
  throw rpcInvalid(
    `service ${nameOf(publisher)} publishes port ${port.publishedPort}, which the proxy needs for the label ${https.key} of service ${nameOf(backend)}: remove the published port, or the label`,
  );
}

/** Call it before the store has `service`. @throws RpcError */
export function checkHttps(tx: ReadTransaction, service: Service, before: Service | undefined, now: number): void {
  const networks = attachmentConfigs(service.spec).flatMap(({ target }) => tx.get('network', target) ?? []);
  if (networks.some(isProxyNetwork))
    throw rpcInvalid(
      `a service cannot be attached to the network ${proxyName}: give it the label ${https.key} instead`,
    );
  checkClaims(service, tx.list('service'));
  if (!isBackend(service)) return;
  if (networks.some((network) => nameOf(network) === 'host'))
    throw rpcInvalid(
      invalidLabel(https.key, 'the proxy cannot reach a task in the network "host": use an overlay network'),
    );
  checkSite(tx, service, before, now);
  if (before && isBackend(before) && isSameTemplate(before.spec?.task, service.spec?.task))
    checkNewPorts(tx, service, before);
}

/** The label alone replaces no task, so nothing would roll it back. */
function checkNewPorts(tx: ReadTransaction, service: Service, before: Service): void {
  if (readyMsOf(service.spec?.annotations) === 0 || isUnfinished(before)) return;
  const serving = tx.tasksByService(service.id).filter(isServing);
  const open = new Set(serving.flatMap(({ status }) => status?.container?.listening?.ports ?? []));
  const isNew = (port: number): boolean => !routesOf(before.spec).some((route) => route.port === port);
  const closed = routesOf(service.spec).find(({ port }) => isNew(port) && !open.has(portName(port, 'tcp')));
  if (closed === undefined || open.size === 0) return;
  const remedy = `correct the port, or add ${skeinLabels.ready.key}=0 if it opens later`;
  throw rpcInvalid(
    invalidLabel(
      https.key,
      `${nameOf(service)} listens on ${[...open].join(', ')}, but not on ${closed.port}: ${remedy}`,
    ),
  );
}

function checkSite(tx: ReadTransaction, service: Service, before: Service | undefined, now: number): void {
  const { problem, certificate } = readSite(tx, service.spec, [before?.spec, before?.previousSpec]);
  if (problem !== undefined) throw rpcInvalid(problem);
  if (certificate === undefined || (certificate.from <= now && now < certificate.until)) return;
  // A certificate that has expired in use blocks no other change.
  if (certificate.pem === readSite(tx, before?.spec).certificate?.pem) return;
  const [from, until] = [certificate.from, certificate.until].map((ms) => new Date(ms).toISOString());
  throw rpcInvalid(
    invalidLabel(httpsCertificate.key, `the certificate is valid only from ${from} to ${until}: use a current one`),
  );
}

/** @throws RpcError if another service has the ports of the proxy, or if the swarm has no routing mesh. */
export function checkNewProxy(tx: ReadTransaction): void {
  const services = tx.list('service');
  for (const backend of services.filter(isBackend).slice(0, 1))
    for (const publisher of services) refuseProxyPorts(publisher, backend);
  if (!findIngress(tx))
    throw new RpcError(
      'FailedPrecondition',
      `${https.key} needs the ingress network: create it with "skein network create --driver overlay --ingress ingress"`,
    );
}

/** @throws RpcError FailedPrecondition */
export function refuseRemovalOfProxy(tx: ReadTransaction): never {
  const names = tx.list('service').filter(isBackend).map(nameOf).sort();
  throw new RpcError(
    'FailedPrecondition',
    `service ${proxyName} is the proxy of ${names.join(', ')}, and goes with the last label ${https.key}: remove those services or their labels`,
  );
}
