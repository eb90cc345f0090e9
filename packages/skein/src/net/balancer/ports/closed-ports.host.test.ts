/** Rules that nft and both kinds of iptables wrote, and the ports that they close for IPv6. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { test } from 'node:test';
import { NetworkNamespace } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { bridgeGroup } from '../../local/index.ts';
import { UserRules } from '../../user-rules/index.ts';
import { ClosedPorts } from './closed-ports.ts';
import { portsIn } from './port-ranges.ts';
import { Reservations } from './reservations.ts';

const links = `ip -batch - <<END
link add eth0 type bridge
link add wg0 type bridge
link add br0 group ${bridgeGroup} type bridge
address add 192.0.2.1/24 dev eth0
address add 2001:db8::1/64 dev eth0
address add 10.9.0.1/24 dev wg0
address add fd00:9::1/64 dev wg0
address add 172.18.0.1/16 dev br0
END`;
const published = { protocol: 'tcp', publishedPort: 8080, targetPort: 80, bridge: 'br0' } as const;

/** @returns the links on which port 8080 is closed: while the relay serves it, and while it is forwarded. */
function closedBy(script: string): string {
  using host = NetworkNamespace.temporary();
  host.run(() => execSync(`set -e\n${links}\n${script}`));
  const logger = silentLogger();
  using userRules = new UserRules(host, logger);
  using reservations = new Reservations(host, { logger });
  using ports = new ClosedPorts('skein-test', { host, userRules, reservations, logger });
  const closed = [[], [{ ...published, address: 'fd00:18::2' }]].map((ipv6) => {
    ports.apply([{ protocol: 'tcp', address: '0.0.0.0', port: 8080 }], [{ ...published, address: '172.18.0.2' }], ipv6);
    return ports.inspect().flatMap((port) => port.links);
  });
  host.run(() => execSync('nft add table ip other'));
  assert.equal(ports.repair(), false, 'the kernel lists the table as it was written');
  return closed.join(' | ');
}

function assertClosed(expected: string, scripts: readonly string[]): void {
  const wrong = scripts.map((script) => [script, closedBy(script)]).filter(([, closed]) => closed !== expected);
  assert.deepEqual(wrong, []);
}

const nft = (rules: string, hook = 'forward priority 0', more = '', family = 'inet'): string =>
  `nft 'table ${family} mine { ${more} chain first { type filter hook ${hook}; ${rules}; }; }'`;
/** The same rules in both kinds of iptables. */
const iptables = (...rules: string[]): string[] =>
  ['iptables', 'iptables-legacy'].map((command) => rules.map((rule) => `${command} ${rule}`).join('\n'));
const inUserChain = (...rules: string[]): string[] =>
  iptables('-N DOCKER-USER', '-A FORWARD -j DOCKER-USER', ...rules.map((rule) => `-A DOCKER-USER ${rule}`));
const ofGuide = '-i eth0 -p tcp -m conntrack --ctorigdstport 8080 --ctdir ORIGINAL ! -s 198.51.100.0/24 -j DROP';
const friends = 'set friends { type ipv4_addr; elements = { 198.51.100.7 }; };';
const portSet = 'set ports { type inet_service; elements = { 22, 80 }; };';

test('rules that admit only some IPv4 clients close IPv6 on their link', () =>
  assertClosed('eth0 | eth0', [
    ...inUserChain(ofGuide),
    ...inUserChain('-s 198.51.100.7 -j RETURN', '-m state --state ESTABLISHED -j RETURN', '-i eth+ -j REJECT'),
    ...inUserChain('-i wg0 -j RETURN', '-p tcp -m multiport --dports 70:90,443 --syn -d 172.16.0.0/12 -j DROP'),
    ...inUserChain('-m conntrack --ctorigdst 192.0.2.1 -m iprange ! --src-range 10.0.0.1-10.0.0.9 -j DROP'),
    ...iptables('-t raw -A PREROUTING -d 192.0.2.1 -p tcp --dport 8080 -j DROP'),
    ...iptables('-N deny', '-A deny -j LOG', '-A deny -j DROP', '-t filter -A FORWARD -i eth0 -g deny'),
    ...iptables('-P FORWARD DROP', '-A FORWARD ! -i eth0 -j ACCEPT'),
    nft('iifname eth0 ip saddr { 0.0.0.0-192.0.1.255, 192.0.3.0-255.255.255.255 } drop'),
    nft('iifname eth0 ip saddr 0.0.0.0/1 drop; iifname eth0 ip saddr 128.0.0.0/1 drop'),
    nft('iifname eth0 ip saddr != @friends tcp dport @ports drop', undefined, friends + portSet),
    nft('iif eth0 meta l4proto tcp ct original proto-dst 8000-8100 reject', undefined, '', 'ip'),
    nft('iifname vmap { eth0 : jump outer }', undefined, 'chain outer { ip protocol tcp tcp dport < 1024 drop; };'),
    nft('ip daddr . tcp dport { 192.0.2.1 . 8080 } drop', 'prerouting priority -200'),
  ]));

test('a rule that may drop closes IPv6, and one that may accept does not open it', () =>
  assertClosed('eth0,wg0 | eth0,wg0', [
    ...inUserChain('-m mark --mark 7 -j DROP'),
    ...inUserChain('-m mark --mark 7 -j RETURN', '-j DROP'),
    nft('meta hour "01:00"-"05:00" drop', undefined, '', 'ip'),
    `iptables -A FORWARD -m comment --comment x -j REJECT; nft add rule ip filter FORWARD ct mark set numgen inc mod 2`,
  ]));

test('bans, limits, checks of packets and rules for other traffic leave IPv6 open', () =>
  assertClosed(' | ', [
    'true',
    ...inUserChain('-s 198.51.100.7 -j REJECT', '-s 10.0.0.0/8 -j DROP', '-j RETURN'),
    ...inUserChain(ofGuide.replace('8080', '8081'), ofGuide.replace('tcp', 'udp'), '-p tcp --dport 8080 -j DROP'),
    ...inUserChain('-d 172.18.0.3 -j DROP', '-i br0 -o eth0 -j DROP', '-o virbr0 -j REJECT'),
    ...inUserChain('-m conntrack --ctstate INVALID -j DROP', '-p tcp ! --syn -m state --state NEW -j DROP'),
    ...inUserChain('-p tcp --tcp-flags ALL NONE -j DROP', '-p tcp --tcp-flags ALL ALL -j DROP', '-f -j DROP'),
    ...inUserChain('-m limit --limit 9/s --limit-burst 20 -j RETURN', '-j DROP'),
    ...inUserChain('-m connlimit --connlimit-above 9 -j DROP', '-m recent --update --seconds 9 --hitcount 5 -j DROP'),
    ...iptables('-P INPUT DROP', '-P FORWARD DROP', `-A FORWARD -m devgroup --dst-group ${bridgeGroup} -j ACCEPT`),
    ...iptables('-t raw -A PREROUTING -m rpfilter --invert -j DROP'),
    nft('ip saddr @friends drop; tcp dport 8080 drop; tcp dport != @ports drop', undefined, friends + portSet),
    nft('ct state vmap { established : accept, invalid : drop }; ct status dnat accept; reject'),
    nft(
      'tcp flags & (fin | syn) == fin | syn drop; tcp flags != syn ct state new drop; ip frag-off & 0x1fff != 0 drop',
    ),
    nft('ip saddr { 10.0.0.0/8, 224.0.0.0/3 } drop'),
    nft('limit rate over 9/second drop; meter flood { ip saddr ct count over 9 } drop'),
    nft('fib saddr . iif oif missing drop', 'prerouting priority -300'),
  ]));

test("the user's IPv6 rules take over on the way where they stop a stranger", () => {
  const limit = '-i eth0 -p tcp -m conntrack --ctorigdstport 8080 ! -s 2001:db8:1::/48 -j DROP';
  const withRules = (rule: string): string[] =>
    ['ip6tables', 'ip6tables-legacy'].map((command) => `iptables -A FORWARD ${ofGuide}; ${command} ${rule}`);
  assertClosed(' | ', withRules('-t mangle -A PREROUTING -i eth0 -p tcp --dport 8080 ! -s 2000::/3 -j DROP'));
  assertClosed('eth0 | ', [...withRules(`-A FORWARD ${limit}`), nft('iifname eth0 tcp dport 80 drop')]);
  assertClosed(' | eth0', withRules(`-A INPUT ${limit}`));
  assertClosed('eth0 | eth0', withRules('-A INPUT -p tcp --dport 8080 -j ACCEPT'));
});

test('a link with IPv6 alone is closed with the others', () =>
  assertClosed('eth0,wg0 | eth0,wg0', [`ip -4 address flush dev wg0; iptables -A FORWARD ${ofGuide}`]));

test('a range of ports at one address needs one rule for each way', () => {
  using host = NetworkNamespace.temporary();
  const run = (script: string): string => String(host.run(() => execSync(script)));
  run(`${links}\niptables -A FORWARD -i eth0 -j DROP`);
  const logger = silentLogger();
  using userRules = new UserRules(host, logger);
  using reservations = new Reservations(host, { logger });
  using ports = new ClosedPorts('skein-test', { host, userRules, reservations, logger });
  const numbers = portsIn({ protocol: 'udp', first: 10_000, last: 19_999 });
  ports.apply(
    numbers.map((port) => ({ protocol: 'udp', address: '2001:db8::1', port })),
    numbers.map((port) => ({
      ...published,
      protocol: 'udp',
      publishedPort: port,
      targetPort: port,
      address: '172.18.0.2',
    })),
    [],
  );
  assert.equal(run('nft list ruleset ip6').match(/daddr 2001:db8::1 .* 10000-19999 goto closed/g)?.length, 2);
  run('nft add table ip other');
  assert.equal(ports.repair(), false);
});
