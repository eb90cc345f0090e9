/** `skein.policy.egress` with real tasks, and what `skein trace` and `skein doctor` say about policy. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

const webServer = 'trap "exit 0" TERM; mkdir -p /www; echo hello > /www/index.html; httpd -f -p 80 -h /www & wait';
const patienceMs = 90_000;
const [node1, node2] = ['172.31.1.5', '172.31.1.6'];

export const egress = part(
  'egress holds from the start and without a daemon, and denials are explained',
  async ({ cluster, context }) => {
    cluster.must('node1', 'docker network create -d overlay back');
    const create = (name: string, host: string, flags: string, script: string) => {
      const words = `docker service create -d -q --no-resolve-image --network back --name ${name} ${flags}`.split(' ');
      cluster.must('node1', [...words, '--constraint', `node.hostname==${host}`, 'ubuntu', 'sh', '-c', script]);
      const find = `docker ps -q --filter label=com.docker.swarm.service.name=${name}`;
      return eventually(`a task of ${name}`, () => cluster.must(host, find).trim() || undefined, patienceMs);
    };
    const get = (address: string, port: number) => `printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 5 ${address} ${port}`;
    const until = (what: string, probe: () => boolean) => eventually(what, probe, patienceMs);
    const says = (command: string, pattern: RegExp) =>
      eventually(command, () => assert.match(cluster.run('node1', command).stdout, pattern) ?? true, patienceMs);
    const setLabel = (service: string, label: string) =>
      cluster.must('node1', ['docker', 'service', 'update', '-d', '--label-add', `skein.policy.${label}`, service]);

    const shop = await create('shop', 'node1', '-p 8081:80', webServer);
    const fromShop = (address: string, port: number) =>
      cluster.run('node1', ['docker', 'exec', shop, 'sh', '-c', get(address, port)]).stdout.includes('hello');
    await until('shop is published', () => fromShop(node1, 8081));
    const flags = '--label skein.policy.egress=none -p 8080:80 -p mode=host,published=8090,target=80';
    const db = await create('db', 'node2', flags, `${get(node1, 8081)} >/first; echo over >>/first; ${webServer}`);
    const inDb = (script: string) => cluster.run('node2', ['docker', 'exec', db, 'sh', '-c', script]).stdout;
    const fromDb = (address: string, port: number) => inDb(get(address, port)).includes('hello');

    await context.test('the first connection is denied, while overlays and published ports work', async () => {
      await until('db has tried', () => inDb('cat /first').includes('over'));
      assert.equal(inDb('cat /first'), 'over\n');
      await until('db reaches shop', () => fromDb('shop', 80));
      await until('the mesh of node1 leads to db', () => fromShop(node1, 8080));
      await until('the mesh of node2 leads to db', () => fromShop(node2, 8080));
      await until('the port of mode host leads to db', () => fromShop(node2, 8090));
      assert.equal(fromDb(node2, 8081), false);
    });

    await context.test('flows, trace and doctor name the label', async () => {
      await says('skein flows', /172\.31\.1\.5:8081/);
      await says(`skein trace db ${node1}:8081`, /--label-add 'skein.policy.egress=172.31.1.5:8081' db/);
      await says(
        'skein trace db name.invalid:443',
        /fix +skein service update --label-add 'skein.policy.egress=internet:443' db/,
      );
      inDb(`for i in $(seq 12); do ${get(node1, 8081)}; done`);
      await says('skein doctor', /policy denies connections from db to 172\.31\.1\.5/);
      setLabel('db', 'from=shop:80, shpo');
      await says('skein trace shop db:81', /--label-add 'skein.policy.from=shop:80, shpo, shop:81' db/);
      await until('a trace without a port passes', () => cluster.run('node1', 'skein trace shop db').exitCode === 0);
      await says('skein doctor --skip traffic', /of\s+no\s+service:\s+shpo/);
      await until(
        'the doctor has no other finding',
        () => cluster.run('node1', 'skein doctor --skip traffic,names').exitCode === 0,
      );
    });

    await context.test('a change restarts no task, and holds while the daemon is dead', async () => {
      setLabel('db', `egress=${node1}:8081`);
      await until('db reaches the allowed address', () => fromDb(node1, 8081));
      const pid = cluster.must('node2', ['docker', 'inspect', '--format', '{{.State.Pid}}', db]).trim();
      const reaches = (address: string) =>
        cluster
          .run('node2', ['nsenter', '-t', pid, '-n', '-m', 'sh', '-c', get(address, 8081)])
          .stdout.includes('hello');
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      assert.deepEqual([reaches(node1), reaches(node2)], [true, false]);
      await cluster.lab.startDaemon('node2');
      assert.deepEqual([reaches(node1), reaches(node2)], [true, false]);
    });
  },
);
