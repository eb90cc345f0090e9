/** The routes of each role. A route that is not listed here is refused before its handler runs. */

import type * as api from '../../base/engine-api/index.ts';
import type { ConfigSpec, SecretSpec, ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import type { Control } from '../../swarm/manager/control/types.ts';
import { labelsOf, nameOf, routesOf } from '../../swarm/manager/index.ts';
import { networkCreateBody, withIpv6 } from '../convert/node-network.ts';
import { configSpec, secretSpec } from '../convert/secret.ts';
import { serviceSpec } from '../convert/service.ts';
import { parseFilters } from '../filters.ts';
import { pathParameter } from '../parameters.ts';
import { checkBody, pathsBody } from '../routes/cluster-volumes.ts';
import { renewalBody } from '../routes/https.ts';
import { labelsBody } from '../routes/network-growth.ts';
import { findNetwork } from '../routes/networks.ts';
import { stackBody } from '../routes/stacks.ts';
import { decodeBody, decodeOwnBody } from '../schema.ts';
import type { Call, Engine, Route } from '../types.ts';
import { checkNetwork, checkService, checkSettings } from './deployable.ts';
import { type Fields, pick } from './fields.ts';
import { checkRemoval } from './own-policy.ts';
import { type DeployRole, type Role, refusal } from './roles.ts';
import { isOwn, isUsable, requireOwn, requireOwnName, requireUsable } from './stack-owner.ts';
import { visible } from './visible.ts';

export interface Rule {
  /** Runs just before the handler. @throws SkeinError PermissionDenied */
  readonly check?: (call: Call) => void | Promise<void>;
  /** Reduces the answer's JSON. */
  readonly view?: (answer: unknown) => unknown;
}

/** By `METHOD path`. */
type Rules = Readonly<Record<string, Rule>>;

/** The answer holds nothing to hide. */
const open: Rule = {};
const showing = (fields: Fields): Rule => ({ view: (answer) => pick(answer, fields) });
const listAndItems = (path: string, rule: Rule): Rules => ({ [`GET ${path}`]: rule, [`GET ${path}/:id`]: rule });

/** A detail may quote an error or a program's output. */
const withoutDetails = ({ Entries, Warnings }: api.Timeline): api.Timeline => ({
  Entries: Entries.map((entry) => ({ ...entry, Detail: '' })),
  Warnings,
});

const common: Rules = {
  'GET /_ping': open,
  'HEAD /_ping': open,
  'GET /version': open,
  'GET /skein/features': open,
  'GET /info': showing(visible.info),
  ...listAndItems('/nodes', showing(visible.node)),
};

const reading: Rules = {
  ...common,
  ...listAndItems('/services', showing(visible.service)),
  ...listAndItems('/tasks', showing(visible.task)),
  ...listAndItems('/networks', showing(visible.network)),
  ...listAndItems('/secrets', showing(visible.file)),
  ...listAndItems('/configs', showing(visible.file)),
  'GET /networks/': showing(visible.network),
  'GET /containers/json': showing(visible.containerSummary),
  'GET /containers/:id/json': showing(visible.container),
  'GET /containers/:id/stats': open,
  'GET /images/json': showing(visible.image),
  'GET /volumes': showing(visible.volumes),
  'GET /volumes/:name': showing(visible.volume),
  // The handler reduces the events before they are filtered, or a filter could guess a command.
  'GET /events': open,
  'GET /skein/timeline': { view: (answer) => withoutDetails(answer as api.Timeline) },
};

const logs: Rules = { 'GET /containers/:id/logs': open, 'GET /services/:id/logs': open, 'GET /tasks/:id/logs': open };

const idOf = (call: Call): string => pathParameter(call, 'id');
/** @param isShown gets the items of the route's answer. */
const only = <Item>(isShown: (item: Item) => boolean): Rule => ({
  view: (answer) => (answer as Item[]).filter(isShown),
});

function serviceRules(control: () => Control, role: DeployRole): Rules {
  const own = (call: Call) => {
    const service = control().findService(idOf(call));
    requireOwn(role, 'service', service.spec?.annotations);
    return service;
  };
  const ofOwn: Rule = { check: (call) => void own(call) };
  const ofOwnTask: Rule = {
    check: (call) => requireOwn(role, 'service', control().findTask(idOf(call)).serviceAnnotations),
  };
  const checkWritten = async (call: Call, stored?: ServiceSpec) =>
    checkService(control(), role, serviceSpec.decode(await call.json(), 'ServiceSpec'), stored);
  const checkPlanned = (specs: readonly object[]): void => {
    for (const spec of specs)
      control().store.view((tx) => checkSettings(tx, role, serviceSpec.decode(spec, 'ServiceSpec')));
  };
  return {
    'GET /services': only<api.Service>(({ Spec }) => isOwn(role, Spec?.Labels)),
    'GET /services/:id': ofOwn,
    'GET /services/:id/logs': ofOwn,
    'DELETE /services/:id': {
      check: (call) => {
        const service = own(call);
        checkRemoval(role, `service ${nameOf(service)}`, labelsOf(service));
      },
    },
    'POST /services/create': { check: checkWritten },
    'POST /services/:id/update': {
      check: async (call) => {
        const { spec, previousSpec } = own(call);
        // The earlier spec may have privileges that an administrator has taken away since.
        if (call.query.get('rollback') !== 'previous') await checkWritten(call, spec);
        else if (previousSpec) checkService(control(), role, previousSpec, spec);
      },
    },
    'GET /tasks': only<api.Task>(({ ID }) =>
      control().store.view((tx) => isOwn(role, tx.get('task', ID ?? '')?.serviceAnnotations?.labels)),
    ),
    'GET /tasks/:id': ofOwnTask,
    'GET /tasks/:id/logs': ofOwnTask,
    'POST /skein/volumes/check': {
      check: async (call) => checkPlanned(decodeOwnBody(checkBody, await call.json()).Services),
    },
    'POST /skein/volumes/paths': {
      check: async (call) => {
        if (decodeOwnBody(pathsBody, await call.json()).Paths.length > 0)
          throw refusal(role, "ask about the nodes' files");
      },
    },
    'POST /skein/stacks/check': {
      check: async (call) => {
        const { Services, Replaced } = decodeOwnBody(stackBody, await call.json());
        checkPlanned(Object.values(Services));
        for (const id of Replaced) requireOwn(role, 'service', control().findService(id).spec?.annotations);
      },
    },
  };
}

function fileRules(control: () => Control, role: DeployRole, kind: 'secret' | 'config'): Rules {
  const annotationsOf = (call: Call) =>
    control()[kind === 'secret' ? 'findSecret' : 'findConfig'](idOf(call)).spec?.annotations;
  const checkOwn = (call: Call): void => requireOwn(role, kind, annotationsOf(call));
  /** docker looks for a service's files by their names, and would say "not found" of a hidden one. */
  const checkNamed = ({ query }: Call): void => {
    const filters = parseFilters(query.get('filters'), ['id', 'name', 'names', 'label']);
    for (const name of [...(filters.name ?? []), ...(filters.names ?? [])]) {
      const found = control().store.view((tx) => tx.findByName(kind, name));
      if (found) requireUsable(role, kind, found.spec?.annotations);
    }
  };
  const checkWritten = async (call: Call): Promise<void> => {
    const spec: SecretSpec | ConfigSpec = (kind === 'secret' ? secretSpec : configSpec).decode(
      await call.json(),
      'Spec',
    );
    const { name = '', labels } = spec.annotations ?? {};
    control().store.view((tx) => requireOwnName(tx, role, kind, name, labels));
    if ('driver' in spec && spec.driver?.name) throw refusal(role, 'use a driver for secrets');
  };
  return {
    [`GET /${kind}s`]: {
      check: checkNamed,
      ...only<api.DataObject>(({ Spec }) => isUsable(role, kind, Spec?.Name ?? '', Spec?.Labels)),
    },
    [`GET /${kind}s/:id`]: { check: (call) => requireUsable(role, kind, annotationsOf(call)) },
    [`DELETE /${kind}s/:id`]: { check: checkOwn },
    [`POST /${kind}s/create`]: { check: checkWritten },
    [`POST /${kind}s/:id/update`]: { check: (call) => checkWritten(call).then(() => checkOwn(call)) },
  };
}

function networkRules(engine: Engine, role: DeployRole): Rules {
  const isGranted = ({ Name, Labels, Scope }: api.Network): boolean =>
    Scope === 'swarm' && (isOwn(role, Labels) || role.Networks.includes(Name ?? ''));
  const shown = { ...visible.network, Containers: {}, Options: true } as const;
  const list: Rule = { view: (answer) => pick((answer as api.Network[]).filter(isGranted), shown) };
  return {
    'GET /networks': list,
    'GET /networks/': list,
    'GET /networks/:id': {
      view: (answer) => {
        const network = answer as api.Network;
        if (isGranted(network)) return pick(network, shown);
        throw refusal(role, `use the network ${network.Name}: grant it with --network`);
      },
    },
    'POST /networks/create': {
      check: async (call) => {
        const body = withIpv6(decodeBody(networkCreateBody, await call.json(), 'NetworkCreateRequest'));
        engine.swarm.control().store.view((tx) => checkNetwork(tx, role, body));
      },
    },
    'DELETE /networks/:id': {
      check: (call) => {
        const { Name, Labels, Scope } = findNetwork(engine, idOf(call), '');
        if (Scope !== 'swarm' || !isOwn(role, Labels)) throw refusal(role, `remove the network ${Name}`);
        checkRemoval(role, `network ${Name}`, Labels ?? {});
      },
    },
    'POST /skein/networks/:id/labels': {
      check: async (call) => {
        requireOwn(role, 'network', engine.swarm.control().findNetwork(idOf(call)).spec?.annotations);
        const { Add, Remove } = decodeBody(labelsBody, await call.json(), 'NetworkLabels');
        const other = [...Object.keys(Add), ...Remove].find((key) => !key.startsWith('skein.policy.'));
        if (other !== undefined) throw refusal(role, `change the label ${other} of a network`);
      },
    },
  };
}

function httpsRules(control: () => Control, role: DeployRole): Rules {
  return {
    'GET /skein/https': {
      view: (answer) => {
        const status = answer as api.HttpsStatus;
        const Routes = status.Routes.filter(({ Stack }) => role.Stacks.includes(Stack));
        return { ...status, Routes, Settings: { ...status.Settings, Contact: '' } };
      },
    },
    'POST /skein/https/renew': {
      check: async (call) => {
        const { Name } = decodeOwnBody(renewalBody, await call.json());
        const own = control().store.view((tx) =>
          tx.list('service').filter(({ spec }) => isOwn(role, spec?.annotations?.labels)),
        );
        if (!own.some(({ spec }) => routesOf(spec).some(({ name }) => name === Name)))
          throw refusal(role, `renew the certificate of ${Name}, which none of its services has`);
      },
    },
  };
}

/** The handler chooses the stacks, because it has to do so before it applies the limit. */
const timelineRule = (role: DeployRole): Rule => ({
  check: ({ query }) => {
    const other = query.getAll('stack').find((stack) => !role.Stacks.includes(stack));
    if (other !== undefined) throw refusal(role, `read the timeline of the stack ${other}`);
    if (!query.has('stack')) for (const stack of role.Stacks) query.append('stack', stack);
  },
});

function rulesOf(engine: Engine, role: Role): Rules {
  if (role.Role === 'read') return role.Logs ? { ...reading, ...logs } : reading;
  const control = (): Control => engine.swarm.control();
  return {
    ...common,
    'GET /distribution/*': {
      // The lookup uses that service's login.
      check: ({ query }) => {
        const service = query.get('service');
        if (service) requireOwn(role, 'service', control().findService(service).spec?.annotations);
      },
    },
    // `docker login`. The daemon only asks the registry, and stores nothing.
    'POST /auth': open,
    ...serviceRules(control, role),
    ...fileRules(control, role, 'secret'),
    ...fileRules(control, role, 'config'),
    ...networkRules(engine, role),
    ...httpsRules(control, role),
    'GET /skein/timeline': timelineRule(role),
  };
}

export const keyOf = ({ method, path }: Route): string => `${method} ${path}`;

/** @throws SkeinError PermissionDenied */
export function ruleFor(engine: Engine, role: Role, route: Route): Rule {
  const rule = rulesOf(engine, role)[keyOf(route)];
  if (rule !== undefined) return rule;
  const remedy = role.Role === 'read' && keyOf(route) in logs ? ': logs have to be granted too' : '';
  throw refusal(role, `call ${keyOf(route)}${remedy}`);
}
