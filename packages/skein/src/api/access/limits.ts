/** Gives a service the limits of its stack's grant, as labels. docs/reference/grants.md describes them. */
import {
  beyondGrant,
  egressLabel,
  givenVolumesLabel,
  givenVolumesOf,
  grantedEgressLabel,
  type Labels,
  ownPolicyLabel,
  ownVolumesLabel,
  ownVolumesOf,
  sharedNetworksLabel,
  sharedNetworksOf,
  withGivenVolumes,
  withGrantedEgress,
  withList,
} from '../../base/policy/index.ts';
import type { ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { grantsOfStack, isPredefined } from '../../swarm/manager/index.ts';
import { containerOf, volumeSources } from '../../swarm/spec/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { roleOf } from './grants.ts';
import { withOwnPolicy } from './own-policy.ts';
import { type DeployRole, type Role, refusal } from './roles.ts';
import { isOwn, stackLabel } from './stack-owner.ts';

/**
 * Changes the labels of a spec, whose networks have IDs.
 * @param client undefined for an administrator.
 * @returns warnings. @throws SkeinError PermissionDenied
 */
export function applyLimits(
  tx: ReadTransaction,
  client: Role | undefined,
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
): string[] {
  const { annotations } = spec;
  if (annotations === undefined) return [];
  const grants = grantsOfStack(tx, annotations.labels[stackLabel] ?? '');
  const role = client ?? grants.map(roleOf)[0];
  if (role?.Role !== 'deploy') return [];
  const egress = (client && role.Egress) || grants.find((grant) => grant.egress !== '')?.egress;
  const { labels, warnings } = client
    ? ofKey(role, spec, stored, egress)
    : ofAdministrator(annotations.name, annotations.labels, stored, egress);
  const shared = (spec.task?.networks ?? []).flatMap(({ target }) => {
    const network = tx.get('network', target);
    return network && !isPredefined(network) && !isOwn(role, network.spec?.annotations?.labels) ? target : [];
  });
  annotations.labels = { ...withList(labels, sharedNetworksLabel, shared) };
  return [...warnings, ...shared.flatMap((id) => nameWarning(tx, id, spec, stored))];
}

interface Limited {
  readonly labels: Labels;
  readonly warnings: readonly string[];
}

function ofKey(role: DeployRole, spec: ServiceSpec, stored: ServiceSpec | undefined, egress?: string): Limited {
  const object = `service ${spec.annotations?.name}`;
  const before = stored?.annotations?.labels;
  const own = withOwnPolicy(role, object, spec.annotations?.labels ?? {}, before);
  const labels = withGrantedEgress(own.labels, egress);
  const wider = beyondGrant(labels, egress);
  if (wider !== undefined)
    throw refusal(
      role,
      `give the ${object} the label ${wider}, because the grant enforces --egress ${egress}: remove that label`,
    );
  // A database must not stop because its volume is older than this check.
  const unchecked = volumeSources(stored).filter((each) => !ownVolumesOf(before).includes(each));
  const granted = role.Volumes ?? [];
  const checked = volumeSources(spec).filter((each) => !unchecked.includes(each) && !granted.includes(each));
  const { [givenVolumesLabel]: _sent, ...others } = withList(labels, ownVolumesLabel, checked);
  return { labels: withGivenVolumes(others, [...givenVolumesOf(before), ...granted]), warnings: own.warnings };
}

/** An administrator may set any policy. The grant's egress applies where there is none. */
function ofAdministrator(name: string, wanted: Labels, stored: ServiceSpec | undefined, egress?: string): Limited {
  const written = stored?.annotations?.labels[ownPolicyLabel];
  const isRemoved = egress !== undefined && grantedEgressLabel in wanted && !(egressLabel in wanted);
  return {
    labels: { ...withGrantedEgress(wanted, egress), ...(written && { [ownPolicyLabel]: written }) },
    warnings: isRemoved
      ? [
          `service ${name} keeps ${egressLabel}=${egress} from its stack's grant: change the grant, or set another value`,
        ]
      : [],
  };
}

/** Every service of a stack has its short name as an alias, so that one is only news if the service has had it. */
function nameWarning(tx: ReadTransaction, networkId: string, spec: ServiceSpec, stored?: ServiceSpec): string[] {
  const { name = '', labels } = spec.annotations ?? {};
  const isOn = ({ target }: { target: string }): boolean => target === networkId;
  const hadNames =
    stored?.task?.networks.some(isOn) && !sharedNetworksOf(stored.annotations?.labels).includes(networkId);
  const chosen = [...(spec.task?.networks.find(isOn)?.aliases ?? []), containerOf(spec)?.hostname ?? ''];
  const isShort = (alias: string): boolean => `${labels?.[stackLabel]}_${alias}` === name;
  const lost = new Set(chosen.filter((alias) => alias !== '' && alias !== name && (hadNames || !isShort(alias))));
  if (lost.size === 0) return [];
  const network = tx.get('network', networkId)?.spec?.annotations?.name;
  return [
    `on the shared network ${network}, new tasks of ${name} are not called ${[...lost].join(' or ')}, because the stack has a grant: clients there have to use ${name}`,
  ];
}
