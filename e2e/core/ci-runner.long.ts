/** Follows the recipe for CI with OpenSSH, a private registry and Compose 5. node3 is the runner, and has an empty home. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { currentCompose } from '../support/compose.ts';
import { CountedRegistry } from '../support/counted-registry.ts';
import { commandsOf, fileOf } from '../support/guide.ts';
import { ownRegistry } from '../support/login-spy.ts';

const [keyPlace, jobPlace] = ['docs/operations/access.md#a-key-for-ci', 'docs/operations/access.md#the-job-in-ci'];

/** Only the registry's name and user differ from the guide. */
const local = (text: string): string =>
  text
    .replaceAll('registry.example.com/', `${ownRegistry}/private/`)
    .replace('-u ci', '-u admin')
    .replace('registry.example.com', ownRegistry);

test('a fresh runner builds, pushes and deploys with its key', { skip: currentCompose.skip }, async () => {
  await using cluster = await Cluster.start('ci-runner', 3, { image: false });
  await cluster.importUbuntu(['node3']);
  await using _registry = await CountedRegistry.start(cluster, ['node1', 'node2', 'node3']);
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-runner-'));
  const path = (...names: string[]): string => join(directory.path, ...names);
  for (const home of ['node1', 'node2', 'node3']) {
    mkdirSync(path(home));
    writeFileSync(
      path(home, 'passwd'),
      readFileSync('/etc/passwd', 'utf8').replace(/^root:.*/m, `root:x:0:0::${path(home)}:/bin/sh`),
    );
  }
  const variables = { PATH: `${dirname(skeinBinary)}:${process.env.PATH}` };
  /** ssh finds its files by /etc/passwd. The namespace for processes ends the job's ssh-agent. */
  const login = (host: string, lines: string, more: Record<string, string> = {}): string[] => [
    ...[
      'env',
      '-i',
      '-C',
      path(host),
      ...Object.entries({ ...variables, HOME: path(host), ...more }).map((pair) => pair.join('=')),
    ],
    ...['unshare', '--pid', '--fork', '--mount-proc', '--kill-child'],
    ...['sh', '-ec', `mount --bind passwd /etc/passwd; ${lines}`],
  ];
  const run = (host: string, lines: string, more = {}) =>
    cluster.mustAsync(host, login(host, `exec 2>&1; ${lines}`, more), { timeoutMs: 240_000 });

  // node2 is the swarm, and node1 the administrator's laptop.
  await run('node1', `mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519`);
  await run(
    'node2',
    `mkdir -p .ssh keys /run/sshd; ssh-keygen -q -t ed25519 -N '' -f keys/ssh_host_ed25519_key
    cp ${path('node1/.ssh/id_ed25519.pub')} .ssh/authorized_keys; docker swarm init; docker node update --label-add skein.ssh=ssh://root@node2 node2`,
  );
  writeFileSync(path('node1/.ssh/known_hosts'), `node2 ${readFileSync(path('node2/keys/ssh_host_ed25519_key.pub'))}`);
  writeFileSync(
    path('node2/keys/sshd_config'),
    `StrictModes no\nPasswordAuthentication no\nSetEnv PATH=${variables.PATH}\n`,
  );
  const sshd = cluster.start('node2', login('node2', 'mount --bind keys /etc/ssh; exec /usr/sbin/sshd -D -e'));
  // unshare ignores SIGTERM.
  await using _sshd = { [Symbol.asyncDispose]: async () => void (await sshd.stop('SIGKILL')) };
  await eventually('sshd listens', () => sshd.stderrSoFar().includes('Server listening'));
  const [keygen, secret, grant, hostKey = '', revoke = ''] = commandsOf(keyPlace, 5);
  const asAdmin = (lines: string) => run('node1', lines, { SKEIN_HOST: 'ssh://root@node2' });
  await asAdmin([keygen, secret, grant].join('\n'));
  const settings = {
    HOST_KEY: (await asAdmin(hostKey)).trim(),
    SSH_KEY: readFileSync(path('node1/ci'), 'utf8').trim(),
    REGISTRY_PASSWORD: 'secret',
  };

  mkdirSync(path('node3/.docker/cli-plugins'), { recursive: true });
  symlinkSync(currentCompose.path, path('node3/.docker/cli-plugins/docker-compose'));
  mkdirSync(path('node3/checkout'));
  writeFileSync(path('node3/checkout/compose.yaml'), local(fileOf(jobPlace, 'yaml')));
  const job = ['cd checkout', ...commandsOf(jobPlace, 7).map(local)].join('\n');
  const release = async (TAG: string, lines: string) => {
    const program = `echo ${TAG} $(wc -c </run/secrets/db_password); trap exit TERM; sleep 9999 & wait`;
    writeFileSync(path('node3/checkout/Dockerfile'), `FROM ubuntu\nCMD ${program}\n`);
    await run('node3', lines, { ...settings, TAG });
    assert.match(await run('node2', 'docker service logs shop_web'), new RegExp(`${TAG} 33`));
  };
  await release('first', job);
  await release('second', job.replace('docker stack deploy', 'skein stack deploy --compose'));
  await asAdmin(revoke);
  await assert.rejects(release('third', job), /Permission denied/);
});
