import { RpcError } from '../../base/index.ts';
import { overlapsText, parseAddressOrSubnet } from '../../base/network/subnet.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';

/** A placement constraint: `node.labels.zone == eu`. */
export interface Constraint {
  readonly key: string;
  readonly equal: boolean;
  readonly value: string;
}

/** Allowed characters of keys and values (swarmkit manager/constraint). */
const keyPattern = /^[a-z_][a-z0-9\-_.]+$/i;
const valuePattern = /^[a-z0-9:\-_\s.*()?+[\]\\^$|/]+$/i;

/** Parses placement constraints. @throws RpcError Unknown, in swarmkit's words. */
export function parseConstraints(texts: readonly string[]): Constraint[] {
  return texts.map((text) => {
    const operator = ['==', '!='].find((candidate) => text.includes(candidate));
    if (!operator) throw new RpcError('Unknown', 'constraint expected one operator from ==, !=');
    const at = text.indexOf(operator);
    const key = text.slice(0, at).trim();
    const value = text.slice(at + operator.length).trim();
    if (!keyPattern.test(key)) throw new RpcError('Unknown', `key '${key}' is invalid`);
    if (!valuePattern.test(value)) throw new RpcError('Unknown', `value '${value}' is invalid`);
    return { key, equal: operator === '==', value };
  });
}

/** @returns whether a node satisfies all constraints. */
export function satisfiesConstraints(node: Node, constraints: readonly Constraint[]): boolean {
  return constraints.every((constraint) => satisfies(node, constraint));
}

function satisfies(node: Node, { key, equal, value }: Constraint): boolean {
  if (key.toLowerCase() === 'node.ip') return matchesAddress(node.status?.addr ?? '', value, equal);
  const actual = nodeProperty(node, key);
  if (actual === undefined) return false;
  return (actual.toLowerCase() === value.toLowerCase()) === equal;
}

/**
 * @returns the node property that a constraint's key names: '' if the node does not report it, undefined for an unknown
 * key.
 */
function nodeProperty(node: Node, key: string): string | undefined {
  const folded = key.toLowerCase();
  if (folded.startsWith('node.labels.')) return node.spec?.annotations?.labels[key.slice('node.labels.'.length)] ?? '';
  if (folded.startsWith('engine.labels.'))
    return node.description?.engine?.labels[key.slice('engine.labels.'.length)] ?? '';
  switch (folded) {
    case 'node.id':
      return node.id;
    case 'node.hostname':
      return node.description?.hostname ?? '';
    case 'node.role':
      return node.role === NodeRole.MANAGER ? 'manager' : 'worker';
    case 'node.platform.os':
      return node.description?.platform?.os ?? '';
    case 'node.platform.arch':
      return node.description?.platform?.architecture ?? '';
    default:
      return undefined;
  }
}

/** Compares `node.ip` with an address or a subnet. A malformed value matches no node. */
function matchesAddress(address: string, value: string, equal: boolean): boolean {
  return parseAddressOrSubnet(value) !== undefined && overlapsText(value, address) === equal;
}

/** @returns a node's value for a spread descriptor (`node.labels.x`, `engine.labels.x`), '' if it has none. */
export function spreadValue(node: Node, descriptor: string): string {
  return nodeProperty(node, descriptor) ?? '';
}
