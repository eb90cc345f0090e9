/** The labs of the data path once more, with a firewall that sees every packet, as in an upgraded installation. */
import { labDefaults } from '../support/cluster.ts';

labDefaults.cachesFlows = false;
await import('./publishing.alone.test.ts');
await import('./balancing.test.ts');
await import('./networks.alone.test.ts');
await import('./underlay6.test.ts');
await import('../faults/dead-daemon.test.ts');
