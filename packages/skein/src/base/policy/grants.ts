/** The limits that a grant puts on the services of its stacks. They are stored as labels, whose change restarts no task. */
import type { DeployTerms } from '../engine-api/index.ts';
import { listItems, skeinLabels } from '../labels/index.ts';
import { contains, lastAddress, parseSubnet } from '../network/subnet.ts';
import { egressLabel, modeLabel, readLabels } from './labels.ts';
import type { Entry, Labels } from './types.ts';

export const givenVolumesLabel = skeinLabels.givenVolumes.key;
export const grantedEgressLabel = skeinLabels.grantedEgress.key;
export const ownPolicyLabel = skeinLabels.ownPolicy.key;
export const ownVolumesLabel = skeinLabels.ownVolumes.key;
export const sharedNetworksLabel = skeinLabels.sharedNetworks.key;
export const mostAddresses = 1_000_000;

/** @returns the IDs of the networks on which a service has only its full name. */
export const sharedNetworksOf = (labels: Labels | undefined): string[] => listItems(labels?.[sharedNetworksLabel]);

/** @returns the sources of the mounts whose volumes have to belong to the service's stack. */
export const ownVolumesOf = (labels: Labels | undefined): string[] => listItems(labels?.[ownVolumesLabel]);

export const givenVolumesOf = (labels: Labels | undefined): string[] => listItems(labels?.[givenVolumesLabel]);

/** @returns whether a node would check the volume's owner for a service with these labels. A template fits any text. */
export const checksVolume = (labels: Labels | undefined, name: string): boolean =>
  ownVolumesOf(labels).some((source) =>
    new RegExp(
      `^${source
        .split(/\{\{.*?\}\}/)
        .map((part) => RegExp.escape(part))
        .join('.+')}$`,
    ).test(name),
  );

/** @returns the labels with those of the volumes as given that a node would check. */
export const withGivenVolumes = (labels: Labels, names: readonly string[]): Labels =>
  withList(
    labels,
    givenVolumesLabel,
    [...givenVolumesOf(labels), ...names].filter((name) => checksVolume(labels, name)),
  );

/** @returns the labels with this list, or without the key if the list is empty. */
export function withList(labels: Labels, key: string, items: readonly string[]): Labels {
  const { [key]: _, ...others } = labels;
  return items.length === 0 ? others : { ...others, [key]: [...new Set(items)].sort().join(',') };
}

/** @returns the terms that are not empty or 0. */
export const withValues = (terms: Required<DeployTerms>): DeployTerms =>
  Object.fromEntries(Object.entries(terms).filter(([, value]) => (Array.isArray(value) ? value.length > 0 : value)));

const readEgress = (value: string) => readLabels('service', '', { [egressLabel]: value });

export const egressProblem = (value: string): string | undefined =>
  readEgress(value).problems[0]?.message.replace(/^invalid label \S+ /, '');

/**
 * @param granted undefined takes a grant's value away.
 * @returns the labels with the grant's value, unless they have a value of their own.
 */
export function withGrantedEgress(labels: Labels, granted: string | undefined): Labels {
  const { [grantedEgressLabel]: before, [egressLabel]: value, ...others } = labels;
  if (value !== undefined && value !== before) return { ...others, [egressLabel]: value };
  return granted ? { ...others, [egressLabel]: granted, [grantedEgressLabel]: granted } : others;
}

/** @returns the label that allows more than the grant does, as `KEY=VALUE`. */
export function beyondGrant(labels: Labels, granted: string | undefined): string | undefined {
  if (!granted) return undefined;
  if ((labels[modeLabel] ?? 'enforce') !== 'enforce') return `${modeLabel}=${labels[modeLabel]}`;
  const value = labels[egressLabel] ?? '';
  const [own, widest] = [value, granted].map((each) => readEgress(each).rules.egress?.entries);
  const isWithin = own?.every((entry) => widest?.some((wide) => covers(wide, entry)));
  return isWithin ? undefined : `${egressLabel}=${value}`;
}

/** `internet` covers no address, because any address may become a node's. */
function covers(wide: Entry, { target, ports }: Entry): boolean {
  const [outer, inner] = [parseSubnet(wide.target), parseSubnet(target)];
  const isInSubnet =
    outer !== undefined &&
    inner !== undefined &&
    wide.target.includes('.') === target.includes('.') &&
    [inner.base, lastAddress(inner)].every((address) => contains(outer, address));
  if (wide.target !== target && !isInSubnet) return false;
  if (wide.ports === undefined) return true;
  return ports?.protocol === wide.ports.protocol && wide.ports.first <= ports.first && ports.last <= wide.ports.last;
}
