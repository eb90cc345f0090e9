/**
 * Services as clients see them: virtual IPs, the routing mesh and ports of mode host, under load and changes.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../support/cluster.ts';
import type { LoadReport } from '../../support/load.ts';
import { assertNoFailure, underLoad } from '../../support/under-load.ts';
import { part } from '../parts.ts';
import { answersFrom, askWho, assertEven, at, create, type Place, running, serveWho, task } from './clients.ts';

/**
 * The response of a healthy task. Tasks are published once they are healthy. Without a health check, this would
 * happen before the server listens.
 */
const healthCheck = [
  '--health-cmd=wget -q -O /dev/null http://127.0.0.1/',
  '--health-start-interval=500ms',
  '--health-start-period=5m',
  '--health-interval=1h',
];
const webServer =
  'mkdir -p /www; hostname > /www/index.html; trap "exit 0" TERM; httpd -p 80 -h /www; sleep 100000 & wait';

export const services = part(
  'clients reach services by virtual IP, by the routing mesh and by ports of mode host',
  async ({ cluster, context, alone }) => {
    await cluster.mustAsync('node1', 'docker network create -d overlay front');
    await create(cluster, 'web', [
      '--network',
      'front',
      '--replicas=4',
      '--update-monitor=100ms',
      '-p',
      '8080:80',
      ...healthCheck,
      'ubuntu',
      'sh',
      '-c',
      webServer,
    ]);
    await create(cluster, 'client', [
      '--network',
      'front',
      '--mode',
      'global',
      '--stop-grace-period=0s',
      'ubuntu',
      'sleep',
      '100000',
    ]);
    await running(cluster, 'web', 4);
    await running(cluster, 'client', 2);
    const client = await task(cluster, 'node1', 'client');
    const virtualIp = await eventually(
      'the name web',
      async () =>
        /Name:\s+web\nAddress: (\S+)/.exec(
          (await cluster.runAsync('node1', ['docker', 'exec', client.id, 'nslookup', 'web'])).stdout,
        )?.[1],
    );
    const url = `http://${virtualIp}/`;
    const allAnswer = async (): Promise<boolean> => {
      const ways = [
        [client.place, url],
        [at('outside'), 'http://172.31.1.5:8080/'],
        [at('outside'), 'http://172.31.1.6:8080/'],
      ] as const;
      const answers = await Promise.all(ways.map(([place, target]) => answersFrom(cluster, place, target, 8)));
      return answers.every((names) => new Set(names).size === 4);
    };
    /** Sends requests to the virtual IP, and from outside to `entrance`, for as long as `change` takes. */
    const withoutLoss = async (entrance: string, change: () => Promise<void>): Promise<LoadReport[]> => {
      const sources = [
        { name: 'inside', ...client.place, url },
        { name: 'outside', host: 'outside', url: `http://${entrance}:8080/` },
      ];
      const reports = await underLoad(cluster, sources, 20, change);
      assertNoFailure(reports);
      return reports.map(({ report }) => report);
    };
    const untilContainers = (count: number) =>
      eventually(
        `web has ${count} containers`,
        async () => {
          let ids = '';
          for (const host of ['node1', 'node2'])
            ids += await cluster.mustAsync(host, 'docker ps -q --filter name=^web');
          return ids.split('\n').length - 1 === count;
        },
        90_000,
      );
    const settled = async (): Promise<void> => {
      await eventually(
        'no update',
        async () => !(await cluster.mustAsync('node1', 'docker service inspect web')).includes('"updating"'),
        60_000,
      );
      await running(cluster, 'web', 4);
      await eventually('all four tasks answer on all ways', allAnswer, 90_000);
    };
    await settled();

    await context.test(
      'a virtual IP spreads connections evenly over the tasks on both nodes, and answers ping',
      async () => {
        assertEven(await answersFrom(cluster, client.place, url, 80), 4);
        assert.match(
          await cluster.mustAsync('node1', ['docker', 'exec', client.id, 'ping', '-c', '1', virtualIp]),
          /1 packets transmitted, 1 packets received/,
        );
      },
    );

    await context.test("a service's own tasks reach it, including themselves", async () => {
      assertEven(await answersFrom(cluster, (await task(cluster, 'node1', 'web')).place, url, 40), 4);
    });

    await context.test('a published port is reached from outside, each node, localhost and a container', async () => {
      assertEven(await answersFrom(cluster, at('outside'), 'http://172.31.1.5:8080/', 40), 4);
      for (const [where, place, address] of [
        ['outside', at('outside'), '172.31.1.6'],
        ['its own localhost', at('node1'), '127.0.0.1'],
        ['its own localhost of IPv6', at('node1'), '[::1]'],
        ['its own address', at('node1'), '172.31.1.5'],
        ['the other node', at('node1'), '172.31.1.6'],
        ['a container, its node', client.place, '172.31.1.5'],
        ['a container, the other node', client.place, '172.31.1.6'],
      ] as const) {
        assert.equal(new Set(await answersFrom(cluster, place, `http://${address}:8080/`, 8)).size, 4, `from ${where}`);
      }
    });

    await context.test(
      "the task sees the client's own address, over TCP and UDP, on whichever node it is asked",
      async () => {
        const ports = [
          '-p',
          '8081:81',
          '-p',
          '8081:81/udp',
          '--stop-grace-period',
          '0s',
          '--constraint',
          'node.hostname==node2',
        ];
        await create(cluster, 'who', [...ports, 'ubuntu', 'sleep', '100000']);
        await running(cluster, 'who', 1);
        const server = await serveWho(cluster, 'node2', 'who');
        const own = async (place: Place): Promise<string> =>
          /src (\S+)/.exec(
            await cluster.mustAsync(place.host, [...place.enter, ...'ip route get 172.31.1.6'.split(' ')]),
          )?.[1] ?? '';
        const ingress = /^10\.0\.0\.\d+$/;
        const asked = [
          ['outside, by the other node', at('outside'), '172.31.1.5', await own(at('outside'))],
          ["outside, by the task's node", at('outside'), '172.31.1.6', await own(at('outside'))],
          ['the other node itself', at('node1'), '172.31.1.5', '172.31.1.5'],
          ["the task's node itself", at('node2'), '172.31.1.6', '172.31.1.6'],
          ["the other node, by the task's", at('node1'), '172.31.1.6', '172.31.1.5'],
          ["the task's node, by the other", at('node2'), '172.31.1.5', '172.31.1.6'],
          ["a container, by the task's node", client.place, '172.31.1.6', '172.31.1.5'],
          ['a container, by its own node: as that', client.place, '172.31.1.5', ingress],
          ["the other node's localhost: as that", at('node1'), '127.0.0.1', ingress],
          ['the task, by its own node: as that', (await task(cluster, 'node2', 'who')).place, '172.31.1.6', ingress],
        ] as const;
        await eventually('each is seen with its address', async () => {
          const answers = await Promise.all(asked.map(([, place, address]) => askWho(cluster, place, address, 8081)));
          for (const [index, [where, , , seen]] of asked.entries()) {
            for (const answer of Object.values(answers[index] ?? {})) {
              const isSeen = typeof seen === 'string' ? answer === seen : seen.test(answer);
              assert.ok(isSeen, `${where}: ${JSON.stringify(answers[index])}, not ${seen}`);
            }
          }
          return true;
        });
        await server.stop('SIGKILL');
        await cluster.mustAsync(
          'node1',
          'docker service update -d -q --force --label-add skein.ingress.source=masquerade who',
        );
        const before = (await task(cluster, 'node2', 'who')).id;
        await eventually('a new task', async () => (await task(cluster, 'node2', 'who')).id !== before || undefined);
        await running(cluster, 'who', 1);
        const again = await serveWho(cluster, 'node2', 'who');
        await eventually("with the label it sees the entrance's", async () => {
          for (const address of ['172.31.1.5', '172.31.1.6']) {
            const answers = await askWho(cluster, at('outside'), address, 8081);
            assert.ok(
              Object.values(answers).every((answer) => ingress.test(answer)),
              JSON.stringify(answers),
            );
          }
          return true;
        });
        await again.stop('SIGKILL');
        await cluster.mustAsync('node1', 'docker service rm who');
      },
    );

    await alone();
    await context.test('scaling and a rolling update lose no request', async () => {
      await withoutLoss('172.31.1.6', async () => {
        await cluster.mustAsync('node1', 'docker service scale -d web=2');
        await untilContainers(2);
        await cluster.mustAsync('node1', 'docker service scale web=4');
        await cluster.mustAsync(
          'node1',
          'docker service update -q --force --update-order start-first --update-parallelism 2 web',
        );
        await untilContainers(4);
      });
      await settled();
    });

    await context.test('a daemon that stalls while tasks elsewhere stop loses no request', async () => {
      const { daemon } = cluster.lab.host('node2');
      assert.ok(daemon);
      await withoutLoss('172.31.1.6', async () => {
        process.kill(daemon, 'SIGSTOP');
        try {
          const scaled = cluster.start('node1', 'docker service scale -d web=2'.split(' ')).finished;
          await sleep(3500);
          assert.equal((await scaled).exitCode, 0);
        } finally {
          process.kill(daemon, 'SIGCONT');
        }
        await untilContainers(2);
      });
      await cluster.mustAsync('node1', 'docker service scale -d web=4');
      await settled();
    });

    await context.test("flushed tables of Skein's return, and other tables stay unchanged", async () => {
      await cluster.mustAsync('node1', 'docker run -d --rm --name plain -p 8090:80 ubuntu sleep 1000');
      await cluster.mustAsync('node1', 'nft add table ip foreign');
      // With this capability, a container has a table.
      const capable = ['--network', 'front', '--mode', 'global', '--cap-add', 'NET_ADMIN', '--stop-grace-period=0s'];
      await create(cluster, 'filtering', [...capable, 'ubuntu', 'sleep', '100000']);
      await running(cluster, 'filtering', 2);
      const { place } = await task(cluster, 'node1', 'filtering');
      const host = ['skein', 'skein-guard', 'skein-ports', 'skein-published', 'skein-local'].map((name) => ({
        enter: [] as string[],
        name,
      }));
      const inside = { enter: place.enter, name: 'skein' };
      const read = async ({ enter, name }: { enter: readonly string[]; name: string }): Promise<string> =>
        (await cluster.runAsync('node1', [...enter, 'nft', 'list', 'table', 'ip', name])).stdout;
      const tables = [...host, inside, { enter: [], name: 'foreign' }];
      // The manager may count node2's task as running before the gossip has told node1 of it.
      const inspect = ['docker', 'inspect', '--format', '{{.NetworkSettings.Networks.front.IPAddress}}'];
      for (const node of ['node1', 'node2']) {
        const { id } = await task(cluster, node, 'filtering');
        const address = (await cluster.mustAsync(node, [...inspect, id])).trim();
        await eventually(`the table leads to ${address}`, async () =>
          new RegExp(`dnat to .*${RegExp.escape(address)}\\b`).test(await read(inside)),
        );
      }
      const before = await Promise.all(tables.map(read));
      for (const { enter, name } of host)
        await cluster.mustAsync('node1', [...enter, 'nft', 'delete', 'table', 'ip', name]);
      await cluster.mustAsync('node1', [...place.enter, 'nft', 'flush', 'ruleset']);
      await eventually('all tables are as they were', async () => {
        assert.deepEqual(await Promise.all(tables.map(read)), before);
        return true;
      });
      assert.match(await cluster.mustAsync('node1', ['docker', 'exec', client.id, 'nslookup', 'web']), /Name:\s+web/);
      for (const [place, target] of [
        [client.place, url],
        [at('node1'), 'http://127.0.0.1:8080/'],
      ] as const) {
        assertEven(await answersFrom(cluster, place, target, 40), 4);
      }
      await cluster.mustAsync('node1', 'docker rm -f plain');
      await cluster.mustAsync('node1', 'nft delete table ip foreign');
    });

    await context.test('kill -9 of the daemon and its restart interrupt nothing', async () => {
      const reports = await withoutLoss('172.31.1.5', async () => {
        await cluster.lab.stopDaemon('node1', 'SIGKILL');
        await cluster.lab.startDaemon('node1');
        await running(cluster, 'web', 4);
        await sleep(2000);
      });
      for (const report of reports) assert.equal(Object.keys(report.answers).length, 4, JSON.stringify(report));
    });

    await context.test(
      'mode host publishes on the nodes of its tasks; the error for a used port names its owner',
      async () => {
        const ports = ['--publish', 'mode=host,published=9090,target=80', '--publish', 'mode=host,target=80'];
        await create(cluster, 'here', [
          '--constraint',
          'node.hostname==node2',
          ...ports,
          'ubuntu',
          'sh',
          '-c',
          webServer,
        ]);
        await running(cluster, 'here', 1);
        const listed = await cluster.mustAsync('node1', 'docker service ps here --format {{.Ports}}');
        const chosen = /\*:9090->80\/tcp,\*:(\d+)->80\/tcp/.exec(listed)?.[1];
        assert.ok(chosen, listed);
        for (const port of ['9090', chosen])
          await eventually(`port ${port} answers`, () =>
            answersFrom(cluster, at('outside'), `http://172.31.1.6:${port}/`, 4),
          );
        await assert.rejects(answersFrom(cluster, at('outside'), 'http://172.31.1.5:9090/', 1), /curl: \(7\)/);
        const holder = cluster.start('node2', ['busybox', 'nc', '-l', '-p', '7070']);
        await eventually('the port is held', async () =>
          (await cluster.mustAsync('node2', 'busybox netstat -ltn')).includes(':7070 '),
        );
        await create(cluster, 'clash', [
          ...['--constraint', 'node.hostname==node2', '--publish', 'mode=host,published=7070,target=80'],
          ...['--stop-grace-period=0s', 'ubuntu', 'sleep', '1000'],
        ]);
        await eventually('the task says who has the port', async () => {
          const told = await cluster.mustAsync('node1', 'docker service ps --no-trunc --format {{.Error}} clash');
          return (
            /0\.0\.0\.0:7070 failed: port is already allocated: it is held by busybox \(process \d+\)/.test(told) ||
            undefined
          );
        });
        await holder.stop('SIGKILL');
        const run = ['docker', 'run', '-d', '--rm', 'ubuntu', 'sleep', '1000'];
        const plain = (port: string, name: string): string[] => [
          ...run.slice(0, 4),
          '-p',
          port,
          '--name',
          name,
          ...run.slice(4),
        ];
        assert.match(
          (await cluster.runAsync('node2', plain('127.0.0.1:8080:80', 'late'))).stderr,
          /Bind for 127\.0\.0\.1:8080 failed: port is already allocated: it is held by service web in the routing mesh/,
        );
        assert.match(
          (await cluster.runAsync('node2', plain('9090:80', 'late'))).stderr,
          /port is already allocated: it is held by task here\.1\.\w+/,
        );
        await cluster.mustAsync('node2', plain('7071:80', 'first'));
        await cluster.mustAsync('node1', [
          ...['docker', 'service', 'update', '-d', '-q', '--publish-rm', '80'],
          ...['--publish-add', 'mode=host,published=7071,target=80', 'clash'],
        ]);
        await eventually('the task says that the container has the port', async () => {
          const told = await cluster.mustAsync('node1', 'docker service ps --no-trunc --format {{.Error}} clash');
          return (
            /0\.0\.0\.0:7071 failed: port is already allocated: it is held by container first/.test(told) || undefined
          );
        });
        await cluster.mustAsync('node2', 'docker rm -f first');
      },
    );

    await context.test('removing the services removes everything of them', async () => {
      await cluster.mustAsync('node1', 'docker service rm web client filtering here clash');
      await eventually('no container is left', async () => {
        for (const host of ['node1', 'node2'])
          assert.equal(await cluster.mustAsync(host, 'docker ps -a --format {{.Names}}\\t{{.Status}}'), '', host);
        return true;
      });
      for (const host of ['node1', 'node2']) {
        await eventually(`no published port is left on ${host}`, async () => {
          // The default bridge stays once it exists, and so does the ingress network.
          const tables = cluster
            .must(host, 'nft list tables')
            .replaceAll(/table (ip skein-local|inet skein-members|ip6? filter)\n/g, '')
            .trim()
            .split('\n');
          if (tables.sort().join() !== 'table ip skein,table ip skein-guard,table ip6 skein,table ip6 skein-guard')
            throw new Error(await cluster.mustAsync(host, 'nft list ruleset'));
          return true;
        });
        const sockets = await cluster.mustAsync(host, 'busybox netstat -ltn');
        assert.ok(!/:(8080|9090|7070) /.test(sockets), sockets);
      }
    });
  },
);
