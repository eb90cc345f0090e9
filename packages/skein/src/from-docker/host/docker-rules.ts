/** Picks dockerd's own rules from the output of iptables-save. DOCKER-USER and the user's other rules stay. */

const ownChain = /^DOCKER(-(INGRESS|ISOLATION(-STAGE-[12])?|FORWARD|BRIDGE|CT|INTERNAL))?$/;

/** The rules that dockerd writes into the built-in chains, with B for one of its bridges (moby libnetwork/drivers/bridge). */
const ownRules: Readonly<Record<string, RegExp>> = {
  filter:
    /^FORWARD (-o B -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT|-i B ! -o B -j ACCEPT|-i B -o B -j (ACCEPT|DROP)|-o B -m set --match-set docker-\S+ .*)$/,
  nat: /^POSTROUTING (-s \S+ ! -o B|-o B -m addrtype --src-type LOCAL) -j (MASQUERADE|SNAT --to-source \S+)$/,
  raw: /^PREROUTING -d \S+ ! -i B .*-j DROP$/,
};

/** @returns input for `iptables-restore --noflush` that deletes them; '' if there are none. */
export function removalOfDockerRules(saved: string, bridges: readonly string[]): string {
  const tables = saved.split(/^\*/m).slice(1);
  return tables.map((table) => removalIn(table.split('\n'), bridges)).join('');
}

function removalIn([table = '', ...lines]: readonly string[], bridges: readonly string[]): string {
  const chains = lines.flatMap((line) => /^:(\S+)/.exec(line)?.[1] ?? []).filter((name) => ownChain.test(name));
  const isOwn = (rule: string): boolean => {
    const [chain = ''] = rule.split(' ');
    if (chains.includes(chain)) return false;
    if (chains.includes(/ -[jg] (\S+)$/.exec(rule)?.[1] ?? '')) return true;
    const general = rule.replace(/( -[io] )(\S+)/g, (all, flag, link) => (bridges.includes(link) ? `${flag}B` : all));
    return ownRules[table]?.test(general) ?? false;
  };
  const rules = lines.flatMap((line) => /^-A (.*)$/.exec(line)?.[1] ?? []).filter(isOwn);
  const commands = [
    ...rules.map((rule) => `-D ${rule}`),
    ...chains.map((chain) => `-F ${chain}`),
    ...chains.map((chain) => `-X ${chain}`),
  ];
  return commands.length === 0 ? '' : [`*${table}`, ...commands, 'COMMIT', ''].join('\n');
}
