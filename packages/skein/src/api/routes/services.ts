/** /services, except for their logs. */

import { clone } from '@bufbuild/protobuf';
import type * as api from '../../base/engine-api/index.ts';
import { generateName, SkeinError } from '../../base/index.ts';
import { serviceWarningLines } from '../../base/labels/index.ts';
import type { Service } from '../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import type { Filters } from '../../runtime/container/types.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import { PlaintextNetworks, sharedNameWarnings } from '../../swarm/manager/index.ts';
import { rememberLogins } from '../../tasks/image-sharing/index.ts';
import { checkAddresses } from '../access/addresses.ts';
import { applyLimits } from '../access/limits.ts';
import { assignLogin } from '../access/service-login.ts';
import { rejectUnsupportedFields } from '../compatibility/reject.ts';
import { settingProblems } from '../container-settings.ts';
import { startIntervalSince } from '../convert/container-create.ts';
import { service, serviceSpec, specHistoryOf } from '../convert/service.ts';
import { duration } from '../convert/values.ts';
import { dockerClientVersion } from '../docker-client.ts';
import { invalid } from '../errors.ts';
import { matches, matchesLabels, parseFilters } from '../filters.ts';
import { completeImage } from '../image-digest.ts';
import { flagParameter, pathParameter, versionParameter } from '../parameters.ts';
import { empty, get, json, post, remove } from '../reply.ts';
import { rescueWarnings } from '../rescue-warnings.ts';
import { checkSite } from '../site-check.ts';
import { deploymentOf } from '../stack-deployments.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { forDockersWait } from '../views/dockers-wait.ts';
import { networkViews } from '../views/network.ts';
import { withDefaults } from '../views/service-defaults.ts';
import { asCounted, serviceStatus } from '../views/service-status.ts';

const serviceFilters = ['id', 'name', 'label', 'mode', 'runtime'];

/** swarmkit's names for the modes → Docker's. */
const modeWords = {
  replicated: 'replicated',
  global: 'global',
  replicatedJob: 'replicated-job',
  globalJob: 'global-job',
} as const;

export function serviceRoutes(engine: Engine): Route[] {
  return [
    get('/services', (call) => listServices(engine, call)),
    post('/services/create', async (call) => {
      const body = await call.json();
      const control = engine.swarm.control();
      rejectUnsupportedFields('service create', body);
      const spec = serviceSpec.decode(body, 'ServiceSpec');
      prepare(engine, control, spec, call);
      ensureName(control, spec);
      const ofLimits = control.store.view((tx) => applyLimits(tx, call.role, spec, undefined));
      const ofLogin = assignLogin(call, spec);
      const deploymentId = deploymentOf(call, spec);
      const ofVolumes = await control.volumes.warnings(spec, undefined, call.signal, { deploymentId });
      const ofNames = control.store.view((tx) => sharedNameWarnings(tx, spec, undefined));
      const ofSite = await checkSite(engine, spec, undefined, call.signal);
      const ofImage = await engine.imagePins.pin(spec);
      const ofLabels = serviceWarningLines(serviceSpec.encode(spec));
      const warnings = [...ofLabels, ...ofLimits, ...ofLogin, ...ofVolumes, ...ofNames, ...ofSite, ...ofImage];
      const created = await stored(control, call, spec, () => control.createService(spec, deploymentId));
      return json({ ID: created.id, ...written(call, created, warnings) }, 201);
    }),
    get('/services/:id', (call) => {
      const control = engine.swarm.control();
      const found = control.findService(pathParameter(call, 'id'));
      const shown = control.store.view((tx) => {
        if (flagParameter(call, 'insertDefaults')) return withDefaults(tx, found);
        return dockerClientVersion(call) === undefined ? found : forDockersWait(tx, found);
      });
      return json(service.encode(shown));
    }),
    post('/services/:id/update', (call) => updateService(engine, call)),
    remove('/services/:id', (call) => {
      const control = engine.swarm.control();
      const { id } = control.findService(pathParameter(call, 'id'));
      deployed(control, call, () => control.removeService(id));
      return empty(200);
    }),
  ];
}

/** Tells the timeline who makes a change. */
const deployed = <Result>({ recorder }: Control, call: Call, change: () => Result): Result =>
  recorder ? recorder.by(call.who(), change) : change();

/** Stores a service. If it needs the mesh or the proxy's network encrypted, that comes first, so that no task sends plaintext. */
async function stored(control: Control, call: Call, spec: ServiceSpec, change: () => Service): Promise<Service> {
  const attempt = (): Service => {
    control.store.view((tx) => checkAddresses(tx, call.role, spec));
    return deployed(control, call, change);
  };
  try {
    return attempt();
  } catch (error) {
    if (!(error instanceof PlaintextNetworks)) throw error;
    await control.encryptNetworks(error, call.signal);
    return attempt();
  }
}

function listServices({ swarm }: Engine, call: Call) {
  const filters = parseFilters(call.query.get('filters'), serviceFilters);
  const withStatus = flagParameter(call, 'status');
  const withHistory = flagParameter(call, 'history');
  const list = swarm.control().store.view((transaction) =>
    transaction
      .list('service')
      .filter((each) => serviceMatches(each, filters))
      .map((each) => {
        const shown = { ...service.encode(each), ...(withHistory && { SpecHistory: specHistoryOf(each) }) };
        if (!withStatus) return shown;
        const tasks = transaction
          .tasksByService(each.id)
          .map((task) => asCounted(task, transaction.get('node', task.nodeId)));
        return { ...shown, ServiceStatus: serviceStatus(each, tasks) };
      }),
  );
  return json(list);
}

function serviceMatches({ id, spec }: Service, filters: Filters): boolean {
  const mode = spec?.mode.case;
  const runtime = spec?.task?.runtime.case === 'generic' ? spec.task.runtime.value.kind : 'container';
  return (
    matches(filters, 'id', (value) => id.startsWith(value)) &&
    matches(filters, 'name', (value) => (spec?.annotations?.name ?? '').startsWith(value)) &&
    matches(filters, 'mode', (value) => mode !== undefined && modeWords[mode] === value) &&
    matches(filters, 'runtime', (value) => runtime === value) &&
    matchesLabels(filters, spec?.annotations?.labels ?? {})
  );
}

async function updateService(engine: Engine, call: Call): Promise<Reply<api.PostAnswer<'/services/:id/update'>>> {
  const body = await call.json();
  const version = versionParameter(call);
  const control = engine.swarm.control();
  const current = control.findService(pathParameter(call, 'id'));
  const rollback = call.query.get('rollback') || 'none';
  if (rollback !== 'none' && rollback !== 'previous') {
    throw invalid(`unrecognized rollback option ${rollback}: use none or previous`);
  }
  rejectUnsupportedFields('service create', body);
  const spec = serviceSpec.decode(body, 'ServiceSpec');
  prepare(engine, control, spec, call);
  const [problem] = rollback === 'none' ? settingProblems(spec, current.spec) : [];
  if (problem !== undefined) throw invalid(problem);
  const earlier = call.headers['x-registry-auth'] ? undefined : specWithLogin(call, current);
  // The previous spec may be older than the limits.
  const next = rollback === 'previous' ? clone(ServiceSpecSchema, current.previousSpec ?? spec) : spec;
  const ofLimits = control.store.view((tx) => applyLimits(tx, call.role, next, current.spec));
  const deploymentId = deploymentOf(call, spec);
  const ofSpec =
    rollback === 'previous'
      ? await control.volumes.warnings(next, current.spec, call.signal, { isRollback: true })
      : [
          ...serviceWarningLines(serviceSpec.encode(spec)),
          ...assignLogin(call, spec, earlier),
          ...(await completeImage(engine, call, spec, current)),
          ...(await control.volumes.warnings(spec, current.spec, call.signal, { deploymentId })),
          ...control.store.view((tx) => sharedNameWarnings(tx, spec, current.spec)),
          ...(await checkSite(engine, spec, current.spec, call.signal)),
          ...(await engine.imagePins.pin(spec, current)),
        ];
  rememberLogins(spec, current.spec);
  const ofData = await rescueWarnings(engine, current, next, call.signal);
  const labels = next.annotations?.labels;
  const write = () => control.updateService(current.id, version, spec, { rollback, labels, deploymentId });
  return json(written(call, await stored(control, call, next, write), [...ofLimits, ...ofSpec, ...ofData]));
}

/** With the stored service, a client can tell its own change from one that follows before its first poll. */
const written = (call: Call, result: Service, warnings: string[]) => ({
  Warnings: warnings.length > 0 ? warnings : null,
  ...(flagParameter(call, 'stored') && { Service: service.encode(result) }),
});

/** @returns the spec that `registryAuthFrom` names. */
function specWithLogin(call: Call, current: Service): ServiceSpec | undefined {
  const source = call.query.get('registryAuthFrom') ?? '';
  if (source !== '' && source !== 'spec' && source !== 'previous-spec') {
    throw invalid(`unsupported registryAuthFrom value ${source}`);
  }
  const spec = source === 'previous-spec' ? current.previousSpec : current.spec;
  if (source === 'previous-spec' && spec === undefined) throw invalid('service does not have a previous spec');
  return spec;
}

/** Generates a name for a service that has none, as dockerd does. */
function ensureName({ store }: Control, { annotations }: ServiceSpec): void {
  if (annotations === undefined || annotations.name !== '') return;
  const services = store.view((transaction) => transaction.list('service'));
  annotations.name = generateName((name) => services.some(({ spec }) => spec?.annotations?.name === name));
}

/** Completes a spec: replaces network names by IDs, and drops fields newer than the client's API version. */
function prepare(engine: Engine, control: Control, spec: ServiceSpec, call: Call): void {
  for (const network of spec.task?.networks ?? []) network.target = resolveNetwork(engine, control, network.target);
  const runtime = spec.task?.runtime;
  if (runtime?.case !== 'container') return;
  const { healthcheck } = runtime.value;
  if (healthcheck !== undefined && call.apiVersion < startIntervalSince)
    healthcheck.startInterval = duration.decode(0, 'StartInterval');
}

/** @throws SkeinError in dockerd's words. In dockerd an unknown network is a plain error, hence status 500. */
function resolveNetwork(engine: Engine, control: Control, target: string): string {
  try {
    return control.findNetwork(target).id;
  } catch (error) {
    if (!(error instanceof SkeinError) || error.code !== 'NotFound') throw error;
    if (networkViews(engine).some(({ Id, Name, Scope }) => Scope === 'local' && [Id, Name].includes(target))) {
      throw new SkeinError(
        'PermissionDenied',
        `The network ${target} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
      );
    }
    throw new SkeinError('Unknown', `network ${target} not found`, { cause: error });
  }
}
