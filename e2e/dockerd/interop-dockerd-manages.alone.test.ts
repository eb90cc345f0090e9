/** Skein workers in a swarm that dockerd manages. */
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { testMixedSwarm } from '../support/interop-story.ts';

testMixedSwarm('dockerd', '20.10');
if (isLong) testMixedSwarm('dockerd', '26.1');
