import assert from 'node:assert/strict';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import { patienceMs, Story } from '../lifecycle/story.ts';
import { part } from '../parts.ts';

export const fiveServices = part('a stack of five services is deployed, changed and removed', async ({ cluster }) => {
  const story = new Story(cluster);
  const directory = mkdtempSync(join(tmpdir(), 'skein-stack-'));
  try {
    copyFileSync(join(import.meta.dirname, 'five-services.yml'), join(directory, 'stack.yml'));
    writeFileSync(join(directory, 'web.conf'), 'the page');
    writeFileSync(join(directory, 'password'), 's3cret');
    const deploy = [
      'stack',
      'deploy',
      '--detach=true',
      '--resolve-image=never',
      `--compose-file=${directory}/stack.yml`,
      'app',
    ];
    assert.match(await story.docker(...deploy), /Creating network app_back[\s\S]*Creating service app_/);
    const converged = '2/2 1/1 2/2 2/2 2/2 (max 1 per node)';
    const replicas = async () =>
      (await story.docker('stack', 'services', '--format={{.Replicas}}', 'app')).split('\n').join(' ');
    await eventually('all five run', async () => (await replicas()) === converged, patienceMs, 500);
    assert.match(await story.docker('stack', 'ls'), /^app +5/m);
    assert.equal((await story.docker('stack', 'ps', '--format={{.Name}}', 'app')).split('\n').length, 9);
    const web =
      (await story.docker('ps', '--quiet', '--filter=label=com.docker.swarm.service.name=app_web')).split('\n')[0] ??
      '';
    const database = await story.docker('ps', '--quiet', '--filter=label=com.docker.swarm.service.name=app_database');
    assert.equal(await story.docker('exec', web, 'wget', '-qO-', 'http://web:8080/'), 'the page');
    assert.equal(await story.docker('exec', web, 'sh', '-c', 'nc -w 2 backend 9000 </dev/null'), 'from the api');
    assert.equal(await story.docker('exec', database, 'cat', '/data/seen'), 's3cret');

    const ids = await story.docker('stack', 'ps', '--quiet', 'app');
    await story.docker(...deploy);
    assert.equal(await story.docker('stack', 'ps', '--quiet', 'app'), ids, 'the same file again changes nothing');
    await story.docker('stack', 'rm', 'app');
    for (const kind of ['service', 'network', 'secret', 'config'])
      await eventually(
        `no ${kind} is left`,
        async () => !(await story.docker(kind, 'ls', '--format={{.Name}}')).includes('app_'),
        patienceMs,
      );
  } finally {
    rmSync(directory, { recursive: true });
  }
});
