/** The swarm decides about ssh keys, whatever a host's authorized_keys says. Both nodes are managers at first. */
import assert from 'node:assert/strict';
import { readFileSync, statSync } from 'node:fs';
import { type Cluster, eventually, skeinBinary } from '../../support/cluster.ts';
import { SshKeys, setRole } from '../../support/ssh-keys.ts';

const admitted = /^HTTP\/1.1 200 /;

export async function checkGrants(cluster: Cluster): Promise<void> {
  using keys = new SshKeys(cluster, ['gone', 'narrowed', 'replaced', 'successor']);
  const must = async (words: string, via = 'node1') => {
    const output = await keys.cluster(words, skeinBinary, via);
    assert.match(output, /^0 /);
    return output;
  };
  await cluster.mustAsync(
    'node1',
    'docker service create -d --no-resolve-image --name shop_user --replicas 0 --label com.docker.stack.namespace=shop --network front ubuntu',
  );
  assert.match(
    await must('grant --role deploy --stack shop --network front,fornt --egress none gone gone.pub'),
    /network fornt does not exist/,
  );
  assert.match(
    await must('grant --role deploy --stack shop gone gone.pub', 'node2'),
    /no longer has --network front\. It stays in use until you update or remove shop_user\n.*no longer has --egress none/s,
  );
  await must('grant --role read --logs narrowed narrowed.pub');
  assert.match(await keys.cluster('grant --role read replaced replaced.pub', skeinBinary, 'node1', 'colleague'), /^0 /);
  assert.match(await keys.get('node2', 'gone', '/services'), admitted);
  const piped = keys.open('node2', keys.forced('node2', 'narrowed'), '/containers/json');
  piped.input.end();
  assert.match(await piped.ended, admitted);

  await setRole(cluster, 'node2', 'worker');
  const streams = ['node1', 'node2'].map((host) => keys.open(host, keys.forced(host, 'replaced'), '/events'));
  await eventually('both streams are open', () => streams.every(({ soFar }) => admitted.test(soFar())));
  keys.cutOff('successor', 'cut');
  assert.match(await keys.cluster('grant --role read replaced cut.pub'), /^1 cut.pub is not one public key/);
  const { ino } = statSync(keys.fileOn('node1'));
  await must('grant --role read replaced replaced.pub');
  assert.equal(statSync(keys.fileOn('node1')).ino, ino, 'a repeated grant has rewritten the line');
  keys.install('node1', undefined);
  assert.match(await keys.cluster('grant --role read replaced successor.pub'), /^1 .*Nothing was changed/s);
  keys.install('node1', skeinBinary);
  assert.match(await keys.get('node1', 'replaced'), admitted);
  keys.install('node2', undefined);
  assert.match(await must('revoke gone'), /node2: No route.*asks the swarm/s);
  await must('revoke narrowed');
  await must('grant --role read narrowed narrowed.pub');
  await must('grant --role read replaced successor.pub');
  await Promise.all(streams.map(({ ended }) => ended));
  assert.match(await keys.cluster('grant --role read second successor.pub'), /^1 .*has the grant replaced already/);
  assert.match(await keys.cluster('grants'), /^1 .*\nnarrowed .*node2: No route/s);
  keys.install('node2', skeinBinary);
  await cluster.mustAsync('node1', 'docker swarm update --task-history-limit 4');

  for (const role of ['worker', 'manager'] as const) {
    await setRole(cluster, 'node2', role);
    assert.match(await keys.get('node2', 'gone'), /the access of gone was revoked/);
    assert.match(await keys.get('node2', 'replaced'), /the name replaced was granted to another key/);
    assert.match(await keys.get('node2', 'narrowed', '/containers/any/logs'), /logs have to be granted too/);
  }
  assert.equal(
    await must('grants --format {{.Name}}/{{.Role}}/{{.Logs}}/{{.Key}}/{{.Nodes}}'),
    `0 narrowed/read/false/${keys.fingerprint('narrowed')}/node1,node2\nreplaced/read/false/${keys.fingerprint('successor')}/node1\n`,
  );
  assert.match(await keys.cluster('revoke typo'), /^1 no manager had a grant called typo/);
  const log = ['node1', 'node2'].map((host) => readFileSync(cluster.lab.host(host).paths.log, 'utf8')).join();
  assert.match(log, /"what":"POST \/skein\/grants","object":"gone","result":204,"msg":"audit"/);
  assert.match(log, /"what":"POST \/skein\/grants\/revoke","object":"gone","result":204,"msg":"audit"/);
  assert.match(log, /"what":"POST \/skein\/access\/key","object":"gone","result":403,"msg":"audit"/);

  await setRole(cluster, 'node2', 'worker');
  await cluster.lab.stopDaemon('node1', 'SIGTERM');
  const unanswered = await keys.get('node2', 'narrowed');
  await cluster.lab.startDaemon('node1');
  assert.match(unanswered, /the swarm cannot say whether narrowed still has access/);
  await eventually('the worker admits it again', async () => admitted.test(await keys.get('node2', 'narrowed')));
}
