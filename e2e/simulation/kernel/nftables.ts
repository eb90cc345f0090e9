/** Takes the place of the nft tables. Only that of the swarm's members decides about packets. */
import type { NftObject } from '@skein/netlink';
import type { MemberRules } from '../../../packages/skein/src/net/overlay/members/table.ts';
import { inert, ownKernel } from './kernel.ts';

interface Shape {
  readonly table: { readonly name: string };
}

export const ManagedTable = {
  open(_namespace: unknown, { table }: Shape): object {
    if (table.name !== 'skein-members') return inert();
    const set = { family: 'inet', table: table.name, name: 'ipv4', type: 'ipv4_addr' } as const;
    return inert({
      exists: () => ownKernel().members !== undefined,
      read: (): NftObject[] => [{ set: { ...set, elem: ownKernel().members ?? [] } }],
      apply({ members }: MemberRules): void {
        ownKernel().members = members;
      },
      remove(): void {
        ownKernel().members = undefined;
      },
    });
  },
};

/** For classes whose work is not simulated. */
function Inert(): object {
  return inert();
}

export { Inert as IngressFilter, Inert as NetworkGuard, Inert as TableWatch };
