/** Runs docs/migration.md: each command as printed there, until its output matches the guide. */
import { test } from 'node:test';
import { chosenDockerd } from './support/dockerd.ts';
import { followGuide } from './support/guide.ts';
import { MixedSwarm } from './support/mixed.ts';

test('a running two-node Docker swarm gains a Skein worker, and its tasks move', async (context) => {
  await using swarm = await MixedSwarm.start('interop-migration', ['dockerd', 'dockerd', 'skeind'], {
    members: 2,
    dockerd: chosenDockerd('26.1'),
  });
  await followGuide(context, 'migration.md', {
    run: ({ host, command }) => {
      const words = command
        .replace('SWMTKN-1-…', swarm.token)
        .replaceAll('docker ', `${swarm.engines.docker(host, []).join(' ')} `);
      return swarm.cluster.must(host, ['sh', '-c', words]);
    },
  });
});
