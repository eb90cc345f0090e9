/** Finds the names that both engines use for different objects. */
import { type Finding, refusal, refusalsOf } from '../findings.ts';
import type { Inventory } from './inventory.ts';
import type { Move } from './move.ts';
import { subnetsOf, userNetworks } from './networks.ts';
import { requireNoNamesake } from './volumes.ts';

/** @param ofSkein undefined if skeind cannot be asked. */
export function checkNames(
  roots: Pick<Move, 'dockerRoot' | 'skeinRoot'>,
  { volumes, containers, networks, volumePlugins }: Inventory,
  ofSkein: Inventory | undefined,
): Finding[] {
  const conflict = (what: string): Finding => refusal(`both engines have a ${what}: remove it from one of them`);
  return [
    ...volumes.flatMap((volume) => refusalsOf(`volume ${volume.Name}`, () => requireNoNamesake(roots, volume))),
    ...volumes
      .filter((own) => ofSkein?.volumes.some(({ Name, Driver }) => Name === own.Name && Driver !== own.Driver))
      .map(({ Name }) => conflict(`volume named ${Name}, with different drivers`)),
    ...volumePlugins
      .filter((name) => ofSkein?.volumePlugins.includes(name))
      .map((name) => conflict(`plugin named ${name}`)),
    ...containers
      .filter(({ Name }) => ofSkein?.containers.some((each) => each.Name === Name))
      .map(({ Name }) => conflict(`container named ${Name}`)),
    ...userNetworks(networks)
      .filter((own) => ofSkein?.networks.some((each) => each.Name === own.Name && subnetsOf(each) !== subnetsOf(own)))
      .map(({ Name }) => conflict(`network named ${Name}, with different subnets`)),
  ];
}
