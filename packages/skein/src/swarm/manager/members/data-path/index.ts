/**
 * data-path: moves a running swarm to another data path (ADR 0018). The phase is in the store, and the nodes repeat
 * their reports in each heartbeat. So any leader continues.
 */
export { beginChange } from './begin.ts';
export { DataPathChanger } from './changer.ts';
export { encryptNetworks, exposedServices } from './encrypt.ts';
export { currentPath, lastChange, runningChange } from './paths.ts';
export { dataPathSettings } from './settings.ts';
export { PlaintextNetworks } from './shared-networks.ts';
