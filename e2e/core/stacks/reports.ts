/** Faults that users reported about services and stacks, played with the docker CLI. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { callApi } from '../../support/api.ts';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

const forever = ['--constraint=node.hostname==node1', '--restart-delay=100ms', 'ubuntu', 'sleep', '1000'];
const stack = `
services:
  slow: { image: ubuntu, command: sleep 1000, stop_grace_period: 3s, deploy: { placement: { constraints: [node.role==manager] } } }
`;

export const reports = part(
  'services and stacks behave as users of dockerd expect',
  async ({ cluster, context, alone }) => {
    const docker = async (...words: string[]) => (await cluster.mustAsync('node1', ['docker', ...words])).trim();

    await context.test('a stack can be deployed again while its old tasks still stop', async () => {
      const directory = mkdtempSync(join(tmpdir(), 'skein-stack-'));
      try {
        const file = join(directory, 'stack.yml');
        writeFileSync(file, stack);
        const deploy = ['stack', 'deploy', '--detach=true', '--resolve-image=never', `--compose-file=${file}`, 'again'];
        for (let round = 0; round < 2; round++) {
          await docker(...deploy);
          await eventually(
            'the task runs',
            async () => (await docker('ps', '--quiet', '--filter=name=again_slow')) || undefined,
            120_000,
          );
          await docker('stack', 'rm', 'again');
        }
        await docker(...deploy);
        const replicas = () => docker('stack', 'services', '--format={{.Replicas}}', 'again');
        await eventually('the last deployment runs', async () => (await replicas()) === '1/1' || undefined, 120_000);
        await docker('stack', 'rm', 'again');
      } finally {
        rmSync(directory, { recursive: true });
      }
    });

    await context.test('a service shows the numbers that were set', async () => {
      const ratios = ['--update-max-failure-ratio=0.4', '--rollback-max-failure-ratio=0.1'];
      await docker('service', 'create', '--detach', '--name=ratio', '--replicas=0', ...ratios, ...forever);
      const { socket } = cluster.lab.host('node1').paths;
      const { body } = await callApi(socket, 'GET', '/v1.51/services/ratio');
      const { Spec } = body as { Spec: Record<'UpdateConfig' | 'RollbackConfig', { MaxFailureRatio: number }> };
      assert.deepEqual([Spec.UpdateConfig.MaxFailureRatio, Spec.RollbackConfig.MaxFailureRatio], [0.4, 0.1]);
    });

    await context.test('what cannot work is refused by the command that asks for it', async () => {
      const refused = async (words: string[], message: RegExp) => {
        const { exitCode, stderr } = await cluster.runAsync('node1', ['docker', ...words]);
        assert.match(`${exitCode} ${stderr}`, message);
      };
      const create = (...options: string[]) => [
        'service',
        'create',
        '--detach',
        '--name=never',
        ...options,
        ...forever,
      ];
      await docker('network', 'create', '--driver=overlay', 'net');
      await refused(create('--network=net', '--network=host'), /^1 .*cannot be .*connected to host network/s);
      await cluster.mustAsync('node1', ['sh', '-c', 'echo x | docker config create settings -']);
      await refused(
        create('--config=source=settings,target=/x,uid=www-data'),
        /^1 .*config settings: uid "www-data" is not a number/s,
      );
      await refused(create('--env=PEER={{.Nope}}'), /^1 .*expanding env failed: .*can't evaluate field Nope/s);
      await refused(create('--hostname={{if}}'), /^1 .*expanding hostname failed: /s);
    });

    await context.test("a service can use the API through Docker's socket", async () => {
      const socket = '/var/run/docker.sock';
      const mount = `--mount=type=bind,source=${socket},target=${socket}`;
      await docker('service', 'create', '--detach', '--name=dashboard', mount, ...forever);
      const id = await eventually(
        'the task runs',
        async () => (await docker('ps', '--quiet', '--filter=name=dashboard')) || undefined,
        120_000,
      );
      await docker('exec', id, 'test', '-S', socket);
      assert.match(await docker(`--host=unix://${socket}`, 'service', 'ls'), /dashboard/);
    });

    await context.test('templates have conditions', async () => {
      const peer = '--env=PEER={{if eq .Task.Slot "1"}}2{{else}}1{{end}}';
      await docker('service', 'create', '--detach', '--name=peers', '--replicas=2', peer, ...forever);
      const peerOf = async (slot: number) => {
        const id = await eventually(
          `task ${slot} runs`,
          async () => (await docker('ps', '--quiet', `--filter=name=peers.${slot}`)) || undefined,
        );
        return await docker('exec', id, 'sh', '-c', 'echo $PEER');
      };
      assert.deepEqual([await peerOf(1), await peerOf(2)], ['2', '1']);
    });

    await context.test('the volumes of a stack have its label', async () => {
      const directory = mkdtempSync(join(tmpdir(), 'skein-cases-'));
      context.after(() => rmSync(directory, { recursive: true }));
      const file = join(directory, 'stack.yml');
      const placed = 'deploy: { placement: { constraints: ["node.hostname==node1"] } }';
      const service = `{ image: ubuntu, command: sleep 1000, stop_grace_period: 0s, volumes: ["data:/data"], ${placed} }`;
      writeFileSync(file, `services:\n  one: ${service}\nvolumes:\n  data: {}\n`);
      await docker('stack', 'deploy', '--detach=true', '--resolve-image=never', '-c', file, 'kept');
      const volumes = () => docker('volume', 'ls', '-q', '--filter=label=com.docker.stack.namespace=kept');
      await eventually('the volume', async () => (await volumes()) === 'kept_data' || undefined, 120_000);
      await docker('stack', 'rm', 'kept');
    });

    await alone();
    await context.test('system prune removes the container of a task that has ended, and no other', async () => {
      const ended = await docker('ps', '--quiet', '--no-trunc', '--filter=name=dashboard');
      await docker('kill', ended);
      const next = await eventually('another task runs', async () => {
        const running = await docker('ps', '--quiet', '--no-trunc', '--filter=name=dashboard');
        return running !== '' && !running.includes(ended) ? running : undefined;
      });
      assert.match(await docker('system', 'prune', '--force'), new RegExp(`^${ended}$`, 'm'));
      assert.equal(await docker('ps', '--all', '--quiet', '--no-trunc', '--filter=name=dashboard'), next);
    });
  },
);
