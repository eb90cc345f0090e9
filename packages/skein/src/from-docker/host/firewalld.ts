/** dockerd tells firewalld about its bridges, and Skein does not. Without a zone, containers cannot connect to the outside. */
import { spawnSync } from 'node:child_process';
import { Nftables } from '@skein/netlink';
import { type Finding, refusal } from '../findings.ts';

const timeoutMs = 60_000;

/** @returns the answer; undefined for "no", or if firewalld cannot be asked. */
function firewallCmd(...words: string[]): string | undefined {
  const { status, stdout } = spawnSync('firewall-cmd', words, { encoding: 'utf8', timeout: timeoutMs });
  return status === 0 ? stdout.trim() : undefined;
}

function hasFirewalldRules(): boolean {
  using nft = Nftables.open();
  return nft.tables().some(({ name }) => name === 'firewalld');
}

/** @param bridges that Skein will have. `br-+` stands for all names that begin with `br-`. */
export function checkFirewalld(bridges: readonly string[]): Finding[] {
  if (firewallCmd('--state') === undefined && !hasFirewalldRules()) return [];
  if (firewallCmd('--get-default-zone') === 'trusted') return [];
  const hasZone = (name: string): boolean =>
    [[], ['--permanent']].every((when) => firewallCmd(...when, `--get-zone-of-interface=${name}`) !== undefined);
  const missing = bridges.filter((name) => !hasZone(name));
  if (missing.length === 0) return [];
  // dockerd does not start while one of its bridges is in another zone than its own, and the way back needs it.
  const zone = firewallCmd('--permanent', '--get-zones')?.split(/\s+/).includes('docker') ? 'docker' : 'trusted';
  const remedy = `firewall-cmd --permanent --zone=${zone} ${missing.map((name) => `--add-interface=${name}`).join(' ')} && firewall-cmd --reload`;
  return [refusal(`firewalld would reject what containers send to the outside. Give their bridges a zone: ${remedy}`)];
}
