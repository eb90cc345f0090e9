/** Rules that nft and both kinds of iptables wrote, and what the doctor says about them. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { NetworkNamespace } from '@skein/netlink';
import * as fc from 'fast-check';
import { diagnose } from '../doctor/diagnose.ts';
import type { Snapshot } from '../doctor/facts.ts';
import { outlineIptables } from './rule-outlines.ts';
import { skippedRulesOf } from './skipped-rules.ts';

const recorded = JSON.parse(
  readFileSync(new URL('../doctor/fixtures/two-nodes.json', import.meta.url), 'utf8'),
) as Snapshot;
const nft = (rules: string, hook = 'input', more = ''): string =>
  `nft 'table inet mine { ${more} chain first { type filter hook ${hook} priority 0; ${rules}; }; }'`;
const tunnel = '-p udp --dport 4789';
const vni = `-m u32 --u32 '0>>22&0x3C@12&0xFFFFFF00=1048832'`;

/** @returns the findings, a line each, after the first host has run the script. */
async function findings(script: string, { arrives = true, isFast = true, caches = false } = {}): Promise<string> {
  using host = NetworkNamespace.temporary();
  host.run(() => execSync(script));
  const [first, second] = recorded.hosts;
  assert.ok(first && second);
  const address = second.node.dataPath;
  const skippedRules = await skippedRulesOf(host, 4789, isFast ? [address] : [], caches);
  const tunnels = [{ address, network: 'shop', path: 'kernel', arrives, size: 1450, largest: 1450 } as const];
  const found = diagnose({ ...recorded, hosts: [{ ...first, skippedRules, tunnels }, second] }, ['tunnel', 'ports']);
  return found.map(({ severity, subject, cause, remedy }) => `${severity} ${subject}: ${cause}: ${remedy}`).join('\n');
}

test('rules that drop a part of a tunnel are reported while the fast path carries one', async () => {
  for (const script of [
    nft('udp dport 4789 limit rate over 1000/second drop'),
    nft('udp dport { 53, 4789 } @th,96,24 4097 drop', 'postrouting'),
    nft('udp dport @ports meta length > 900 drop', 'input', 'set ports { type inet_service; elements = { 4789 }; };'),
    nft('udp dport 4789 jump slow', 'input', 'chain slow { limit rate 10/second accept; drop; };'),
    `iptables -A INPUT ${tunnel} -m limit --limit 10/s -j ACCEPT`,
    `iptables -A OUTPUT -p udp -m multiport --dports 53,4000:5000 -m length --length 900:1500 -j REJECT`,
    `iptables-legacy -t raw -A PREROUTING ${tunnel} ${vni} -j DROP`,
  ]) {
    const expected = /^warn node1: the fast path bypasses a firewall rule for UDP 4789: [^;\n]+ --fast-path=off$/;
    assert.match(await findings(script), expected, script);
    assert.equal(await findings(script, { isFast: false }), '', script);
  }
});

test('usual firewalls are no finding', async () => {
  for (const script of [
    nft('udp dport 4789 ip saddr != 172.31.1.0/24 drop'),
    nft('udp dport 4789 limit rate 1/second log; udp dport 4789 accept; limit rate 1/second reject'),
    nft('tcp dport 4789 limit rate over 1/second drop; udp dport != 4789 limit rate over 1/second drop'),
    nft('udp dport 4789 limit rate over 1/second drop', 'forward'),
    `iptables -A INPUT ${tunnel} ! -s 172.31.1.0/24 -m comment --comment 'no -m limit here' -j REJECT`,
    `iptables -N unused && iptables -A unused ${tunnel} ${vni} -j DROP`,
    // An encrypted network of dockerd.
    `iptables -A INPUT ${tunnel} ${vni} -j DROP && iptables -t mangle -A OUTPUT ${tunnel} ${vni} -j MARK --set-mark 13681891`,
  ])
    assert.equal(await findings(script), '', script);
});

test('the finding of a blocked tunnel names the rule that the fast path bypasses', async () => {
  for (const [script, rule] of [
    [nft('ip daddr 172.31.1.106 udp dport 4789 drop', 'output'), 'table inet mine, chain first, handle 2'],
    [`iptables -A INPUT ${tunnel} -m policy --dir in --pol none -j DROP`, 'iptables-nft -t filter -A INPUT'],
  ] as const) {
    assert.match(
      await findings(script, { arrives: false }),
      new RegExp(`^fail .* on node1 bypasses ${rule}.*; possible causes: a rule of node1 drops UDP 4789`),
    );
    assert.doesNotMatch(await findings(script, { arrives: false, isFast: false }), /fast.path/);
  }
});

test('rules in DOCKER-USER of iptables-legacy are reported until the remedy is applied', async () => {
  const script = 'iptables-legacy -N DOCKER-USER && iptables-legacy -A DOCKER-USER -i eth0 -j DROP';
  const found = await findings(script, { isFast: false });
  assert.match(found, /^warn node1: the rules in the chain DOCKER-USER of iptables-legacy have no effect/);
  assert.equal(await findings(`${script} && ${found.split(': ').at(-1)}`), '');
});

const forward = (rules: string, more = ''): string => nft(rules, 'forward', more);
/** The same rules in both kinds of iptables. */
const iptables = (...rules: string[]): string[] =>
  ['iptables', 'iptables-legacy'].map((command) => rules.map((rule) => `${command} ${rule}`).join(' && '));
const overLimit = 'limit rate over 10/second drop';
const quota = '-m quota --quota 1000 -j ACCEPT';
const established = '-m conntrack --ctstate RELATED,ESTABLISHED';

/** Asserts that each script has this many rules that the flow cache affects. */
async function assertSampled(count: number, scripts: readonly string[]): Promise<void> {
  const wrong: Record<string, unknown> = {};
  for (const script of scripts) {
    using host = NetworkNamespace.temporary();
    host.run(() => execSync(script));
    const { sampled, unread } = await skippedRulesOf(host, 4789, [], true);
    if (sampled?.length !== count || unread.length > 0) wrong[script] = { sampled, unread };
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
    ...iptables('-t mangle -A POSTROUTING -d 172.18.0.2'),
    ...iptables('-N DOCKER-USER', '-A FORWARD -j DOCKER-USER', `-A DOCKER-USER ${quota}`),
  ]));

test('the flow cache affects the rules of bridges for routed packets', async () => {
  const bridge = (rules: string, hook: string): string => nft(rules, hook).replace('inet', 'bridge');
  await assertSampled(1, [
    ...['prerouting', 'input', 'output', 'postrouting'].map((hook) => bridge(`ether type ip ${overLimit}`, hook)),
    'ebtables-nft -A OUTPUT -p IPv4 -j CONTINUE',
  ]);
  await assertSampled(0, [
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

test('the doctor names the rules that see a sample, and only while the flow cache is in use', async () => {
  const script = `${forward(overLimit)} && iptables-legacy -A FORWARD ${quota}`;
  assert.equal(
    await findings(script, { isFast: false, caches: true }),
    'warn node1: the flow cache shows firewall rules only a sample of the packets: ' +
      `table inet mine, chain first, handle 2; iptables-legacy -t filter -A FORWARD ${quota}: ` +
      'to apply the rules to all packets, set "flow-cache": false in daemon.json on node1, and restart skeind',
  );
  for (const isFast of [true, false]) assert.equal(await findings(script, { isFast }), '');
  assert.equal(await findings(forward('tcp dport 80 drop'), { caches: true }), '');
});

test('no comment changes the meaning of a rule', async () => {
  const comments = fc.string({
    unit: fc.constantFrom(' -j ACCEPT ', ' -m limit ', ' ! --dport 1 ', '\\"', '\\\\', '*'),
  });
  const property = fc.property(comments, (comment) => {
    const [rule] = outlineIptables(`-A INPUT -m comment --comment "${comment}" ${tunnel} -j DROP`, 'iptables', 4789);
    assert.deepEqual([rule?.port, rule?.verdict, rule?.isSelective], ['named', 'drop', false]);
  });
  await fc.assert(property);
});
