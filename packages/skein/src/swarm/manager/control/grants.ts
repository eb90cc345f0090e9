/** Keeps the roles of ssh keys in the cluster object. */
import { clone, equals } from '@bufbuild/protobuf';
import { SkeinError } from '../../../base/index.ts';
import { beyondGrant, stackLabel, withGivenVolumes, withGrantedEgress } from '../../../base/policy/index.ts';
import { type Cluster, type Grant, type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { labelsOf, nameOf } from '../addresses/policy.ts';
import { theCluster } from './cluster.ts';
import type { ControlOptions } from './options.ts';
import { checkServicePolicy } from './policy.ts';
import type { Control } from './types.ts';

const maximumGrants = 1_000;

/** @returns the grants that have the stack, the latest one first. */
export const grantsOfStack = (tx: ReadTransaction, stack: string): Grant[] =>
  (tx.list('cluster')[0]?.grants ?? []).filter(({ stacks }) => stacks.includes(stack)).reverse();

export function grantControl({ store }: ControlOptions): Pick<Control, 'grants' | 'grant' | 'revoke'> {
  return {
    grants: () => store.view(theCluster),
    grant: (grant) =>
      store.update((tx) => {
        const earlier = theCluster(tx).grants.find(({ name }) => name === grant.name);
        const cluster = withRevoked(theCluster(tx), grant.name, []);
        const holder = cluster.grants.find(({ key }) => key === grant.key);
        if (holder)
          throw new SkeinError(
            'Conflict',
            `the key ${grant.key} has the grant ${holder.name} already: revoke that, or use a key of its own`,
          );
        if (cluster.grants.length >= maximumGrants)
          throw new SkeinError('ResourceExhausted', `the swarm has ${maximumGrants} grants already: revoke one`);
        tx.update('cluster', {
          ...cluster,
          grants: [...cluster.grants, grant],
          revokedNames: cluster.revokedNames.filter((name) => name !== grant.name),
          revokedKeys: cluster.revokedKeys.filter((key) => key !== grant.key),
        });
        for (const service of tx.list('service'))
          if (grant.stacks.includes(labelsOf(service)[stackLabel] ?? '')) applyGrant(tx, service, grant, earlier);
      }),
    revoke: (name, keys) => store.update((tx) => tx.update('cluster', withRevoked(theCluster(tx), name, keys))),
  };
}

/** The key's next deployment may be far away. The spec keeps its version, so that a rollback still has its target. */
function applyGrant(tx: WriteTransaction, stored: Service, grant: Grant, earlier: Grant | undefined): void {
  const service = clone(ServiceSchema, stored);
  const ofOthers = grantsOfStack(tx, labelsOf(stored)[stackLabel] ?? '').find(({ egress }) => egress !== '');
  for (const annotations of [service.spec?.annotations, service.previousSpec?.annotations]) {
    if (annotations === undefined) continue;
    const labels = withGivenVolumes(annotations.labels, grant.volumes);
    const isChanged = grant.egress !== '' || Boolean(earlier?.egress);
    annotations.labels = { ...(isChanged ? withGrantedEgress(labels, grant.egress || ofOthers?.egress) : labels) };
  }
  const wider = beyondGrant(labelsOf(service), grant.egress);
  if (wider !== undefined)
    throw new SkeinError(
      'FailedPrecondition',
      `service ${nameOf(service)} has the label ${wider}, which allows more than --egress ${grant.egress}: remove it with "skein service update --label-rm", and grant again`,
    );
  if (equals(ServiceSchema, service, stored)) return;
  checkServicePolicy(tx, service, stored);
  tx.update('service', service);
}

function withRevoked(cluster: Cluster, name: string, keys: readonly string[]): Cluster {
  const own = cluster.grants.filter((grant) => grant.name === name);
  const grants = cluster.grants.filter((grant) => grant.name !== name);
  // A forgotten line may have a key that belongs to another grant by now.
  const free = keys.filter((key) => !grants.some((grant) => grant.key === key));
  return {
    ...cluster,
    grants,
    revokedNames: [...new Set([...cluster.revokedNames, name])],
    revokedKeys: [...new Set([...cluster.revokedKeys, ...own.map(({ key }) => key), ...free])],
  };
}
