/** The routes of images answer as those of dockerd 26.1 do. */
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { answersToImageRequests, isSameImageOutcome } from './clients/image-requests.ts';
import { Pair } from './clients/pair.ts';

test('invalid requests for images, and the changes of a commit', async (context) => {
  await using cluster = await Cluster.start('image-requests', 2, { daemons: false });
  // No server answers queries for outside names here.
  cluster.skipFinalChecks('names');
  const pair = await Pair.start(cluster);
  await pair.compare(context, 'image requests', answersToImageRequests, { isSame: isSameImageOutcome });
});
