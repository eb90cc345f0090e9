/** Skein workers in a swarm that dockerd manages. */
import { chosenDockerd } from '../support/dockerd.ts';
import { testMixedSwarm } from '../support/interop-story.ts';

testMixedSwarm('dockerd', chosenDockerd('20.10'));
