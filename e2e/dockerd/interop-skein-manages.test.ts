/** dockerd workers in a swarm that Skein manages. */
import { chosenDockerd } from '../support/dockerd.ts';
import { testMixedSwarm } from '../support/interop-story.ts';

testMixedSwarm('skeind', chosenDockerd('26.1'));
