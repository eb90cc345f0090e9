/** /secrets and /configs, which have the same endpoints. */

import type { Config, Secret } from '../../base/swarmkit/gen/objects_pb.js';
import type { ConfigSpec, SecretSpec } from '../../base/swarmkit/gen/specs_pb.js';
import type { Filters } from '../../runtime/container/types.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import { rejectUnsupportedFields } from '../compatibility/reject.ts';
import type { JsonOf } from '../convert/codec.ts';
import { config, configSpec, secret, secretSpec } from '../convert/secret.ts';
import type { Value } from '../convert/values.ts';
import { matches, matchesLabels, parseFilters } from '../filters.ts';
import { pathParameter, versionParameter } from '../parameters.ts';
import { empty, get, json, post, remove } from '../reply.ts';
import type { Call, Engine, Route } from '../types.ts';

/** The differences between secrets and configs. */
interface Kind<O extends Secret | Config, S extends SecretSpec | ConfigSpec> {
  readonly path: '/secrets' | '/configs';
  /** In the list of fields. */
  readonly request: string;
  readonly specName: string;
  readonly object: Value<O, JsonOf<typeof secret | typeof config>>;
  readonly spec: Value<S, unknown>;
  list(control: Control): O[];
  find(control: Control, reference: string): O;
  create(control: Control, spec: S): O;
  update(control: Control, id: string, version: bigint, spec: S): O;
  remove(control: Control, id: string): void;
}

const secrets: Kind<Secret, SecretSpec> = {
  path: '/secrets',
  request: 'secret create',
  specName: 'SecretSpec',
  object: secret,
  spec: secretSpec,
  // Internal secrets belong to the swarm itself.
  list: (control) => control.store.view((transaction) => transaction.list('secret').filter((each) => !each.internal)),
  find: (control, reference) => control.findSecret(reference),
  create: (control, spec) => control.createSecret(spec),
  update: (control, id, version, spec) => control.updateSecret(id, version, spec),
  remove: (control, id) => control.removeSecret(id),
};

const configs: Kind<Config, ConfigSpec> = {
  path: '/configs',
  request: 'config create',
  specName: 'ConfigSpec',
  object: config,
  spec: configSpec,
  list: (control) => control.store.view((transaction) => transaction.list('config')),
  find: (control, reference) => control.findConfig(reference),
  create: (control, spec) => control.createConfig(spec),
  update: (control, id, version, spec) => control.updateConfig(id, version, spec),
  remove: (control, id) => control.removeConfig(id),
};

export function secretRoutes(engine: Engine): Route[] {
  return [...routesOf(engine, secrets), ...routesOf(engine, configs)];
}

function routesOf<O extends Secret | Config, S extends SecretSpec | ConfigSpec>(
  { swarm }: Engine,
  kind: Kind<O, S>,
): Route[] {
  const specOf = async (call: Call): Promise<S> => {
    const body = await call.json();
    rejectUnsupportedFields(kind.request, body);
    return kind.spec.decode(body, kind.specName);
  };
  return [
    get(kind.path, (call) => {
      const filters = parseFilters(call.query.get('filters'), ['id', 'label', 'name', 'names']);
      const all = kind.list(swarm.control());
      return json(all.filter((each) => objectMatches(each, filters)).map((each) => kind.object.encode(each)));
    }),
    post(`${kind.path}/create`, async (call) => {
      const spec = await specOf(call);
      return json({ ID: kind.create(swarm.control(), spec).id }, 201);
    }),
    get(`${kind.path}/:id`, (call) => json(kind.object.encode(kind.find(swarm.control(), pathParameter(call, 'id'))))),
    post(`${kind.path}/:id/update`, async (call) => {
      const spec = await specOf(call);
      const version = versionParameter(call);
      const control = swarm.control();
      kind.update(control, kind.find(control, pathParameter(call, 'id')).id, version, spec);
      return empty(200);
    }),
    remove(`${kind.path}/:id`, (call) => {
      const control = swarm.control();
      kind.remove(control, kind.find(control, pathParameter(call, 'id')).id);
      return empty(204);
    }),
  ];
}

function objectMatches({ id, spec }: Secret | Config, filters: Filters): boolean {
  const name = spec?.annotations?.name ?? '';
  return (
    matches(filters, 'id', (value) => id.startsWith(value)) &&
    matches(filters, 'name', (value) => name.startsWith(value)) &&
    matches(filters, 'names', (value) => name === value) &&
    matchesLabels(filters, spec?.annotations?.labels ?? {})
  );
}
