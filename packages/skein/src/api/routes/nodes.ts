/** /nodes: list, inspect, update and remove. */

import { hasCode } from '../../base/index.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Membership as Membership } from '../../base/swarmkit/gen/specs_pb.js';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import type { Filters } from '../../runtime/container/types.ts';
import { node, nodeSpec } from '../convert/node.ts';
import { unclassified } from '../errors.ts';
import { matches, matchesLabels, parseFilters } from '../filters.ts';
import { isObject, member } from '../json.ts';
import { flagParameter, pathParameter, versionParameter } from '../parameters.ts';
import { empty, get, json, post, remove } from '../reply.ts';
import type { Engine, Route } from '../types.ts';

const nodeFilters = ['name', 'id', 'label', 'node.label', 'role', 'membership'];

export function nodeRoutes({ swarm }: Engine): Route[] {
  return [
    get('/nodes', (call) => {
      const filters = parseFilters(call.query.get('filters'), nodeFilters);
      for (const [name, known] of Object.entries({
        role: ['manager', 'worker'],
        membership: ['accepted', 'pending'],
      })) {
        const wrong = filters[name]?.find((value) => !known.includes(value.toLowerCase()));
        if (wrong !== undefined) throw unclassified(`Invalid ${name} filter: '${wrong}'`);
      }
      const nodes = swarm.control().store.view((transaction) => transaction.list('node'));
      return json(nodes.filter((each) => nodeMatches(each, filters)).map(node.encode));
    }),
    get('/nodes/:id', (call) => json(node.encode(swarm.control().findNode(pathParameter(call, 'id'))))),
    post('/nodes/:id/update', async (call) => {
      const body = await call.json();
      const spec = nodeSpec.decode(body, 'NodeSpec');
      const version = versionParameter(call);
      const control = swarm.control();
      const { id, spec: current } = control.findNode(pathParameter(call, 'id'));
      // The zero values would demote a manager and activate a drained node.
      if (current && isObject(body)) {
        if (!member(body, 'Role')) spec.desiredRole = current.desiredRole;
        if (!member(body, 'Availability')) spec.availability = current.availability;
      }
      control.updateNode(id, version, spec);
      return empty(200);
    }),
    remove('/nodes/:id', (call) => {
      const control = swarm.control();
      const reference = pathParameter(call, 'id');
      try {
        control.removeNode(control.findNode(reference).id, flagParameter(call, 'force'));
      } catch (error) {
        if (!hasCode(error, 'NotFound') || !control.removeForgottenNode(reference)) throw error;
      }
      return empty(200);
    }),
  ];
}

function nodeMatches(each: Node, filters: Filters): boolean {
  const role = NodeRole[each.spec?.desiredRole ?? NodeRole.WORKER].toLowerCase();
  const membership = Membership[each.spec?.membership ?? Membership.PENDING].toLowerCase();
  const hostname = each.description?.hostname ?? '';
  const name = each.spec?.annotations?.name ?? '';
  return (
    matches(filters, 'id', (value) => each.id.startsWith(value)) &&
    matches(filters, 'name', (value) => hostname.startsWith(value) || (name !== '' && name.startsWith(value))) &&
    matches(filters, 'role', (value) => role === value.toLowerCase()) &&
    matches(filters, 'membership', (value) => membership === value.toLowerCase()) &&
    // `label` matches the engine's labels, `node.label` those set in the swarm (docs.docker.com, node ls).
    matchesLabels(filters, each.description?.engine?.labels ?? {}) &&
    matchesLabels(filters, each.spec?.annotations?.labels ?? {}, 'node.label')
  );
}
