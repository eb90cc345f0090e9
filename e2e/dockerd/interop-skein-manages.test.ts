/** dockerd workers in a swarm that Skein manages. */
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { testMixedSwarm } from '../support/interop-story.ts';

testMixedSwarm('skeind', '26.1');
if (isLong) testMixedSwarm('skeind', '20.10');
