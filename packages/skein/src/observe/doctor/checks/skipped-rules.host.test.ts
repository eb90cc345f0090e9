/** Rules that nft and both kinds of iptables wrote, and what the doctor says about them. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { NetworkNamespace } from '@skein/netlink';
import * as fc from 'fast-check';
import { iptablesChains } from '../../../net/user-rules/from-iptables.ts';
import { readFirewall } from '../../../net/user-rules/index.ts';
import { skippedRulesOf } from '../../facts/skipped-rules.ts';
import type { Snapshot } from '../../model/facts.ts';
import { diagnose } from '../diagnose.ts';

const recorded = JSON.parse(readFileSync(new URL('../fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const nft = (rules: string, hook = 'input', more = ''): string =>
  `nft 'table inet mine { ${more} chain first { type filter hook ${hook} priority 0; ${rules}; }; }'`;
const tunnel = '-p udp --dport 4789';
const vni = `-m u32 --u32 '0>>22&0x3C@12&0xFFFFFF00=1048832'`;

/** @returns the findings, a line each, after the first host has run the script. */
function findings(script: string, { arrives = true, isFast = true } = {}): string {
  using host = NetworkNamespace.temporary();
  host.run(() => execSync(script));
  const [first, second] = recorded.hosts;
  assert.ok(first && second);
  const address = second.node.dataPath;
  const skippedRules = skippedRulesOf(readFirewall(host), 4789, isFast ? [address] : []);
  const tunnels = [{ address, network: 'shop', path: 'kernel', arrives, size: 1450, largest: 1450 } as const];
  const found = diagnose({ ...recorded, hosts: [{ ...first, skippedRules, tunnels }, second] }, ['tunnel', 'ports']);
  return found.map(({ severity, subject, cause, remedy }) => `${severity} ${subject}: ${cause}: ${remedy}`).join('\n');
}

test('rules that drop a part of a tunnel are reported while the fast path carries one', () => {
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
    assert.match(findings(script), expected, script);
    assert.equal(findings(script, { isFast: false }), '', script);
  }
});

test('the doctor does not report usual firewalls', () => {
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
    assert.equal(findings(script), '', script);
});

test('the finding of a blocked tunnel names the rule that the fast path bypasses', () => {
  for (const [script, rule] of [
    [nft('ip daddr 172.31.1.106 udp dport 4789 drop', 'output'), 'table inet mine, chain first, handle 2'],
    [`iptables -A INPUT ${tunnel} -m policy --dir in --pol none -j DROP`, 'iptables-nft -t filter -A INPUT'],
  ] as const) {
    assert.match(
      findings(script, { arrives: false }),
      new RegExp(`^fail .* on node1 bypasses ${rule}.*; possible causes: a rule of node1 drops UDP 4789`),
    );
    assert.doesNotMatch(findings(script, { arrives: false, isFast: false }), /fast.path/);
  }
});

test('rules in DOCKER-USER of iptables-legacy are reported until the remedy is applied', () => {
  const script = 'iptables-legacy -N DOCKER-USER && iptables-legacy -A DOCKER-USER -i eth0 -j DROP';
  const found = findings(script, { isFast: false });
  assert.match(found, /^warn node1: the rules in the chain DOCKER-USER of iptables-legacy have no effect/);
  assert.equal(findings(`${script} && ${found.split(': ').at(-1)}`), '');
});

test('no comment changes the meaning of a rule', async () => {
  const comments = fc.string({
    unit: fc.constantFrom(' -j ACCEPT ', ' -m limit ', ' ! --dport 1 ', '\\"', '\\\\', '*'),
  });
  const property = fc.property(comments, (comment) => {
    const saved = `*filter\n:INPUT ACCEPT\n-A INPUT -m comment --comment "${comment}" ${tunnel} -j DROP`;
    const chains = new Map(iptablesChains(saved, 'iptables').map((chain) => [chain.name, chain]));
    const found = skippedRulesOf({ chains, unread: [] }, 4789, ['192.0.2.1']).tunnel;
    assert.deepEqual(
      found.map(({ isSelective }) => isSelective),
      [false],
    );
  });
  await fc.assert(property);
});
