/** Faults that users of Docker and Skein reported, played with the docker CLI on two nodes. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../../support/cluster.ts';

const forever = ['ubuntu', 'sleep', '1000'];

test('reported faults stay fixed', async (context) => {
  await using cluster = await Cluster.start('cases', 2, { managers: 1 });
  const docker = (host: string, ...words: string[]) => cluster.must(host, ['docker', ...words]).trim();
  const refused = (words: string[], message: RegExp) => {
    const { exitCode, stderr } = cluster.run('node1', ['docker', ...words]);
    assert.match(`${exitCode} ${stderr}`, message, words.join(' '));
  };

  await context.test('programs see that they run in a container', () => {
    const shown = docker('node1', 'run', '--rm', 'ubuntu', 'sh', '-c', 'stat -c %s /.dockerenv; readlink /etc/mtab');
    assert.equal(shown, '0\n/proc/mounts');
  });

  await context.test("a container in another one's network cannot have ports or DNS servers of its own", () => {
    docker('node1', 'run', '-d', '--name=served', ...forever);
    refused(
      ['run', '--rm', '--network=container:served', '-p', '9000:80', 'ubuntu', 'true'],
      /port publishing and the container type network mode/,
    );
    refused(
      ['run', '--rm', '--network=container:served', '--dns=1.1.1.1', 'ubuntu', 'true'],
      /dns and the network mode/,
    );
  });

  await context.test('the volumes of a stack have its label', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-cases-'));
    context.after(() => rmSync(directory, { recursive: true }));
    const file = join(directory, 'stack.yml');
    const placed = 'deploy: { placement: { constraints: ["node.hostname==node1"] } }';
    const service = `{ image: ubuntu, command: sleep 1000, volumes: ["data:/data"], ${placed} }`;
    writeFileSync(file, `services:\n  one: ${service}\nvolumes:\n  data: {}\n`);
    docker('node1', 'stack', 'deploy', '--detach=true', '--resolve-image=never', '-c', file, 'kept');
    const volumes = () => docker('node1', 'volume', 'ls', '-q', '--filter=label=com.docker.stack.namespace=kept');
    await eventually('the volume', () => volumes() === 'kept_data' || undefined);
    docker('node1', 'stack', 'rm', 'kept');
  });

  await context.test('the logs of a service name the node that does not answer', async () => {
    // node2 stays silent.
    cluster.skipFinalChecks('control');
    docker(
      'node1',
      'service',
      'create',
      '--detach',
      '--name=speaks',
      '--mode=global',
      'ubuntu',
      'sh',
      '-c',
      'echo hello; sleep 1000',
    );
    const logs = () => cluster.run('node1', ['docker', 'service', 'logs', 'speaks']);
    await eventually('both tasks speak', () => logs().stdout.split('hello').length === 3 || undefined);
    cluster.setReachable(['node2'], false);
    const isDown = () => /node2\s+Down/.test(docker('node1', 'node', 'ls')) || undefined;
    await eventually('the manager notices', isDown);
    const { stdout, stderr } = logs();
    assert.match(stdout, /speaks\.\S+@node1\s+\| hello/);
    assert.match(stderr, /incomplete log stream.*node \S+ is not available/s);
  });
});
