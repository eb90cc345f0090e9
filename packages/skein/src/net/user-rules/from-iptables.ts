/** Reads the output of iptables-save. Pure. */
import { isIP } from 'node:net';
import type { NftExpression } from '@skein/netlink';
import {
  type Chain,
  type Condition,
  factIn,
  forValues,
  ifHarmless,
  negated,
  type Packet,
  type Rule,
  some,
  stranger,
  tcpFlags,
  unknown,
} from './rule.ts';

const selective = / -m (limit|hashlimit|connlimit|quota|statistic|length|string|u32|bpf) /;
const needy = / -m (hashlimit|recent|quota2?|statistic|length|string|u32|bpf|connbytes|nfacct) | -j (NFQUEUE|TEE) /;
/** NF_IP_PRI_*, linux/netfilter_ipv4.h. Only the order before and after `nat` matters. */
const priorities: Readonly<Record<string, number>> = { raw: -300, mangle: -150, nat: -100 };

const verdicts: Readonly<Record<string, Rule['verdict']>> = {
  ...{ ACCEPT: 'accept', RETURN: 'return', DROP: 'drop', REJECT: 'drop', TARPIT: 'drop' },
  ...{ QUEUE: 'queue', NFQUEUE: 'queue', SYNPROXY: 'queue' },
  ...{ DNAT: 'translate', SNAT: 'translate', MASQUERADE: 'translate', REDIRECT: 'translate' },
};

function addressesOf(text: string): NftExpression {
  const [addr = '', length] = text.split('/');
  if (text.includes('-')) return { range: text.split('-') };
  if (length === undefined) return addr;
  // A mask with gaps is not understood.
  return isIP(length) ? {} : { prefix: { addr, len: Number(length) } };
}

const portsOf = (text: string): NftExpression =>
  text.split(',').map((each) => (each.includes(':') ? { range: each.split(':').map(Number) } : Number(each)));
const wordsOf = (text: string): string[] => text.toLowerCase().split(',');

type Option = (first: string, second: string) => Condition;
const fact =
  (name: keyof Packet, read: (text: string) => NftExpression): Option =>
  (text) =>
    factIn(name, read(text));
const linkOf = (text: string): string => text.replace(/\*$/, '\\*').replace(/\+$/, '*');
const isListed: Condition = ({ saddr }) => (saddr === stranger ? false : undefined);
const states: Option = (text) => {
  const each = wordsOf(text).map((word) => (word === 'dnat' ? factIn('isTranslated', true) : factIn('state', word)));
  return (packet) => some(each.map((condition) => condition(packet)));
};
const hasFlags: Option = (mask, set) => (packet) =>
  forValues(packet.flags, (flags) => (flags & tcpFlags(mask)) === tcpFlags(set));
const group =
  (name: keyof Packet): Option =>
  (text) =>
    text.includes('/') ? unknown : factIn(name, Number(text));
const harmless =
  (answer: boolean): Option =>
  () =>
    ifHarmless(answer);

const options: Readonly<Record<string, Option>> = {
  '-p': fact('protocol', String),
  '--ctproto': fact('protocol', (text) => ({ 6: 'tcp', 17: 'udp' })[text] ?? text),
  '-i': fact('iif', linkOf),
  '-o': fact('oif', linkOf),
  '--src-group': group('iifgroup'),
  '--dst-group': group('oifgroup'),
  '-s': fact('saddr', addressesOf),
  '--src-range': fact('saddr', addressesOf),
  '--ctorigsrc': fact('saddr', addressesOf),
  '--mac-source': () => isListed,
  '--source-country': () => isListed,
  '--match-set': (_name, sides) => (sides.startsWith('src') ? isListed : unknown),
  '-d': fact('daddr', addressesOf),
  '--dst-range': fact('daddr', addressesOf),
  '--ctorigdst': fact('originalDaddr', addressesOf),
  '--src-type': fact('saddrType', wordsOf),
  '--dst-type': fact('daddrType', wordsOf),
  '--dport': fact('dport', portsOf),
  '--dports': fact('dport', portsOf),
  '--ports': fact('dport', portsOf),
  '--ctorigdstport': fact('originalDport', portsOf),
  '--ctdir': fact('direction', wordsOf),
  '--state': states,
  '--ctstate': states,
  '--tcp-flags': hasFlags,
  '--pkt-type': (type) => ifHarmless(type === 'unicast'),
  '--pol': (policy) => ifHarmless(policy === 'none'),
  ...Object.fromEntries(
    '--limit --hashlimit --hashlimit-upto --connlimit-upto --quota --set --mss'
      .split(' ')
      .map((name) => [name, harmless(true)]),
  ),
  ...Object.fromEntries(
    '-f --hashlimit-above --connlimit-above --rcheck --update --remove --string --hex-string --physdev-is-bridged'
      .split(' ')
      .map((name) => [name, harmless(false)]),
  ),
};

/** Options that only adjust another one. */
const adjustments =
  /^--(comment|(limit|hashlimit|connlimit)-.*|seconds|hitcount|name|mask|rsource|rdest|rttl|reap|algo|from|to|icase|dir|validmark|loose|invert)$/;

/** @param command shows these rules: `iptables-nft` or `ip6tables-legacy`. */
export function iptablesChains(saved: string, command: string): Chain[] {
  const family = command.startsWith('ip6') ? 'ip6' : 'ip';
  const chains = new Map<string, Chain & { readonly rules: Rule[] }>();
  let table = '';
  const nameOf = (chain: string): string => `${command} -t ${table} ${chain}`;
  for (const line of saved.split('\n')) {
    if (line.startsWith('*')) table = line.slice(1);
    const [, declared, policy] = /^:(\S+) (\S+)/.exec(line) ?? [];
    if (declared !== undefined) {
      const [priority, isNat] = [priorities[table] ?? 0, table === 'nat'];
      const hook = { name: declared.toLowerCase(), priority, isNat, drops: policy === 'DROP' };
      const name = nameOf(declared);
      chains.set(name, { name, family, hook: policy === '-' ? undefined : hook, rules: [] });
    }
    // Comments and log prefixes may look like options.
    const text = `${line.replace(/"(\\.|[^"\\])*"/g, '""').replace(/ --comment \S+/g, '')} `;
    const [, chain, matching = '', how, target = ''] = /^-A (\S+)(.*?)(?: -([jg]) (\S+) .*)?$/.exec(text) ?? [];
    if (chain === undefined) continue;
    const calls = chains.has(nameOf(target)) ? nameOf(target) : undefined;
    const call = how === 'g' ? 'goto' : 'jump';
    chains.get(nameOf(chain))?.rules.push({
      place: `${command} -t ${table} ${line}`,
      conditions: conditionsOf(matching),
      verdict: calls ? call : verdicts[target],
      calls,
      // A rule without a target only counts.
      needsAll: target === '' || needy.test(text) || (/ -m limit /.test(text) && !/^(NF)?LOG$/.test(target)),
      // dockerd's rules for its encrypted networks have a VNI, but Skein's fast path never carries those.
      isSelective: selective.test(text) && !isOfEncryptedNetwork(line, saved),
    });
  }
  return [...chains.values()];
}

function conditionsOf(text: string): Condition[] {
  const words = text.matchAll(/ (! )?(-\S+)(?: ([^-!\s]\S*))?(?: ([^-!\s]\S*))?/g);
  return [...words].flatMap(([, isNegated, name = '', first = '', second = '']) => {
    if (name === '-m' && first === 'rpfilter') return ifHarmless(!text.includes(' --invert'));
    if (name === '-m') return first === 'socket' ? unknown : [];
    const condition = options[name]?.(first, second);
    if (condition === undefined) return adjustments.test(name) ? [] : unknown;
    return isNegated ? negated(condition) : condition;
  });
}

/** dockerd pairs the rule that drops a VNI's plaintext with one that marks its packets for IPsec. */
function isOfEncryptedNetwork(line: string, saved: string): boolean {
  const vni = /-m (u32 --u32|bpf --bytecode) "[^"]*"/.exec(line)?.[0];
  return vni !== undefined && saved.includes(`${vni} -j MARK --set-xmark 0xd0c4e3/`);
}
