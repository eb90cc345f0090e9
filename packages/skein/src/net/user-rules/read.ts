/** Lists the rules of other programs. */
import { execFileSync } from 'node:child_process';
import { legacyTablesDigest, type NetworkNamespace, Nftables, type NftObject, type NftTable } from '@skein/netlink';
import { errorText } from '../../base/index.ts';
import { iptablesChains } from './from-iptables.ts';
import { type Elements, nftChains } from './from-nft.ts';
import type { Chain, Firewall } from './rule.ts';

const saveOptions = { timeout: 5_000, maxBuffer: 64 * 1024 * 1024, encoding: 'utf8', stdio: 'pipe' } as const;
const commands = { ip: 'iptables', ip6: 'ip6tables' } as const;
const iptablesTables = ['raw', 'mangle', 'nat', 'filter', 'security'];

/** The names of all of Skein's tables begin with `skein`. */
export const foreignTableNames = (nft: Nftables): NftTable[] =>
  nft.tables().filter(({ family, name }) => family !== 'arp' && !name.startsWith('skein'));

/** The namespace must stay open while the result is in use, because sets are listed when an answer needs them. */
export function readFirewall(host: NetworkNamespace): Firewall {
  const unread: string[] = [];
  const attempt = (command: string, read: () => Chain[]): Chain[] => {
    try {
      return read();
    } catch (error) {
      unread.push(`${command}: ${errorText(error)}`);
      return [];
    }
  };
  const save = (command: string): Chain[] =>
    iptablesChains(
      host.run(() => execFileSync(`${command}-save`, saveOptions)),
      command,
    );
  const saved = new Map<string, Chain[]>();
  const elements: Elements = (kind, set) => {
    using nft = Nftables.open(host);
    return nft.elements(kind, set);
  };
  const current = attempt('nft', () => {
    using nft = Nftables.open(host);
    return foreignTableNames(nft).flatMap(({ family, name }) => {
      const objects = nft.list({ family, name }, { terse: true });
      const isOfIptables = (family === 'ip' || family === 'ip6') && iptablesTables.includes(name);
      if (!isOfIptables || !objects.some(hasExtension)) return nftChains(objects, elements);
      const command = `${commands[family]}-nft`;
      const all = saved.getOrInsertComputed(command, () => attempt(`${command}-save`, () => save(command)));
      const chains = all.filter((chain) => chain.name.startsWith(`${command} -t ${name} `));
      // iptables prints nothing of a table that also has rules which only nft can express.
      return chains.length > 0 ? chains : nftChains(objects, elements);
    });
  });
  const legacy = (['ip', 'ip6'] as const).flatMap((family) => {
    const command = `${commands[family]}-legacy`;
    const hasTables = (): boolean => legacyTablesDigest(host, family === 'ip' ? 'ipv4' : 'ipv6') !== '';
    return attempt(`${command}-save`, () => (hasTables() ? save(command) : []));
  });
  return { chains: new Map([...current, ...legacy].map((chain) => [chain.name, chain])), unread };
}

/** libnftables does not show the arguments of iptables' extensions. */
const hasExtension = (object: NftObject): boolean =>
  'rule' in object && object.rule.expr.some((statement) => 'xt' in statement);
