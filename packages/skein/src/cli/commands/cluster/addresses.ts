/** The addresses at which a host may join the swarm. */
import { lookup } from 'node:dns/promises';
import { CommandError } from '../../../base/command-error.ts';
import { overlapsText, parseSubnet } from '../../../base/network/subnet.ts';
import type { Server } from './server.ts';
import type { Facts } from './survey.ts';

type Host<Key extends keyof Server> = { readonly server: Pick<Server, Key>; readonly facts: Facts };

const sshConfigurationMs = 30_000;
/** Tailscale's addresses look private, but lead through its tunnel. */
const tailnet = 'fd7a:115c:a1e0::/48';

/** @param text of `--interface`. @throws CommandError */
export function checkInterface(text: string): string {
  if (parseSubnet(text) || /^[a-z][\w.-]{0,14}$/i.test(text)) return text;
  throw new CommandError(`invalid --interface "${text}": give a name such as eth1, or a subnet such as 10.0.0.0/24`);
}

/** @param choice an interface's name, or a subnet. @returns the host's addresses that fit. */
export function chosenAddresses({ addresses, links }: Facts, choice: string): string[] {
  return addresses.filter((address) => links.get(address) === choice || overlapsText(address, choice));
}

export function interfaceObstacles({ server, facts }: Host<'name'>, choice: string | undefined): string[] {
  if (choice === undefined || chosenAddresses(facts, choice).length > 0) return [];
  const all = facts.addresses.map((address) => `${address} on ${facts.links.get(address)}`);
  return [`${server.name} has no address for --interface ${choice}, but ${all.join(', ') || 'none at all'}`];
}

/** @returns the host's own addresses, and those at which ssh reaches it: behind 1:1 NAT, no link has the public one. */
export async function allAddresses({ server, facts }: Host<'destination'>, isNewSwarm: boolean): Promise<string[]> {
  // Only a jump host may know the name.
  const outer = await lookup(await server.destination(sshConfigurationMs), { all: true }).catch(() => []);
  const usable = outer.map(({ address }) => address).filter((address) => !/^(127\.|::1$|fe80:)/.test(address));
  return [...new Set([...facts.addresses, ...usable])].filter((each) => !isNewSwarm || !overlapsText(each, tailnet));
}
