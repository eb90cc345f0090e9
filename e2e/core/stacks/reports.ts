/** Faults that users reported about services and stacks, played with the docker CLI on one node. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { callApi } from '../../support/api.ts';
import { Cluster, eventually } from '../../support/cluster.ts';

const forever = ['ubuntu', 'sleep', '1000'];
const stack = `
services:
  slow: { image: ubuntu, command: sleep 1000, stop_grace_period: 3s }
`;

test('services and stacks behave as users of dockerd expect', async (context) => {
  await using cluster = await Cluster.start('reports', 1);
  const docker = (...words: string[]) => cluster.must('node1', ['docker', ...words]).trim();
  docker('swarm', 'init', '--advertise-addr=172.31.1.5');

  await context.test('a stack can be deployed again while its old tasks still stop', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-stack-'));
    try {
      const file = join(directory, 'stack.yml');
      writeFileSync(file, stack);
      const deploy = ['stack', 'deploy', '--detach=true', '--resolve-image=never', `--compose-file=${file}`, 'again'];
      for (let round = 0; round < 3; round++) {
        docker(...deploy);
        await eventually('the task runs', () => docker('ps', '--quiet', '--filter=name=again_slow') || undefined);
        docker('stack', 'rm', 'again');
      }
      docker(...deploy);
      const replicas = () => docker('stack', 'services', '--format={{.Replicas}}', 'again');
      await eventually('the last deployment runs', () => replicas() === '1/1' || undefined);
      docker('stack', 'rm', 'again');
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  await context.test('a service shows the numbers that were set', async () => {
    const ratios = ['--update-max-failure-ratio=0.4', '--rollback-max-failure-ratio=0.1'];
    docker('service', 'create', '--detach', '--name=ratio', '--replicas=0', ...ratios, ...forever);
    const { socket } = cluster.lab.host('node1').paths;
    const { body } = await callApi(socket, 'GET', '/v1.51/services/ratio');
    const { Spec } = body as { Spec: Record<'UpdateConfig' | 'RollbackConfig', { MaxFailureRatio: number }> };
    assert.deepEqual([Spec.UpdateConfig.MaxFailureRatio, Spec.RollbackConfig.MaxFailureRatio], [0.4, 0.1]);
  });

  await context.test('what cannot work is refused by the command that asks for it', () => {
    const refused = (words: string[], message: RegExp) => {
      const { exitCode, stderr } = cluster.run('node1', ['docker', ...words]);
      assert.match(`${exitCode} ${stderr}`, message);
    };
    const create = (...options: string[]) => ['service', 'create', '--detach', '--name=never', ...options, ...forever];
    docker('network', 'create', '--driver=overlay', 'net');
    refused(create('--network=net', '--network=host'), /^1 .*cannot be .*connected to host network/s);
    cluster.must('node1', ['sh', '-c', 'echo x | docker config create settings -']);
    refused(
      create('--config=source=settings,target=/x,uid=www-data'),
      /^1 .*config settings: uid "www-data" is not a number/s,
    );
    refused(create('--env=PEER={{.Nope}}'), /^1 .*expanding env failed: .*can't evaluate field Nope/s);
    refused(create('--hostname={{if}}'), /^1 .*expanding hostname failed: /s);
  });

  await context.test("a service can use the API through Docker's socket", async () => {
    const socket = '/var/run/docker.sock';
    const mount = `--mount=type=bind,source=${socket},target=${socket}`;
    docker('service', 'create', '--detach', '--name=dashboard', mount, ...forever);
    const id = await eventually('the task runs', () => docker('ps', '--quiet', '--filter=name=dashboard') || undefined);
    docker('exec', id, 'test', '-S', socket);
    assert.match(docker(`--host=unix://${socket}`, 'service', 'ls'), /dashboard/);
  });

  await context.test('system prune removes the container of a task that has ended, and no other', async () => {
    const ended = docker('ps', '--quiet', '--no-trunc', '--filter=name=dashboard');
    docker('kill', ended);
    const next = await eventually('another task runs', () => {
      const running = docker('ps', '--quiet', '--no-trunc', '--filter=name=dashboard');
      return running !== '' && !running.includes(ended) ? running : undefined;
    });
    assert.match(docker('system', 'prune', '--force'), new RegExp(`^${ended}$`, 'm'));
    assert.equal(docker('ps', '--all', '--quiet', '--no-trunc', '--filter=name=dashboard'), next);
  });

  await context.test('templates have conditions', async () => {
    const peer = '--env=PEER={{if eq .Task.Slot "1"}}2{{else}}1{{end}}';
    docker('service', 'create', '--detach', '--name=peers', '--replicas=2', peer, ...forever);
    const peerOf = async (slot: number) => {
      const id = await eventually(
        `task ${slot} runs`,
        () => docker('ps', '--quiet', `--filter=name=peers.${slot}`) || undefined,
      );
      return docker('exec', id, 'sh', '-c', 'echo $PEER');
    };
    assert.deepEqual([await peerOf(1), await peerOf(2)], ['2', '1']);
  });
});
