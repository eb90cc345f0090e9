/** Faults that users of Docker and Skein reported, played with the docker CLI on two nodes. */
import assert from 'node:assert/strict';
import { part } from '../parts.ts';

const forever = ['ubuntu', 'sleep', '1000'];

export const cases = part('reported faults stay fixed', async ({ cluster, context }) => {
  const docker = async (host: string, ...words: string[]) =>
    (await cluster.mustAsync(host, ['docker', ...words])).trim();
  const refused = async (words: string[], message: RegExp) => {
    const { exitCode, stderr } = await cluster.runAsync('node1', ['docker', ...words]);
    assert.match(`${exitCode} ${stderr}`, message, words.join(' '));
  };

  await context.test('programs see that they run in a container', async () => {
    const shown = await docker(
      'node1',
      'run',
      '--rm',
      'ubuntu',
      'sh',
      '-c',
      'stat -c %s /.dockerenv; readlink /etc/mtab',
    );
    assert.equal(shown, '0\n/proc/mounts');
  });

  await context.test("a container in another one's network cannot have ports or DNS servers of its own", async () => {
    await docker('node1', 'run', '-d', '--name=served', ...forever);
    await refused(
      ['run', '--rm', '--network=container:served', '-p', '9000:80', 'ubuntu', 'true'],
      /port publishing and the container type network mode/,
    );
    await refused(
      ['run', '--rm', '--network=container:served', '--dns=1.1.1.1', 'ubuntu', 'true'],
      /dns and the network mode/,
    );
  });
});
