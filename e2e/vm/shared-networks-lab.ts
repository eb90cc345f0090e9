/** Runs in a test machine: the mesh and the proxy's network become encrypted for services that have an encrypted network. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { NetworkNamespace, PacketSocket } from '@skein/netlink';
import { Cluster, eventually } from '../support/cluster.ts';
import { framesOf, plaintextPorts } from '../support/data-path.ts';
import { writeProxyImage } from '../support/https/internet.ts';
import { writeImages } from '../support/images.ts';
import { createWorkload, OpenConnections } from '../support/open-connections.ts';

const hosts = ['node1', 'node2'];
const timeoutMs = 600_000;
const cookie = 'marked-cookie';
const workload = { name: 'web', networks: ['esp'], clientHost: 'node1', serverHost: 'node2', publishedPort: 8080 };

test('a service with an encrypted network gets no plaintext between hosts', async (context) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-shared-'));
  await using cluster = await Cluster.start('shared-networks', 2, { managers: 1, image: false });
  // The doctor rightly finds that an emulated daemon stalls. The servers' sockets close before its last look, and the name has no DNS.
  cluster.skipFinalChecks('members', 'listener', 'https');
  const run = (host: string, command: string | string[]) => cluster.mustAsync(host, command, { timeoutMs });
  const inspect = (network: string) => run('node1', `docker network inspect -f {{.Encryption}} ${network}`);
  // An emulated machine may pause for longer than the usual heartbeats allow.
  await run('node1', 'skein swarm update --dispatcher-heartbeat 30s --https-authority https://127.0.0.1:14000/dir');
  await cluster.importUbuntu(hosts);
  await run('node1', 'docker network create -d overlay --opt encrypted esp');
  await run('node1', 'docker network create -d overlay net');
  const neighbour = { ...workload, name: 'neighbour', networks: ['net'], publishedPort: 8081 };
  await createWorkload(cluster, neighbour);
  const create = `docker service create --detach --no-resolve-image --stop-signal KILL --constraint node.hostname==node2`;

  await context.test('without ESP between the hosts, the service is refused, and the mesh goes on', async () => {
    using connections = await OpenConnections.open(cluster, neighbour);
    await run('node2', [
      'nft',
      'table inet test { chain in { type filter hook input priority 0; meta l4proto esp drop; }; }',
    ]);
    const command = `${create} --name refused --network esp --publish 8080:80 ubuntu sleep infinity`;
    const { exitCode, stderr } = await cluster.runAsync('node1', command, { timeoutMs });
    assert.match(stderr, /plaintext on ingress.*node1 and node2 do not reach each other with ESP/s);
    assert.equal(exitCode, 1);
    assert.doesNotMatch(await run('node1', 'docker service ls'), /refused/);
    await run('node2', 'nft delete table inet test');
    await connections.assertAlive();
  });

  await context.test('the mesh becomes encrypted, and keeps the connections of other services', async () => {
    {
      using connections = await OpenConnections.open(cluster, neighbour);
      await createWorkload(cluster, workload);
      await connections.assertAlive();
    }
    assert.match(await inspect('ingress'), /ESP/);
    using connections = await OpenConnections.open(cluster, workload);
    const assertEncrypted = async (): Promise<void> => {
      const frames = await framesOf(cluster, 'node2', connections);
      assert.ok(frames.length > 10);
      assert.deepEqual(plaintextPorts(frames), []);
    };
    await assertEncrypted();
    await cluster.lab.stopDaemon('node2', 'SIGKILL');
    await cluster.lab.startDaemon('node2');
    await assertEncrypted();
  });

  await context.test("the proxy's network becomes encrypted when a site gets an encrypted network", async () => {
    const [archive = '', key = '', chain = ''] = ['proxy.tar', 'key', 'chain'].map((name) =>
      join(directory.path, name),
    );
    await writeImages(archive, [await writeProxyImage(directory.path)]);
    for (const host of hosts) await run(host, `docker load -i ${archive}`);
    const subject = '-subj /O=Own -addext subjectAltName=DNS:shop.example.com';
    await run(
      'node1',
      `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${key} -out ${chain} ${subject}`,
    );
    for (const [name, file] of Object.entries({ key, chain }))
      await run('node1', `docker secret create ${name} ${file}`);
    const labels = '--label skein.https=shop.example.com:80 --label skein.https.certificate=chain,key';
    await run('node1', `${create} --name shop ${labels} --secret chain --secret key ubuntu httpd -f -h /etc`);
    const curl = `curl -fsS -m 30 --noproxy * --cacert ${chain} --connect-to ::172.31.1.5: -H Cookie:${cookie}`;
    const ask = () =>
      eventually('the site answers', () => run('outside', `${curl} https://shop.example.com/passwd`), timeoutMs, 2_000);
    const isCookieReadable = async (): Promise<boolean> => {
      await ask();
      using namespace = NetworkNamespace.open(cluster.lab.host('node2').networkNamespace);
      using capture = PacketSocket.open(namespace, 'eth0');
      await ask();
      return capture.drain().some(({ data }) => Buffer.from(data).includes(cookie));
    };
    assert.equal(await isCookieReadable(), true);
    await run('node1', 'docker service update --detach --network-add esp shop');
    assert.equal(await isCookieReadable(), false);
    assert.match(await inspect('skein-https'), /ESP/);
  });
});
