import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Conntrack, readSysctl, tcpServerIn, writeSysctl } from '@skein/netlink';
import * as fc from 'fast-check';
import { eventually, isLong, testSeed } from '../../../base/testing.ts';
import { forgetUntracked } from '../../flow-cache/admission.ts';
import { addBridge, client, defaultRoute, startBalancer, targetPort, taskAddress } from '../mesh/testing.ts';
import { type TestSegment, ToldGossip } from '../testing.ts';
import { addTask, answers, Conversation, mapAt, record, run, tcpScene, tracked, withTcpPorts } from './testing.ts';

const on = { cachesFlows: true };
/** The documented time in which a rule stops a connection. */
const stopMs = 200;
const flowsOf = (segment: TestSegment) => mapAt(segment.get('host'), 'lan', 'skein_arrive', 'flows');

/** A usual firewall, with a chain for further rules. A counter without a verdict would turn the cache off. @returns a function that reads a counter. */
function firewall(segment: TestSegment) {
  const host = segment.get('host');
  run(
    host,
    `nft -f - <<END
    table ip user {
      chain more {}
      chain nothing {}
      chain forward {
        type filter hook forward priority 0
        counter jump nothing comment seen
        tcp flags & (syn | fin | rst) != 0 counter jump nothing comment ends
        jump more
        ct state invalid counter drop comment invalid
      }
    }\nEND`,
  );
  return (name: string) =>
    Number(new RegExp(`packets (\\d+).* comment "${name}"`).exec(run(host, 'nft list chain ip user forward'))?.[1]);
}

/** Talks until the firewall sees fewer packets than there are requests. */
const untilCached = (conversation: Conversation, count: (name: string) => number) =>
  eventually('the connection is cached', async () => {
    const before = count('seen');
    await conversation.echo(100, 100);
    return count('seen') - before < 100;
  });

for (const fastPath of ['auto', 'clsact'] as const)
  test(`the firewall sees a sample of a busy connection, its beginning and its end (${fastPath})`, async () => {
    await using all = await tcpScene(`sample-${fastPath}`, { ...on, fastPath });
    const { segment } = all;
    const host = segment.get('host');
    for (const name of ['outside', 'task']) run(segment.get(name), 'ethtool -K eth0 tx off rx off');
    const count = firewall(segment);
    using conversation = await Conversation.open(segment.get('outside'));
    await untilCached(conversation, count);
    await conversation.echo(1_000_000, 20);
    const timeout = () => Number(tracked(host, conversation)[0]?.timeout);
    assert.equal(all.balancer.flowCache.status, 'on');
    assert.ok(timeout() > 24 * 3600, 'conntrack keeps it for days');
    const ends = count('ends');
    await once(conversation.socket.end().resume(), 'close');
    await eventually('conntrack knows the end', () => timeout() <= 120);
    assert.ok(count('ends') >= ends + 2);
    assert.equal(count('invalid'), 0);
    assert.equal(readSysctl(host, 'net.netfilter.nf_conntrack_tcp_be_liberal'), '0');
    using flows = flowsOf(segment);
    assert.deepEqual(flows.entries(), []);
  });

test('without the cache, the firewall sees every packet', async () => {
  await using all = await tcpScene('every');
  const count = firewall(all.segment);
  using conversation = await Conversation.open(all.segment.get('outside'));
  await conversation.echo(100, 500);
  assert.ok(count('seen') >= 1000);
  assert.equal(all.balancer.flowCache.status, 'off');
});

test('the cache stands back while a rule needs every packet, also from an open connection', async () => {
  await using all = await tcpScene('needy', on);
  const host = all.segment.get('host');
  const count = firewall(all.segment);
  using conversation = await Conversation.open(all.segment.get('outside'));
  for (const [add, remove] of [
    ['nft add rule ip user more quota over 1000 mbytes drop', 'nft flush chain ip user more'],
    ['iptables-legacy -A FORWARD -m string --algo bm --string secret -j DROP', 'iptables-legacy -F'],
  ] as const) {
    await untilCached(conversation, count);
    run(host, add);
    await eventually('the cache is off', () => /^off .* every packet/.test(all.balancer.flowCache.status));
    await sleep(stopMs);
    const before = count('seen');
    await conversation.echo(100, 500);
    assert.ok(count('seen') >= before + 1000);
    run(host, remove);
  }
  await untilCached(conversation, count);
  assert.equal(count('invalid'), 0);
});

test("another program's forwarded port is not cached, and neither is a connection whose answers take another way", async () => {
  await using all = await tcpScene('foreign', on);
  const { segment } = all;
  const [host, outside] = [segment.get('host'), segment.get('outside')];
  const count = firewall(segment);
  addBridge(host, 'virbr0', '192.168.122.1');
  defaultRoute(segment.add('guest', '192.168.122.2', 'host', 'eth0', 'virbr0'), '192.168.122.1');
  await using _server = await segment.serveAt('guest', '0.0.0.0', 22);
  run(
    host,
    "nft 'table ip guests { chain in { type nat hook prerouting priority 0; tcp dport 22 dnat to 192.168.122.2; }; }'",
  );
  all.balancer.flowCache.findLinks();
  using foreign = await Conversation.open(outside, 22);
  run(host, `ip link add side up type veth peer side netns ${outside.path}`);
  run(outside, 'ip link set side up');
  writeSysctl(outside, 'net.ipv4.conf.all.rp_filter', 0);
  writeSysctl(outside, 'net.ipv4.conf.side.rp_filter', 0);
  writeSysctl(host, 'net.ipv4.conf.lan.rp_filter', 2);
  using uneven = await Conversation.open(outside);
  for (const conversation of [foreign, uneven]) {
    if (conversation === uneven) run(host, `ip route add ${client} dev side`);
    const before = count('seen');
    await conversation.echo(100, 500);
    assert.ok(count('seen') >= before + 1000);
  }
});

for (const direction of ['original', 'reply'])
  test(`a new rule stops a cached connection, also without a daemon (${direction} direction)`, async () => {
    await using all = await tcpScene(`stop-${direction}`, on);
    const host = all.segment.get('host');
    const count = firewall(all.segment);
    using conversation = await Conversation.open(all.segment.get('outside'));
    await untilCached(conversation, count);
    await all.balancer[Symbol.asyncDispose]();
    await untilCached(conversation, count);
    const talk = conversation.echo(100, 2000);
    run(host, `nft add rule ip user more ct direction ${direction} drop`);
    await sleep(stopMs);
    // Lets this process read what has arrived by now.
    await sleep(1);
    const received = conversation.socket.bytesRead;
    await sleep(300);
    assert.equal(conversation.socket.bytesRead, received);
    run(host, 'nft flush chain ip user more');
    await talk;
  });

test('a daemon without the cache hands cached connections back to the firewall', async () => {
  await using all = await tcpScene('back', on);
  const count = firewall(all.segment);
  using conversation = await Conversation.open(all.segment.get('outside'));
  await untilCached(conversation, count);
  await all.balancer[Symbol.asyncDispose]();
  {
    await using _cached = startBalancer(all.segment, new ToldGossip(), withTcpPorts(on));
    await conversation.echo(1_000_000, 10);
    await untilCached(conversation, count);
  }
  await using _plain = startBalancer(all.segment, new ToldGossip(), withTcpPorts());
  await sleep(stopMs);
  const before = count('seen');
  await conversation.echo(100, 100);
  assert.ok(count('seen') >= before + 200);
  assert.equal(count('invalid'), 0);
});

test('a full cache keeps its connections, others take the firewall, and untracked flows are deleted', async () => {
  await using all = await tcpScene('filled', on);
  const count = firewall(all.segment);
  using old = await Conversation.open(all.segment.get('outside'));
  await untilCached(old, count);
  using flows = flowsOf(all.segment);
  const keyOf = (_: unknown, index: number) => Buffer.from(Uint32Array.of(index, 1, 1).buffer);
  const keys = Array.from({ length: flows.spec.maximumEntries - 2 }, keyOf);
  flows.setAll(keys.map((key) => [key, Buffer.alloc(flows.spec.valueSize)]));
  using late = await Conversation.open(all.segment.get('outside'));
  const before = count('seen');
  await late.echo(100, 300);
  assert.ok(count('seen') >= before + 600);
  await untilCached(old, count);
  for (const key of keys.slice(300)) flows.delete(key);
  using conntrack = Conntrack.open(all.segment.get('host'));
  await forgetUntracked(flows, conntrack, () => false);
  assert.equal(flows.entries().length, 2);
});

if (isLong)
  test('a reset arrives after gigabytes that conntrack has not seen', async () => {
    await using all = await tcpScene('reset', on);
    const { segment } = all;
    firewall(segment);
    run(
      segment.get('task'),
      `nft 'table ip sink { chain in { type nat hook prerouting priority 0; tcp dport ${targetPort} redirect to 9; }; }'`,
    );
    const closed = Promise.withResolvers<NodeJS.ErrnoException>();
    const sink = await tcpServerIn(segment.get('task'), { address: '0.0.0.0', port: 9 }, (connection) => {
      connection.on('error', closed.resolve).resume().write('sink');
    });
    try {
      using conversation = await Conversation.open(segment.get('outside'));
      const megabyte = Buffer.alloc(1 << 20);
      for (let sent = 0; sent < 2300; sent++) await new Promise((done) => conversation.socket.write(megabyte, done));
      await eventually('all has arrived', () =>
        /^0\s+0 /.test(run(segment.get('outside'), 'ss -Htn state established')),
      );
      conversation.socket.resetAndDestroy();
      const late = sleep(20_000, { code: 'no reset' }, { ref: false });
      assert.equal((await Promise.race([closed.promise, late])).code, 'ECONNRESET');
    } finally {
      sink.close();
    }
  });

for (const cachesFlows of [true, false])
  test(`every byte returns while rules, tasks and offloads change (cache ${cachesFlows ? 'on' : 'off'})`, async () => {
    await using all = await tcpScene(`changes-${cachesFlows}`, { cachesFlows });
    const { segment, gossip } = all;
    const [host, outside] = [segment.get('host'), segment.get('outside')];
    firewall(segment);
    const [changes, traffic] = await fc.sample(fc.noBias(fc.iterator(fc.nat(), { minLength: Infinity })), {
      seed: testSeed(),
      numRuns: 2,
    });
    const pick = <T>(items: readonly T[], numbers = changes) =>
      items[(numbers?.next().value ?? Number.NaN) % items.length] as T;
    const others = [await addTask(all, 12), await addTask(all, 13)];
    await answers(segment, 't13');
    const links = [
      'outside eth0',
      'host lan',
      'host docker_gwbridge',
      'host entrance-eth1',
      'entrance eth0',
      'task eth0',
      't12 eth0',
    ];
    // TSO stays off while checksums are, and ethtool then fails.
    const orStaysOff = `|| echo "$said" | grep 'segmentation: off .requested on'`;
    const offload = ([name = '', link]: string[], feature: string) =>
      run(segment.get(name), `said=$(ethtool -K ${link} ${feature} ${pick(['on', 'off'])} 2>&1) ${orStaysOff}`);
    const exchangesByTalker = [1, 40, Infinity, Infinity, Infinity];
    let recovering = new Set<number>();
    const actions = [
      () => offload(pick(links).split(' '), pick(['tx', 'tso', 'gso', 'gro'])),
      () => offload(pick(['outside eth0', 'task eth0']).split(' '), 'rx'),
      () => gossip.tell(pick(others), record, pick([true, false])),
      () => gossip.tell(taskAddress, { ...record, returnsToEntrance: pick([true, true, false]) }),
      () => run(host, `nft add rule ip user more meta mark set ${pick([1, 2, 3])}`),
      async () => {
        // TCP doubles its pause with each loss, so five in a row would look like a dead connection.
        if (recovering.size > 0) return;
        run(host, `nft add rule ip user more ct direction ${pick(['original', 'reply'])} drop`);
        await sleep(pick([20, 150]));
        run(host, 'nft flush chain ip user more');
        recovering = new Set(exchangesByTalker.keys());
      },
    ];
    let isChanging = true;
    const talk = async (exchanges: number, talker: number) => {
      while (isChanging) {
        using conversation = await Conversation.open(outside);
        for (let left = exchanges; left > 0 && isChanging; left--) {
          await conversation.echo(pick([1, 100, 1448, 1449, 20_000, 300_000], traffic));
          recovering.delete(talker);
        }
      }
    };
    const change = async () => {
      for (let step = 0; step < (isLong ? 1500 : 60) && isChanging; step++) {
        await pick(actions)();
        await sleep(20);
      }
    };
    const ends = [change(), ...exchangesByTalker.map(talk)];
    await Promise.race(ends).finally(() => {
      isChanging = false;
    });
    await Promise.all(ends);
  });
