/** Keeps the roles of ssh keys. */
import { clone, create, equals } from '@bufbuild/protobuf';
import { SkeinError } from '../../../base/index.ts';
import { beyondGrant, stackLabel, withGivenVolumes, withGrantedEgress } from '../../../base/policy/index.ts';
import { type Grant, RevocationsSchema, type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { labelsOf, nameOf } from '../addresses/policy.ts';
import type { ControlOptions } from './options.ts';
import { checkServicePolicy } from './policy.ts';
import type { Control, Grants } from './types.ts';

const maximumGrants = 1_000;

/** @returns the grants that have the stack, the latest one first. */
export const grantsOfStack = (tx: ReadTransaction, stack: string): Grant[] =>
  tx
    .rows('grant')
    .filter(({ stacks }) => stacks.includes(stack))
    .reverse();

export function grantControl({ store }: ControlOptions): Pick<Control, 'grants' | 'grant' | 'revoke'> {
  return {
    grants: () => store.view(grantsIn),
    grant: (grant) =>
      store.update((tx) => {
        const earlier = tx.rows('grant').find(({ name }) => name === grant.name);
        const rest = withRevoked(grantsIn(tx), grant.name, []);
        const holder = rest.grants.find(({ key }) => key === grant.key);
        if (holder)
          throw new SkeinError(
            'Conflict',
            `the key ${grant.key} has the grant ${holder.name} already: revoke that, or use a key of its own`,
          );
        if (rest.grants.length >= maximumGrants)
          throw new SkeinError('ResourceExhausted', `the swarm has ${maximumGrants} grants already: revoke one`);
        storeGrants(tx, {
          grants: [...rest.grants, grant],
          revokedNames: rest.revokedNames.filter((name) => name !== grant.name),
          revokedKeys: rest.revokedKeys.filter((key) => key !== grant.key),
        });
        for (const service of tx.list('service'))
          if (grant.stacks.includes(labelsOf(service)[stackLabel] ?? '')) applyGrant(tx, service, grant, earlier);
      }),
    revoke: (name, keys) => store.update((tx) => storeGrants(tx, withRevoked(grantsIn(tx), name, keys))),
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

function grantsIn(tx: ReadTransaction): Grants {
  const { names = [], keys = [] } = tx.rows('revocations')[0] ?? {};
  return { grants: tx.rows('grant'), revokedNames: names, revokedKeys: keys };
}

function storeGrants(tx: WriteTransaction, { grants, revokedNames, revokedKeys }: Grants): void {
  tx.setRows('grant', grants);
  tx.setRows('revocations', [create(RevocationsSchema, { names: revokedNames, keys: revokedKeys })]);
}

function withRevoked(before: Grants, name: string, keys: readonly string[]): Grants {
  const own = before.grants.filter((grant) => grant.name === name);
  const grants = before.grants.filter((grant) => grant.name !== name);
  // A forgotten line may have a key that belongs to another grant by now.
  const free = keys.filter((key) => !grants.some((grant) => grant.key === key));
  return {
    grants,
    revokedNames: [...new Set([...before.revokedNames, name])],
    revokedKeys: [...new Set([...before.revokedKeys, ...own.map(({ key }) => key), ...free])],
  };
}
