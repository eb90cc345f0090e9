/**
 * The labels `skein.publish.*`, which open a published port on some addresses or nodes only.
 *
 * A dockerd would open such a port everywhere. So specs and tasks store it in `scopedPorts`, which
 * it does not know, instead of `ports`.
 */
import { create } from '@bufbuild/protobuf';
import { closest, didYouMean, RpcError, rpcInvalid } from '../../base/index.ts';
import { invalidLabel, keyForPort, type Labels, quoted, skeinLabels } from '../../base/labels/index.ts';
import { contains, familyOf, formatSubnet, parseAddress, parseSubnet, subnetAt } from '../../base/network/subnet.ts';
import { type PortConfig, PortConfig_Protocol, PortScopeSchema } from '../../base/swarmkit/gen/types_pb.js';
import { parseConstraints } from './constraints.ts';

const portLabels = [skeinLabels.publishAddress, skeinLabels.publishNodes];
const keyPattern = /^skein\.publish\.([^.]+)\.(address|nodes)$/;
const maxItems = 32;
const linkLocal = parseSubnet('fe80::/10');
const nodeProperties = ['node.id', 'node.hostname', 'node.role', 'node.ip', 'node.platform.os', 'node.platform.arch'];

/** An endpoint or its spec. */
interface Ports {
  readonly ports: readonly PortConfig[];
  readonly scopedPorts: readonly PortConfig[];
}

export const allPorts = (endpoint: Ports | undefined): PortConfig[] =>
  endpoint === undefined ? [] : [...endpoint.ports, ...endpoint.scopedPorts];

/** @returns the ports as they are stored. */
export function separatePorts(ports: readonly PortConfig[]): { ports: PortConfig[]; scopedPorts: PortConfig[] } {
  return { ports: ports.filter(({ scope }) => !scope), scopedPorts: ports.filter(({ scope }) => scope) };
}

/** @returns the labels that a mistyped key may stand for: those of the port in it, or else of the first port. */
export function publishLabelsLike(key: string, ports: readonly PortConfig[]): string[] {
  const [first] = ports;
  const name = /(?:auto-)?\d+(?:\/[a-z]+)?/.exec(key)?.[0] ?? (first && namesOf(first)[1]);
  return name === undefined ? [] : portLabels.map((label) => keyForPort(label, name));
}

/** @returns how labels name a port, the more specific name first: `53/udp` and `53`, or `auto-80` for the target 80. */
function namesOf({ protocol, publishedPort, targetPort }: PortConfig): [string, string] {
  const number = publishedPort === 0 ? `auto-${targetPort}` : String(publishedPort);
  return [`${number}/${PortConfig_Protocol[protocol]?.toLowerCase()}`, number];
}

/**
 * @param ports as in the spec, before the manager has chosen numbers.
 * @returns the ports with the scopes of their labels, and the mistakes in the labels. An invalid value has no effect.
 */
export function readScopes(labels: Labels, ports: readonly PortConfig[]): { ports: PortConfig[]; problems: string[] } {
  const names = new Set(ports.flatMap(namesOf));
  const problems: string[] = [];
  const values = new Map<string, string[]>();
  for (const [key, value] of Object.entries(labels)) {
    const [, name, kind] = keyPattern.exec(key) ?? [];
    if (name === undefined) continue;
    try {
      if (!names.has(name)) throw rpcInvalid(noSuchPort(key, name, ports));
      values.set(key, itemsOf(value).map(kind === 'address' ? subnetOf : constraintOf));
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      problems.push(invalidLabel(key, error.description));
    }
  }
  const scoped = ports.map((port): PortConfig => {
    const [addresses, nodes] = portLabels.map((label) => {
      const [specific, general] = namesOf(port).map((name) => values.get(keyForPort(label, name)));
      return specific ?? general;
    });
    const scope = (addresses ?? nodes) && create(PortScopeSchema, { addresses: addresses ?? [], nodes: nodes ?? [] });
    return { ...port, scope };
  });
  return { ports: scoped, problems };
}

/** A label for the wrong port would leave the right one open. */
function noSuchPort(key: string, name: string, ports: readonly PortConfig[]): string {
  const byTarget = ports.find(({ targetPort }) => String(targetPort) === name);
  const all = ports.slice(0, maxItems).map((port) => namesOf(port)[1]);
  const meant = byTarget ? namesOf(byTarget)[1] : (closest(name.slice(0, 20), all) ?? all[0]);
  const suggestion = meant === undefined ? '' : ` (did you mean "${key.split('.').with(2, meant).join('.')}"?)`;
  return `the service does not publish port ${quoted(name)}${suggestion}: name a published port, or remove the label`;
}

function itemsOf(value: string): string[] {
  const items = value.split(',', maxItems + 1).map((item) => item.trim());
  if (items.length > maxItems) throw rpcInvalid(`it has more than ${maxItems} items`);
  if (items.some((item) => item.length > 256)) throw rpcInvalid('an item has more than 256 characters');
  return items;
}

/** @returns the subnet in CIDR notation. `0.0.0.0` and `::` mean all addresses of their family. */
function subnetOf(item: string): string {
  const [text = ''] = item.replace(/^\[(.*)\]$/, '$1').split('/');
  const address = parseAddress(text);
  const bits = address !== undefined && familyOf(address) === 'IPv4' ? 32 : 128;
  const isAll = address === 0n || address === parseAddress('0.0.0.0');
  const subnet = item.includes('/')
    ? parseSubnet(item)
    : address === undefined
      ? undefined
      : subnetAt(address, isAll ? 0 : bits);
  if (subnet === undefined) {
    const suggestion = item === 'localhost' ? ' (did you mean "127.0.0.1"?)' : '';
    throw rpcInvalid(`${quoted(item)} is not an IP address or a subnet such as "10.0.0.0/8"${suggestion}`);
  }
  // 10.0.0.5/8 may mean the address or the subnet.
  if (address !== subnet.base)
    throw rpcInvalid(
      `${quoted(item)} is not the start of its subnet (did you mean "${formatSubnet(subnet)}" or "${text}"?)`,
    );
  if (linkLocal && contains(linkLocal, subnet.base))
    throw rpcInvalid(`${quoted(item)} is link-local: use another address of the node`);
  return formatSubnet(subnet);
}

/** Unlike a placement constraint, an unknown property is an error: no pending task would show that nothing matches. */
function constraintOf(item: string): string {
  if (!/[=!]=/.test(item)) {
    const suggestion = item.includes('=') ? ` (did you mean ${quoted(item.replace('=', '=='))}?)` : '';
    throw rpcInvalid(`${quoted(item)} is not a constraint such as "node.labels.edge==true"${suggestion}`);
  }
  const key = parseConstraints([item])[0]?.key ?? '';
  if (nodeProperties.includes(key.toLowerCase()) || /^(?:node|engine)\.labels\../i.test(key)) return item;
  const name = key.split('.').at(-1);
  const suggestion = didYouMean(key, [...nodeProperties, `node.labels.${name}`, `engine.labels.${name}`]);
  throw rpcInvalid(`nodes have no property ${quoted(key)}${suggestion}: use node.labels.NAME or node.hostname`);
}
