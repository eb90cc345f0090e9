/** Rules that nft and both kinds of iptables wrote, and whether they need every packet. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { test } from 'node:test';
import { NetworkNamespace } from '@skein/netlink';
import { readFirewall } from './read.ts';
import { sampledRules } from './sampled.ts';

const nft = (rules: string, hook: string, more = ''): string =>
  `nft 'table inet mine { ${more} chain first { type filter hook ${hook} priority 0; ${rules}; }; }'`;
const forward = (rules: string, more = ''): string => nft(rules, 'forward', more);
/** The same rules in both kinds of iptables. */
const iptables = (...rules: string[]): string[] =>
  ['iptables', 'iptables-legacy'].map((command) => rules.map((rule) => `${command} ${rule}`).join(' && '));
const overLimit = 'limit rate over 10/second drop';
const quota = '-m quota --quota 1000 -j ACCEPT';
const established = '-m conntrack --ctstate RELATED,ESTABLISHED';

/** Asserts that each script has this many rules that the flow cache affects. */
function assertSampled(count: number, scripts: readonly string[]): void {
  const wrong: Record<string, unknown> = {};
  for (const script of scripts) {
    using host = NetworkNamespace.temporary();
    host.run(() => execSync(script));
    const firewall = readFirewall(host);
    const [sampled, { unread }] = [sampledRules(firewall), firewall];
    if (sampled.length !== count || unread.length > 0) wrong[script] = { sampled, unread };
  }
  assert.deepEqual(wrong, {});
}

test('the flow cache affects quotas, limits and rules that only count', () =>
  assertSampled(1, [
    forward('tcp dport 80 quota over 1 mbytes drop'),
    forward('quota name monthly drop', 'quota monthly { over 1 mbytes; };'),
    forward(`ct state established ${overLimit}`),
    forward(`tcp flags != syn ${overLimit}`),
    forward('ip daddr 172.18.0.2 counter'),
    forward('tcp dport 80 counter name web accept', 'counter web { };'),
    forward('update @clients { ip saddr counter }', 'set clients { type ipv4_addr; flags dynamic; };'),
    forward('tcp dport 80 jump slow', `chain slow { ${overLimit}; };`),
    nft(overLimit, 'prerouting'),
    nft(overLimit, 'postrouting'),
    ...iptables(`-A FORWARD -p tcp ${quota}`),
    ...iptables('-A FORWARD -p tcp ! --syn -m limit --limit 10/s -j ACCEPT'),
    forward(
      'tcp dport vmap @ports',
      `chain slow { ${overLimit}; }; map ports { type inet_service : verdict; elements = { 80 : jump slow }; };`,
    ),
    ...iptables('-A FORWARD -m string --algo bm --string secret -j DROP'),
    ...iptables('-t mangle -A POSTROUTING -d 172.18.0.2'),
    ...iptables('-N DOCKER-USER', '-A FORWARD -j DOCKER-USER', `-A DOCKER-USER ${quota}`),
  ]));

test('the flow cache affects the rules of bridges for routed packets', () => {
  const bridge = (rules: string, hook: string): string => nft(rules, hook).replace('inet', 'bridge');
  assertSampled(1, [
    ...['prerouting', 'input', 'output', 'postrouting'].map((hook) => bridge(`ether type ip ${overLimit}`, hook)),
    'ebtables-nft -A OUTPUT -p IPv4 -j CONTINUE',
  ]);
  assertSampled(0, [
    bridge(overLimit, 'forward'),
    bridge(`ether type arp ${overLimit}; meta protocol ip6 counter`, 'input'),
    'ebtables-nft -A OUTPUT -p IPv4 -j ACCEPT',
  ]);
});

test('the flow cache affects rules that some open connections still reach', () =>
  assertSampled(1, [
    forward(`${overLimit}; ct state established accept`),
    forward(`iifname eth1 ct state established accept; ${overLimit}`),
    forward(`iifname eth1 jump open; ${overLimit}`, 'chain open { ct state established accept; };'),
    forward(`jump open; ${overLimit}`, 'chain open { ct state established return; accept; };'),
    forward(`jump open; ${overLimit}`, 'chain open { iifname eth1 return; ct state established accept; };'),
    forward('ct state established accept', `chain later { type filter hook forward priority 1; ${overLimit}; };`),
    ...iptables('-N open', `-A open ${established} -j ACCEPT`, '-A FORWARD -i eth1 -j open', `-A FORWARD ${quota}`),
  ]));

test('the flow cache does not affect rules behind one that takes all open connections', () =>
  assertSampled(0, [
    forward(`ct state established,related counter accept; ${overLimit}; counter`),
    forward(`meta l4proto tcp ct state { established, related } accept; ${overLimit}`),
    forward(`ct state vmap { established : accept, invalid : drop }; ${overLimit}`),
    forward(`jump open; ${overLimit}`, 'chain open { ct state established accept; };'),
    forward('jump slow', `chain slow { ct state established return; ${overLimit}; };`),
    ...iptables(`-A FORWARD ${established} -j ACCEPT`, `-A FORWARD ${quota}`),
    ...iptables(`-A FORWARD -p tcp -m comment --comment 'open ones' ${established} -j ACCEPT`, `-A FORWARD ${quota}`),
    ...iptables('-N open', `-A open ${established} -j ACCEPT`, '-A FORWARD -j open', `-A FORWARD ${quota}`),
    ...iptables('-N slow', '-A FORWARD -j slow', `-A slow ${established} -j RETURN`, `-A slow ${quota}`),
  ]));

test('the flow cache does not affect rules for packets that it never takes', () =>
  assertSampled(0, [
    forward(`ct state new ${overLimit}; ct state != established counter`),
    forward(`tcp flags syn ${overLimit}; tcp flags & (fin | syn | rst | ack) == syn counter`),
    forward(`tcp flags rst ${overLimit}; tcp flags & (syn | ack) == syn | ack counter`),
    forward(`udp dport 53 ${overLimit}; meta l4proto udp counter; icmp type echo-request ${overLimit}`),
    forward(`ip6 saddr fd00::/8 ${overLimit}; meta nfproto ipv6 counter`),
    forward('ct state new jump slow', `chain slow { ${overLimit}; };`),
    forward('tcp dport 80 counter drop', `chain unused { ${overLimit}; };`),
    nft(overLimit, 'input'),
    ...iptables(`-A FORWARD -m conntrack --ctstate NEW ${quota}`),
    ...iptables(`-A FORWARD -p tcp --syn ${quota}`, `-A FORWARD -p tcp --tcp-flags SYN,ACK,FIN,RST RST ${quota}`),
    ...iptables(`-A FORWARD -p udp ${quota}`, `-A FORWARD ! -p tcp ${quota}`, `-A INPUT ${quota}`),
    ...iptables(`-A FORWARD -m comment --comment 'no -m limit here' -j DROP`),
  ]));

test('the flow cache does not affect NAT chains, which see only the first packet', () =>
  assertSampled(0, [
    `nft 'table ip nat { chain first { type nat hook prerouting priority 0; counter; }; }'`,
    `nft 'table ip mine { chain first { type nat hook postrouting priority 0; counter; limit rate 1/second masquerade; }; }'`,
    ...iptables('-t nat -A POSTROUTING -d 172.18.0.2'),
    ...iptables('-t nat -A PREROUTING -p tcp -m statistic --mode nth --every 2 --packet 0 -j DNAT --to 172.18.0.2'),
  ]));

test('a log with a limit takes a sample anyway', () =>
  assertSampled(0, [forward('limit rate 3/minute log'), ...iptables('-A FORWARD -m limit --limit 3/min -j LOG')]));
