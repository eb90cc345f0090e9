/**
 * The common structure of the load-balancing tables. Fixed chains at the kernel's hooks look up each packet in a map,
 * which jumps to the chain of the service. So the cost per packet does not depend on the number of services, and a
 * change of one service affects only its own chain. Pure.
 */
import type {
  NftCommand,
  NftElement,
  NftExpression,
  NftFamily,
  NftJson,
  NftObject,
  NftStatement,
} from '@skein/netlink';
import type { TableShape } from '../../nftables/index.ts';

/** The chain of one service, and its entry in the map. */
export interface Branch {
  /** The map that jumps to this chain, and the keys in it. */
  readonly map: string;
  readonly keys: readonly NftExpression[];
  /** Another map with the same keys, whose verdict is `accept`. */
  readonly acceptedIn?: string | undefined;
  /** Statements of each rule. */
  readonly rules: readonly (readonly NftStatement[])[];
}

export interface DispatchTable {
  readonly family: NftFamily;
  readonly name: string;
  /** Chains at hooks with their rules, and maps without elements. */
  readonly base: readonly NftObject[];
  /** By the name of the chain. */
  readonly branches: ReadonlyMap<string, Branch>;
}

/** @returns how ManagedTable creates and updates this table. */
export const dispatchShape = (table: TableName): TableShape<DispatchTable> => ({
  table: { family: table.family, name: table.name },
  objects: tableObjects,
  difference,
});

/** @returns the objects of the table as the kernel lists them, except for handles and order. */
export function tableObjects(table: DispatchTable): NftObject[] {
  const added = [...table.branches].flatMap(([chain, branch]) => additions(table, chain, branch));
  return [...table.base, ...added.map(({ add }) => add)];
}

/** @returns commands that change `before` to `after`, or undefined if more than the branches differ. */
export function difference(before: DispatchTable, after: DispatchTable): NftCommand[] | undefined {
  if (
    before.family !== after.family ||
    before.name !== after.name ||
    JSON.stringify(before.base) !== JSON.stringify(after.base)
  )
    return undefined;
  const { family, name: table } = after;
  const commands: NftCommand[] = [];
  const removals: NftCommand[] = [];
  for (const [chain, branch] of before.branches) {
    const next = after.branches.get(chain);
    if (
      next !== undefined &&
      JSON.stringify(elements(after, chain, next)) === JSON.stringify(elements(after, chain, branch))
    )
      continue;
    commands.push(...elements(after, chain, branch).map((element) => ({ delete: element })));
    const named = { chain: { family, table, name: chain } };
    removals.push({ flush: named }, { delete: named });
  }
  commands.push(...removals);
  const removed = new Set(
    removals.flatMap((step) => ('delete' in step && 'chain' in step.delete ? step.delete.chain.name : [])),
  );
  for (const [chain, branch] of after.branches) {
    const known = removed.has(chain) ? undefined : before.branches.get(chain);
    if (known === undefined) commands.push(...additions(after, chain, branch));
    else if (JSON.stringify(known.rules) !== JSON.stringify(branch.rules)) {
      commands.push({ flush: { chain: { family, table, name: chain } } }, ...rules(after, chain, branch));
    }
  }
  return commands;
}

/** @returns chain name → target addresses of its DNAT rules. @param objects as listed by the kernel. */
export function destinations(objects: readonly NftObject[]): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const object of objects) {
    if (!('rule' in object)) continue;
    const addresses = object.rule.expr.flatMap((statement) => translatedTo(statement));
    if (addresses.length > 0) found.set(object.rule.chain, [...(found.get(object.rule.chain) ?? []), ...addresses]);
  }
  return found;
}

function translatedTo(statement: NftStatement): string[] {
  const { addr } = (statement.dnat ?? {}) as { addr?: NftJson };
  if (typeof addr === 'string') return [addr];
  const { map } = (addr ?? {}) as { map?: { data?: { set?: readonly (readonly NftJson[])[] } } };
  return (map?.data?.set ?? []).flatMap(([, value]) => (typeof value === 'string' ? [value] : []));
}

/** Identifies a table. */
export type TableName = Pick<DispatchTable, 'family' | 'name'>;

function additions(of: TableName, chain: string, branch: Branch): { add: NftObject }[] {
  const { family, name: table } = of;
  return [
    { add: { chain: { family, table, name: chain } } },
    ...rules(of, chain, branch),
    ...elements(of, chain, branch).map((element) => ({ add: element })),
  ];
}

/** @returns the map elements of the branch. */
function elements(
  { family, name: table }: TableName,
  chain: string,
  { map, keys, acceptedIn }: Branch,
): { element: NftElement }[] {
  const leading = {
    element: { family, table, name: map, elem: keys.map((key) => [key, { goto: { target: chain } }]) },
  };
  if (acceptedIn === undefined) return [leading];
  return [leading, { element: { family, table, name: acceptedIn, elem: keys.map((key) => [key, { accept: null }]) } }];
}

function rules({ family, name: table }: TableName, chain: string, branch: Branch): { add: NftObject }[] {
  return branch.rules.map((expr) => ({ add: { rule: { family, table, chain, expr } } }));
}
