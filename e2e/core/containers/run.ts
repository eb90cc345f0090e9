/**
 * Standalone containers with the real docker command: attachable overlays on both nodes, bridges, ports, policies,
 * files.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { callApi } from '../../support/api.ts';
import { type Cluster, eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

const server = 'mkdir /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www';

/** Responds with the client's address. */
const whoServer = `mkdir -p /www/cgi-bin; cd /www/cgi-bin; printf '#!/bin/sh\\necho; echo $REMOTE_ADDR' > who; chmod +x who; exec httpd -f -p 80 -h /www`;
const ipv6 = { node1: 'fd00:31::5', node2: 'fd00:31::6' } as const;

export const run = part('standalone containers work with the docker command', async ({ cluster, context, alone }) => {
  const docker = (host: string, ...words: string[]): Promise<string> => cluster.mustAsync(host, ['docker', ...words]);
  const refused = async (host: string, ...words: string[]): Promise<string> => {
    const { exitCode, stderr } = await cluster.runAsync(host, ['docker', ...words]);
    assert.notEqual(exitCode, 0, words.join(' '));
    return stderr;
  };
  await docker('node1', 'network', 'create', '-d', 'overlay', '--attachable', '--subnet', '10.7.0.0/24', 'shared');
  await docker('node1', 'network', 'create', '-d', 'overlay', 'closed');
  await docker(
    'node1',
    'service',
    'create',
    '-d',
    '--name',
    'web',
    '--network',
    'shared',
    '--stop-grace-period=0s',
    'ubuntu',
    'sleep',
    '1000',
  );
  await eventually('the task runs', async () =>
    /1\/1/.test(await docker('node1', 'service', 'ls')) ? true : undefined,
  );

  for (const host of ['node1', 'node2']) {
    await context.test(
      `a container of ${host} is on the attachable network: names, virtual IP, a fixed address`,
      async () => {
        const run = (...words: string[]): Promise<string> =>
          docker(host, 'run', '--rm', '--network', 'shared', ...words);
        const script = 'ip -4 -o addr; ping -c1 -W20 tasks.web; ping -c1 -W20 web';
        assert.match(
          await run('--ip', '10.7.0.77', 'ubuntu', 'sh', '-ec', script),
          /eth0 +inet 10\.7\.0\.77\/24(.* 0% packet loss){2}/s,
        );
        assert.match(
          await refused(host, 'run', '--rm', '--network', 'closed', 'ubuntu', 'true'),
          /not manually attachable/,
        );
        assert.match(
          await refused(host, 'run', '--rm', '--network', 'nowhere', 'ubuntu', 'true'),
          /network nowhere not found/,
        );
      },
    );
  }

  await context.test('the other node resolves the name, alias and short ID of a standalone container', async () => {
    const words = ['--name', 'kit', '--network', 'shared', '--network-alias', 'tool', 'ubuntu', 'sh', '-c', server];
    const id = (await docker('node2', 'run', '-d', ...words)).trim();
    const script = `for name in kit tool ${id.slice(0, 12)}; do wget -qO- http://$name/; done`;
    await eventually('all three are known', async () => {
      const pages = await docker('node1', 'run', '--rm', '--network', 'shared', 'ubuntu', 'sh', '-ec', script);
      assert.equal(pages, `${id.slice(0, 12)}\n`.repeat(3));
      return true;
    });
  });

  await context.test(
    'the default bridge publishes ports everywhere, refuses conflicts and leaves nothing behind',
    async () => {
      const id = (
        await docker('node1', 'run', '-d', '--name', 'front', '-p', '8080:80', 'ubuntu', 'sh', '-c', server)
      ).trim();
      const fetch = async (host: string, url: string): Promise<string> =>
        (await cluster.mustAsync(host, ['wget', '-T', '5', '-qO-', url])).trim();
      const shortId = id.slice(0, 12);
      await eventually('the server listens', async () => (await fetch('node2', 'http://172.31.1.5:8080/')) === shortId);
      assert.equal(await fetch('node1', 'http://127.0.0.1:8080/'), shortId);
      assert.equal(await fetch('node1', 'http://[::1]:8080/'), shortId);
      assert.equal((await docker('node1', 'exec', 'front', 'wget', '-qO-', 'http://172.17.0.1:8080/')).trim(), shortId);
      assert.equal((await docker('node1', 'port', 'front')).trim(), '80/tcp -> 0.0.0.0:8080\n80/tcp -> [::]:8080');
      assert.match(
        await refused('node1', 'run', '--rm', '--name', 'second', '-p', '8080:80', 'ubuntu', 'true'),
        /Bind for 0\.0\.0\.0:8080 failed: port is already allocated: it is held by container front/,
      );
      assert.doesNotMatch(await docker('node1', 'ps', '-a', '--format', '{{.Names}}'), /^second$/m);
      const ports = ['-p', '127.0.0.1:8091:80', '-p', '8080-8082:80'];
      const narrow = (
        await docker('node1', 'run', '-d', '--name', 'narrow', ...ports, 'ubuntu', 'sh', '-c', server)
      ).trim();
      assert.deepEqual((await docker('node1', 'port', 'narrow')).trim().split('\n').sort(), [
        '80/tcp -> 0.0.0.0:8081',
        '80/tcp -> 127.0.0.1:8091',
        '80/tcp -> [::]:8081',
      ]);
      await eventually(
        'it listens',
        async () => (await fetch('node1', 'http://127.0.0.1:8091/')) === narrow.slice(0, 12),
      );
      assert.equal(
        await fetch('node2', 'http://172.31.1.5:8081/'),
        narrow.slice(0, 12),
        'the first of the range that is free',
      );
      for (const host of ['node1', 'node2']) {
        const outcome = await cluster.runAsync(host, ['wget', '-T', '2', '-qO-', 'http://172.31.1.5:8091/']);
        assert.notEqual(outcome.exitCode, 0, `${host}: ${outcome.stdout}`);
      }
      await docker('node1', 'rm', '-f', 'narrow');
    },
  );

  await context.test('networks are connected and disconnected while the container runs', async () => {
    await docker('node1', 'network', 'connect', '--alias', 'facade', 'shared', 'front');
    // Gossip has to spread the name first.
    await eventually('the alias is known on the other node', async () =>
      /^[0-9a-f]{12}\n$/.test(await docker('node2', 'exec', 'kit', 'wget', '-qO-', 'http://facade/'))
        ? true
        : undefined,
    );
    await docker('node1', 'network', 'disconnect', 'bridge', 'front');
    const addresses = await docker('node1', 'exec', 'front', 'ip', '-4', '-o', 'addr');
    assert.doesNotMatch(addresses, /172\.17\./);
    await docker('node1', 'network', 'disconnect', 'shared', 'front');
    await docker('node1', 'network', 'connect', 'bridge', 'front');
    assert.match(await docker('node1', 'exec', 'front', 'ip', 'route'), /default via 172\.17\.0\.1 dev eth0/);
  });

  await context.test('user-defined bridges have names; host and none work', async () => {
    await docker('node1', 'network', 'create', '--subnet', '10.29.0.0/24', 'local');
    await docker(
      'node1',
      'run',
      '-d',
      '--name',
      'db',
      '--network',
      'local',
      '--ip',
      '10.29.0.9',
      'ubuntu',
      'sleep',
      '1000',
    );
    const ping = await docker('node1', 'run', '--rm', '--network', 'local', 'ubuntu', 'ping', '-c1', '-W2', 'db');
    assert.match(ping, /10\.29\.0\.9[\s\S]* 0% packet loss/);
    assert.match(await refused('node1', 'network', 'rm', 'local'), /has active endpoints/);
    await docker('node1', 'rm', '-f', 'db');
    await docker('node1', 'network', 'rm', 'local');
    assert.equal((await docker('node1', 'run', '--rm', '--network', 'host', 'ubuntu', 'hostname')).trim(), 'node1');
    assert.doesNotMatch(await docker('node1', 'run', '--rm', '--network', 'none', 'ubuntu', 'ip', 'addr'), /eth0/);
    const ofNobody = await refused('node1', 'run', '--rm', '--network', 'container:nobody', 'ubuntu', 'true');
    assert.match(ofNobody, /^docker: Error response from daemon: No such container: nobody/);
  });

  await alone();
  await context.test('a bridge with IPv6: addresses shown as Docker does, published ports, the way out', async () => {
    for (const [host, address] of Object.entries(ipv6)) {
      await cluster.mustAsync(host, ['ip', 'address', 'add', `${address}/64`, 'dev', 'eth0', 'nodad']);
    }
    const [network, address] = ['fd00:29::/64', 'fd00:29::9'];
    await docker('node1', 'network', 'create', '--ipv6', '--subnet', network, 'six');
    const words = ['--network', 'six', '--ip6', address, '-p', '8086:80', '-p', `[${ipv6.node1}]:8087:80`];
    const id = (await docker('node1', 'run', '-d', '--name', 'dual', ...words, 'ubuntu', 'sh', '-c', whoServer)).trim();
    const [{ EnableIPv6, IPAM, Containers }] = JSON.parse(await docker('node1', 'network', 'inspect', 'six'));
    assert.deepEqual([EnableIPv6, IPAM.Config[1]], [true, { Subnet: network, Gateway: 'fd00:29::1' }]);
    assert.equal(Containers[id].IPv6Address, `${address}/64`);
    const [{ NetworkSettings }] = JSON.parse(await docker('node1', 'inspect', 'dual'));
    const { GlobalIPv6Address, GlobalIPv6PrefixLen, IPv6Gateway } = NetworkSettings.Networks.six;
    assert.deepEqual([GlobalIPv6Address, GlobalIPv6PrefixLen, IPv6Gateway], [address, 64, 'fd00:29::1']);
    assert.match(await docker('node1', 'port', 'dual'), /^80\/tcp -> \[fd00:31::5\]:8087$/m);
    for (const port of [8086, 8087]) assert.equal(await whoAsks(cluster, 'node2', ipv6.node1, port), ipv6.node2);
    assert.equal(await whoAsks(cluster, 'node1', ipv6.node1, 8086), ipv6.node1, 'the node itself');
    assert.match(
      await whoAsks(cluster, 'node1', '::1', 8086),
      /^172\./,
      'what comes to ::1 cannot leave the host as it is',
    );
    await docker('node2', 'run', '-d', '--name', 'four', '-p', '8088:80', 'ubuntu', 'sh', '-c', whoServer);
    assert.match(await whoAsks(cluster, 'node1', ipv6.node2, 8088), /^172\./, 'a container without IPv6, by the relay');
    const fromInside = async (host: string, port: number): Promise<string> => {
      const ask = `printf 'GET /cgi-bin/who HTTP/1.0\\r\\n\\r\\n' | nc -w 3 ${host} ${port} | tail -n 1`;
      return await docker('node1', 'run', '--rm', '--network', 'six', 'ubuntu', 'sh', '-c', ask);
    };
    assert.match(await fromInside(ipv6.node1, 8086), /^\[fd00:29::1\]/, 'another container of the network');
    assert.match(await fromInside(ipv6.node2, 8088), /172\./, 'the way out');
    await docker('node1', 'rm', '-f', 'dual');
    await docker('node2', 'rm', '-f', 'four');
    await docker('node1', 'network', 'rm', 'six');
    assert.notEqual(
      (await cluster.runAsync('node1', 'nft list table ip6 skein-local')).exitCode,
      0,
      'no table is left',
    );
  });

  await context.test('sixty containers that are created at once without a name get different names', async () => {
    const create = () =>
      callApi(cluster.lab.host('node1').paths.socket, 'POST', '/containers/create', { Image: 'ubuntu' });
    const answers = await Promise.all(Array.from({ length: 60 }, create));
    for (const { status, body } of answers) assert.equal(status, 201, JSON.stringify(body));
    await docker('node1', 'container', 'prune', '-f');
  });

  await context.test('input, entrypoint, user, directory, environment, limits', async () => {
    const echoed = await cluster.mustAsync('node1', 'docker run -i --rm ubuntu cat', { input: 'hello\n' });
    assert.equal(echoed, 'hello\n');
    const own = await cluster.mustAsync('node1', 'skein run -i --rm ubuntu cat', { input: 'hello\n' });
    assert.equal(own, 'hello\n');
    assert.equal(
      (await cluster.runAsync('node1', ['skein', 'run', '--rm', 'ubuntu', 'sh', '-c', 'exit 9'])).exitCode,
      9,
    );
    const flags = [
      '-u',
      '7:8',
      '-w',
      '/tmp',
      '-e',
      'COLOUR=red',
      '-m',
      '64m',
      '--hostname',
      'h1',
      '--entrypoint',
      'sh',
    ];
    const script = 'id -u; id -g; pwd; echo $COLOUR; hostname; cat /sys/fs/cgroup/memory/memory.limit_in_bytes';
    const lines = (await docker('node1', 'run', '--rm', ...flags, 'ubuntu', '-c', script)).trim().split('\n');
    assert.deepEqual(lines, ['7', '8', '/tmp', 'red', 'h1', String(64 * 1024 * 1024)]);
    assert.equal(
      (await cluster.runAsync('node1', ['docker', 'run', '--rm', 'ubuntu', 'sh', '-c', 'exit 3'])).exitCode,
      3,
    );
    const mounting = 'mkdir /m && mount -t tmpfs none /m && ls /dev/loop-control /dev/mine && cat /proc/1/comm';
    const wide = ['--rm', '--privileged', '--pid=host', '--device=/dev/zero:/dev/mine', 'ubuntu', 'sh', '-c', mounting];
    for (const client of ['docker', 'skein'])
      assert.equal(
        await cluster.mustAsync('node1', [client, 'run', ...wide]),
        `/dev/loop-control\n/dev/mine\n${readFileSync('/proc/1/comm', 'utf8')}`,
      );
  });

  await context.test('volumes outlive containers; cp works in both directions and never leaves the root', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-run-'));
    try {
      const file = join(directory, 'file');
      writeFileSync(file, 'from the host\n');
      await docker('node1', 'run', '--rm', '-v', 'store:/data', 'ubuntu', 'sh', '-c', 'echo kept > /data/x');
      assert.equal(await docker('node1', 'run', '--rm', '-v', 'store:/data', 'ubuntu', 'cat', '/data/x'), 'kept\n');
      const make = 'mkdir /a; ln -s ../../../../../../tmp /out; sleep 1000';
      await docker('node1', 'run', '-d', '--name', 'files', '-v', 'store:/data', 'ubuntu', 'sh', '-c', make);
      assert.match(await refused('node1', 'volume', 'rm', 'store'), /volume is in use/);
      await docker('node1', 'cp', file, 'files:/a/b');
      await docker('node1', 'cp', file, 'files:/out/skein-escape');
      assert.throws(() => readFileSync('/tmp/skein-escape'), { code: 'ENOENT' });
      await docker('node1', 'cp', 'files:/tmp/skein-escape', join(directory, 'back'));
      assert.equal(readFileSync(join(directory, 'back'), 'utf8'), 'from the host\n');
      assert.match(await docker('node1', 'diff', 'files'), /^A \/a$\n^A \/a\/b$/m);
      await docker('node1', 'rm', '-f', 'files');
      await docker('node1', 'volume', 'rm', 'store');
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });

  await context.test('restart policies, update, stats', async () => {
    await cluster.runAsync('node1', [
      'docker',
      'run',
      '--name',
      'fails',
      '--restart',
      'on-failure:2',
      'ubuntu',
      'false',
    ]);
    await eventually('it has been tried twice more', async () => {
      const state = (await docker('node1', 'inspect', '-f', '{{.RestartCount}} {{.State.Status}}', 'fails')).trim();
      return state === '2 exited' ? true : undefined;
    });
    await docker('node1', 'update', '--memory', '100m', 'front');
    const limit = await docker('node1', 'exec', 'front', 'cat', '/sys/fs/cgroup/memory/memory.limit_in_bytes');
    assert.equal(Number(limit), 100 * 1024 * 1024);
    assert.match(await docker('node1', 'stats', '--no-stream', '--format', '{{.MemUsage}}', 'front'), /\/ 100MiB/);
  });

  await context.test(
    'a restart has its signal and its event, and keeps a container that is to go when it ends',
    async () => {
      const loop = 'echo began; trap "echo asked; exit" USR1; while :; do sleep 0.1; done';
      await docker('node1', 'run', '-d', '--rm', '--name', 'again', 'ubuntu', 'sh', '-c', loop);
      await docker('node1', 'restart', '--signal', 'USR1', 'again');
      assert.equal(await docker('node1', 'logs', 'again'), 'began\nasked\nbegan\n');
      // The client truncates durations to seconds.
      const lately = ['--since', '10m', '--until', String(Date.now() / 1000), '--filter', 'container=again'];
      assert.match(await docker('node1', 'events', ...lately, '--format', '{{.Action}}'), /\nstop\nstart\nrestart\n/);
      await docker('node1', 'stop', '-t', '0', 'again');
      await eventually('it goes', async () =>
        (await docker('node1', 'ps', '-aq', '--filter', 'name=again')) === '' ? true : undefined,
      );
    },
  );

  await context.test('skein cp, ls and stats print what docker prints', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'skein-run-'));
    try {
      writeFileSync(join(folder, 'given'), 'words');
      const skein = (...words: string[]): Promise<string> => cluster.mustAsync('node1', ['skein', ...words]);
      await docker('node1', 'volume', 'create', 'kept');
      for (const [name, run] of [
        ['docker', (...words: string[]) => docker('node1', ...words)],
        ['skein', skein],
      ] as const) {
        await run('cp', join(folder, 'given'), `front:/tmp/${name}`);
        await run('cp', 'front:/www/.', join(folder, name));
        assert.match(readFileSync(join(folder, name, 'index.html'), 'utf8'), /^[0-9a-f]{12}\n$/);
        assert.equal(await docker('node1', 'exec', 'front', 'cat', `/tmp/${name}`), 'words');
      }
      const refused = await cluster.runAsync('node1', ['skein', 'cp', 'front:/bin', join(folder, 'given')]);
      assert.deepEqual([refused.exitCode, refused.stderr.trim()], [1, 'cannot copy directory'], 'it says so and ends');
      assert.equal(
        (await skein('cp', 'front:/www/index.html', '-')).length,
        (await docker('node1', 'cp', 'front:/www/index.html', '-')).length,
      );
      const lists = ['volume ls', 'volume inspect kept', 'diff front', 'port front', 'system df', 'stack ls'];
      for (const list of lists)
        assert.equal(await skein(...list.split(' ')), await docker('node1', ...list.split(' ')), list);
      assert.match(
        await skein('stats', '--no-stream', '--format', '{{.Name}} {{.MemUsage}}', 'front'),
        /^front .* \/ 100MiB\n$/,
      );
      await skein('volume', 'rm', 'kept');
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

  await context.test(
    'after kill -9 of skeind, containers stay connected, and the new daemon handles those that ended',
    async () => {
      await docker('node2', 'run', '-d', '--name', 'back', '--restart', 'always', 'ubuntu', 'sleep', '1000');
      const hosted = ['--network', 'host', '--restart', 'unless-stopped', 'ubuntu', 'sleep', '1000'];
      await docker('node2', 'run', '-d', '--name', 'hosted', ...hosted);
      await docker('node2', 'restart', '-t', '0', 'hosted');
      await docker('node2', 'run', '-d', '--rm', '--name', 'brief', '--network', 'shared', 'ubuntu', 'sleep', '1000');
      await docker('node2', 'run', '-d', '--name', 'port', '-p', '9090:80', 'ubuntu', 'sh', '-c', server);
      const pids = (await docker('node2', 'inspect', '-f', '{{.State.Pid}}', 'back', 'hosted', 'brief'))
        .trim()
        .split('\n');
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      await cluster.mustAsync('node2', ['kill', '-9', ...pids]);
      assert.match(await cluster.mustAsync('node1', 'wget -T 5 -qO- http://172.31.1.6:9090/'), /^[0-9a-f]{12}\n$/);
      await cluster.lab.startDaemon('node2');
      await eventually('the policies have started both again, the brief one is gone', async () => {
        const lines = await docker('node2', 'ps', '-a', '--format', '{{.Names}} {{.Status}}');
        return /^back Up/m.test(lines) && /^hosted Up/m.test(lines) && !/^brief/m.test(lines);
      });
      assert.match(await cluster.mustAsync('node1', 'wget -T 5 -qO- http://172.31.1.6:9090/'), /^[0-9a-f]{12}\n$/);
      await eventually('its names are known again', async () => {
        const words = ['run', '--rm', '--network', 'shared', 'ubuntu', 'wget', '-qO-', 'http://tool/'];
        return /^[0-9a-f]{12}\n$/.test(await docker('node1', ...words)) ? true : undefined;
      });
    },
  );

  await context.test('prune and removal leave nothing behind', async () => {
    for (const host of ['node1', 'node2']) {
      const ids = (await docker(host, 'ps', '-q', '--filter', 'is-task=false')).trim().split('\n').filter(Boolean);
      if (ids.length > 0) await docker(host, 'rm', '-f', ...ids);
      await docker(host, 'system', 'prune', '-f');
    }
    await docker('node1', 'service', 'rm', 'web');
    await cluster.untilGone('web');
    await eventually('nothing holds the network', async () => {
      await docker('node1', 'network', 'rm', 'shared');
      return true;
    });
    assert.doesNotMatch(await docker('node1', 'network', 'ls'), /shared|closed/);
    assert.doesNotMatch(await cluster.mustAsync('node1', 'nft list tables'), /skein-published/);
  });
});

/** @returns the client address that `whoServer` sees behind a published port. */
async function whoAsks(cluster: Cluster, host: string, address: string, port: number): Promise<string> {
  const at = address.includes(':') ? `[${address}]` : address;
  const seen = (await cluster.mustAsync(host, ['wget', '-T', '5', '-qO-', `http://${at}:${port}/cgi-bin/who`])).trim();
  return seen.replace(/^\[(.*)\]$/, '$1').replace(/^::ffff:/, '');
}
