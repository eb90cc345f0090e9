/** `skein service forward` and `skein capture` on each way to a task, with failures, floods and slow readers. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectTcpIn, NetworkNamespace, PacketSocket, tcpServerIn, udpClientIn, udpSocketIn } from '@skein/netlink';
import { Cluster, eventually } from '../support/cluster.ts';
import { loadBareImage, readCapture, startCapture, startForward, startSshd, taskNamespace } from '../support/reach.ts';

const hosts = ['node1', 'node2'] as const;
const megabyte = Buffer.alloc(1_000_000);
const residentMegabytes = (pid: number | undefined): number =>
  Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1000;

/** Writes until the connection has taken nothing for two seconds. @returns the megabytes that it took. */
async function fill(socket: Socket): Promise<number> {
  let count = 0;
  const write = () => new Promise<boolean>((resolve) => socket.write(megabyte, (error) => resolve(!error)));
  while (count < 500 && (await Promise.race([write(), sleep(2_000, false)]))) count++;
  return count;
}

test('forwards and captures', { timeout: 1_200_000 }, async (context) => {
  await using cluster = await Cluster.start('reach', hosts.length, { managers: 1, image: false });
  const skein = (line: string) => cluster.mustAsync('node1', `skein ${line}`);
  await loadBareImage(cluster, 'bare', { '/nc': '/bin/busybox', '/hostname': '/bin/busybox', '/cat': '/bin/busybox' });
  await skein('network create -d overlay net');
  const create = (name: string, options: string) =>
    skein(
      `service create --no-resolve-image --stop-signal SIGKILL --name ${name} --hostname {{.Task.ID}} ${options} bare /nc -ll -p 80 -e /hostname`,
    );
  await skein('network create -d overlay closed');
  const policy = '--network closed --label skein.policy.from=nobody --label skein.policy.egress=none';
  await Promise.all([
    skein(
      `service create --no-resolve-image --name guarded ${policy} --constraint node.hostname==node2 bare /nc -ll -p 81 -e /cat`,
    ),
    ...hosts.map((host) => create(`on-${host}`, `--network net --constraint node.hostname==${host}`)),
    create('moving', '--network net --constraint node.hostname==node2'),
    create('bare-host', '--network host --constraint node.hostname==node2'),
  ]);
  await using parts = new AsyncDisposableStack();
  const namespaceOn = async (host: string) =>
    parts.use(NetworkNamespace.open(await taskNamespace(cluster, host, `on-${host}`)));
  const namespaces = { node1: await namespaceOn('node1'), node2: await namespaceOn('node2') };
  const sshd = parts.use(await startSshd(cluster, 2201));
  const strictSshd = parts.use(await startSshd(cluster, 2202, 'DisableForwarding yes'));
  const { run, socket: apiSocket } = cluster.lab.host('node1').paths;
  const forwardSockets = () => readdirSync(run).filter((name) => name.includes('.forward-'));
  const packetSockets = async (host: (typeof hosts)[number]) =>
    (await cluster.mustAsync(host, `nsenter --net=${namespaces[host].path} cat /proc/net/packet`)).split('\n').length -
    2;
  const ways = {
    "the API's socket": { client: 'node1', variables: {} },
    ssh: { client: 'node2', variables: sshd.variables },
    'an sshd that does not forward': { client: 'node2', variables: strictSshd.variables },
  };

  const idleForward = parts.use(await startForward(cluster, 'node2', ['guarded', '0:81'], strictSshd.variables));
  const [idle, idleSince] = [await idleForward.connect(), performance.now()];

  for (const host of hosts) {
    const server = await tcpServerIn(namespaces[host], { address: '0.0.0.0', port: 7000 });
    parts.defer(() => void server.close());
    for (const [way, { client, variables }] of Object.entries(ways)) {
      await context.test(`a forward through ${way} to a task on ${host}`, async () => {
        const logins = strictSshd.logins();
        await using forward = await startForward(cluster, client, [`on-${host}`, '0:7000'], variables);
        assert.equal(/ssh cannot forward/.test(forward.errors()), way.startsWith('an sshd'), forward.errors());
        using sockets = new DisposableStack();
        const pair = async (): Promise<[Socket, Socket]> => {
          const [[far], near] = await Promise.all([once(server, 'connection'), forward.connect()]);
          for (const each of [near, far])
            sockets.adopt(
              each.on('error', () => {}),
              () => each.destroy(),
            );
          return [near, Object.assign(far, { allowHalfOpen: true })];
        };
        const whole = (socket: Socket) => buffer(socket.iterator({ destroyOnReturn: false }));
        const input = randomBytes(5_000_000);

        for (const isClientFirst of [true, false]) {
          const [near, far] = await pair();
          assert.match(far.remoteAddress ?? '', /^10\./);
          const [first, second] = isClientFirst ? [near, far] : [far, near];
          first.end(input);
          assert.ok((await whole(second)).equals(input));
          second.end(input);
          assert.ok((await whole(first)).equals(input), 'the other direction stays open');
        }

        const [stuck, stuckFar] = await pair();
        const taken = await Promise.all([fill(stuck), fill(stuckFar)]);
        assert.ok(Math.max(...taken) < 100, `MB without a reader: ${taken}`);
        const [near, far] = await pair();
        far.end('beside');
        assert.equal(String(await whole(near)), 'beside');
        stuckFar.end();
        assert.equal((await whole(stuck)).length, ((taken[1] ?? 0) + 1) * megabyte.length);

        // ssh has no way to pass on a reset.
        for (const isClientFirst of way === 'ssh' ? [] : [true, false]) {
          const [one, other] = isClientFirst ? await pair() : (await pair()).reverse();
          one?.resetAndDestroy();
          await assert.rejects(whole(other ?? assert.fail()), { code: 'ECONNRESET' });
        }

        // Connections break in the middle of their bytes, while another one has to stay whole.
        const [kept, keptFar] = await pair();
        const arriving = whole(kept);
        for (let round = 0; round < 40; round++) {
          const both = await pair();
          for (const each of both) each.resume().write(input);
          keptFar.write(input.subarray(round * 125_000, (round + 1) * 125_000));
          await sleep(round);
          both[round % 2]?.resetAndDestroy();
        }
        keptFar.end();
        assert.ok((await arriving).equals(input));

        assert.ok(strictSshd.logins() - logins <= 2, 'connections need no login of their own');
        const [, open] = await pair();
        const ended = new Promise((resolve) => open.once('end', resolve).once('close', resolve).resume());
        forward.child.kill('SIGKILL');
        await ended;
        // ssh stays as long as programs hold its connections.
        sockets.dispose();
        await eventually('the socket is gone', () => forwardSockets().length === 0);
        await eventually('the port is closed', () =>
          forward.connect().then(
            (socket) => void socket.destroy(),
            () => true,
          ),
        );
      });
    }
  }

  await context.test('a forward follows a task to another node, and so does a capture', async () => {
    await using forward = await startForward(cluster, 'node2', ['moving', '0:80'], sshd.variables);
    await using capture = await startCapture(cluster, 'node2', ['moving', 'port', '80'], sshd.variables);
    const [mine = ''] = forwardSockets();
    const rights = (path: string) => (({ uid, gid, mode }) => [uid, gid, mode])(statSync(path));
    assert.deepEqual(rights(join(run, mine)), rights(apiSocket));
    const ask = async () => (await text(await forward.connect())).trim();
    const before = await ask();
    await skein('service scale moving=0');
    await cluster.untilGone('moving');
    const waiting = ask();
    const constraints = '--constraint-rm node.hostname==node2 --constraint-add node.hostname==node1';
    await skein(`service update --replicas 1 ${constraints} moving`);
    const after = await waiting;
    assert.equal(after, (await skein('service ps -q --no-trunc --filter desired-state=running moving')).trim());
    assert.equal(await ask(), after);
    await skein('service rm moving');
    assert.equal(await capture.ended(), 0, capture.errors());
    assert.match(capture.errors(), /moving\.1 on node2 has ended\n.*The service was removed/s);
    const fields = ['-T', 'fields', '-e', 'frame.interface_description', '-e', 'tcp.payload', '-Y', 'tcp.len > 0'];
    const lines = readCapture(['tshark', ...fields], capture.output());
    for (const [host, id] of Object.entries({ node2: before, node1: after }))
      assert.ok(lines.includes(`moving.1 on ${host}, task ${id}\t${Buffer.from(id).toString('hex')}`), lines);
    assert.equal(await ask(), '');
    await forward.says(/Connection failed: .*moving not found/);
  });

  await context.test(
    'a server on loopback, a task on the host network, a closed port, and too many connections',
    async () => {
      const held: Socket[] = [];
      const server = await tcpServerIn(namespaces.node2, { address: '::1', port: 7001 }, (far) => {
        held.push(far.on('error', () => {}));
        far.write('here');
      });
      await using forward = await startForward(cluster, 'node1', ['on-node2', '0:7001']);
      const greeting = async () =>
        String(
          (
            await once(
              (await forward.connect()).on('error', () => {}),
              'data',
            )
          )[0],
        );
      // The idle connection is the first.
      for (let count = 1; count < 128; count++) assert.equal(await greeting(), 'here');
      await assert.rejects(greeting(), { code: 'ECONNRESET' });
      await forward.says(/the manager has 128 forwarded connections already/);
      for (const far of held) far.resetAndDestroy();
      server.close();
      await eventually('there is room again', async () => {
        await assert.rejects(greeting(), { code: 'ECONNRESET' });
        return /cannot connect to on-node2\.1 on node2: nothing listens on TCP port 7001/.test(forward.errors());
      });
      await using onHost = await startForward(cluster, 'node1', ['bare-host', '0:80']);
      assert.match(await text(await onHost.connect()), /^\w+\n$/);
    },
  );

  await context.test('a shared connection of ssh does not keep the port open', async (subtest) => {
    sshd.configure(`ControlMaster auto\nControlPath ${sshd.variables.HOME}/shared\nControlPersist 5`);
    subtest.after(() => sshd.configure(''));
    await using forward = await startForward(cluster, 'node2', ['on-node1', '7080:80'], sshd.variables);
    assert.match(await text((await forward.connect()).end()), /^\w+\n$/);
    assert.match(await cluster.mustAsync('node2', `ps -o args --ppid ${forward.child.pid}`), / -L 127/);
    assert.equal(await forward.stop(), 0);
    await assert.rejects(forward.connect(), { code: 'ECONNREFUSED' });
  });

  await context.test(
    'a connection that was idle through all of this still works, although policy forbids it',
    async () => {
      await eventually('two pings have passed', () => performance.now() - idleSince > 65_000, 70_000);
      assert.equal(await text(idle.end('still here')), 'still here');
      assert.equal(await idleForward.stop(), 0);
    },
  );

  await context.test('bad input names the value and the remedy', async () => {
    await using forward = await startForward(cluster, 'node1', ['on-node1', '0:80']);
    const refusals = {
      'service forward on-node1 0': /invalid port "0": use PORT or LOCAL_PORT:PORT/,
      'service forward on-node1 0.0.0.0:80:80': /invalid port "0\.0\.0\.0:80:80"/,
      'service forward on-node1 53/udp': /invalid port "53\/udp".*TCP/,
      [`service forward on-node1 ${forward.port}:80`]: /another program uses it: choose another local port/,
      'service forward nosuch 80': /service nosuch not found/,
      'capture on-node1.7': /on-node1\.7 has no running task: try on-node1\.1/,
      'capture on-node1 port eighty': /invalid filter "port eighty": unknown port 'eighty'/,
      'capture on-node1 -- -V': /invalid filter "-V"/,
      'capture -s 70000 on-node1': /invalid snapshot 70000: use 1 to 65792/,
      'capture -w /nosuch/file on-node1': /cannot write \/nosuch\/file/,
      'capture -w /dev/full on-node1': /cannot write \/dev\/full: ENOSPC/,
      'capture bare-host': /uses the host's network: run tcpdump on that host/,
    };
    for (const [line, message] of Object.entries(refusals)) {
      const { exitCode, stdout, stderr } = await cluster.runAsync('node1', `skein ${line}`);
      assert.deepEqual([exitCode, stdout], [1, ''], line);
      assert.match(stderr, message);
    }
    for (const route of ['forward?port=80', 'capture']) {
      const curl = `curl -s -X POST --unix-socket /run/skein.sock http://localhost/skein/services/on-node2/${route}`;
      assert.match(await cluster.mustAsync('node2', curl), /not a swarm manager/);
    }
  });

  await context.test('a capture has the packets that the fast path takes past the bridge', async () => {
    const network = (await skein('network inspect -f {{.Id}} net')).slice(0, 10);
    const shown = await cluster.mustAsync('node2', `nsenter --net=${namespaces.node2.path} ip -4 address show eth0`);
    const address = /inet ([\d.]+)/.exec(shown)?.[1] ?? '';
    const holder = cluster.lab.host('node1').holder;
    using overlay = NetworkNamespace.open(`/proc/${holder}/root/run/skein/netns/1-${network}`);
    using bridge = PacketSocket.open(overlay, 'br0');
    await using sender = await startCapture(cluster, 'node1', ['on-node1', 'tcp']);
    await using receiver = await startCapture(cluster, 'node1', ['on-node2', 'tcp']);
    const answer = await text(await connectTcpIn(namespaces.node1, { address, port: 80 }));
    assert.ok(!bridge.drain().some(({ data }) => Buffer.from(data).includes(answer)), 'the bridge saw it');
    for (const [capture, direction] of [[sender, 1] as const, [receiver, 2] as const]) {
      assert.equal(await capture.stop(), 0);
      const fields = ['-T', 'fields', '-e', 'frame.packet_flags_direction', '-e', 'tcp.payload', '-Y', 'tcp.len > 0'];
      const [flag, payload] = readCapture(['tshark', ...fields], capture.output())
        .trim()
        .split(/\s/);
      assert.deepEqual([Number(flag), payload], [direction, Buffer.from(answer).toString('hex')]);
    }
  });

  for (const host of hosts) {
    await context.test(`with a slow reader, each packet on ${host} is captured or counted as dropped`, async () => {
      await using capture = await startCapture(cluster, 'node1', [`on-${host}`, 'udp port 9']);
      capture.child.stdout.pause();
      const pids = [capture.child.pid, ...hosts.map((each) => cluster.lab.host(each).daemon)];
      const before = pids.map(residentMegabytes);
      const flood = await udpClientIn(namespaces[host], { address: '127.0.0.1', port: 9 });
      const sink = await udpSocketIn(namespaces[host], { address: '127.0.0.1', port: 9 });
      const count = 10_000;
      for (let sent = 0; sent < count; sent++) {
        await new Promise((resolve) => flood.send(megabyte.subarray(0, 50_000), resolve));
        if (sent % 20 === 0) await sleep(5);
      }
      for (const each of [flood, sink]) each.close();
      const growth = pids.map((pid, index) => Math.round(residentMegabytes(pid) - (before[index] ?? 0)));
      context.diagnostic(`500 MB of packets added these MB to the client and the daemons: ${growth}`);
      assert.ok(Math.max(...growth) < 60);
      // Longer than a channel may be silent.
      if (host === 'node2') await sleep(35_000);
      capture.child.stdout.resume();
      assert.equal(await capture.stop(), 0, capture.errors());
      const [, captured = 0, dropped = 0] = (await capture.says(/^(\d+) packets captured, (\d+) dropped/m)).map(Number);
      assert.ok(captured > 0 && dropped > 0);
      assert.equal(captured + dropped, count);
      assert.equal(readCapture(['tcpdump', '-n'], capture.output()).match(/UDP, length 50000/g)?.length, captured);
    });
  }

  await context.test('a capture ends with its client', async () => {
    for (const { client, variables } of [ways["the API's socket"], ways.ssh]) {
      await using capture = await startCapture(cluster, client, ['on-node2'], variables);
      assert.equal(await packetSockets('node2'), 1);
      capture.child.kill('SIGKILL');
      await eventually('the node has closed its socket', async () => (await packetSockets('node2')) === 0);
    }
  });

  await context.test(
    "the death of a task's daemon resets its connections, and makes a capture incomplete",
    async () => {
      await using forward = await startForward(cluster, 'node1', ['on-node2', '0:7000']);
      await using capture = await startCapture(cluster, 'node1', ['on-node2']);
      const broken = assert.rejects(text(await forward.connect()), { code: 'ECONNRESET' });
      await forward.says(/Connected to/);
      await eventually('the node has sent a packet', () => readCapture(['tcpdump', '-n'], capture.output()) !== '');
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      await broken;
      await capture.says(/WARNING: lost on-node2\.1 on node2/);
      await cluster.lab.startDaemon('node2');
      await capture.says(/Capturing.*Capturing/s);
      assert.equal(await capture.stop(), 1);
      assert.match(capture.errors(), /the capture is incomplete: lost on-node2\.1/);
      assert.match(readCapture(['tcpdump', '-n'], capture.output()), /\.7000: Flags \[S\]/);
    },
  );

  await context.test("the death of the manager's daemon fails both commands, and leaves no socket", async () => {
    await using forward = await startForward(cluster, 'node2', ['on-node2', '0:80'], sshd.variables);
    await using capture = await startCapture(cluster, 'node1', ['on-node2']);
    await cluster.lab.stopDaemon('node1', 'SIGKILL');
    assert.deepEqual([await forward.ended(), await capture.ended()], [1, 1]);
    assert.match(forward.errors(), /lost the connection to ssh:/);
    assert.match(capture.errors(), /the capture is incomplete: lost the connection/);
    assert.equal(forwardSockets().length, 1);
    await cluster.lab.startDaemon('node1');
    await eventually('the socket is gone', () => forwardSockets().length === 0);
    await eventually('the node has closed its socket', async () => (await packetSockets('node2')) === 0);
  });
});
