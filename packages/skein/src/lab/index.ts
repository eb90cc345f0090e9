/**
 * lab: a test cluster on one machine. Each host is a process with its own network, mount and UTS namespaces. The hosts
 * are connected by an underlay network, a bridge in a host of its own, without access to the machine's interfaces.
 *
 * All processes of a lab carry its name in their environment and cgroup, so that `down` finds them even if the lab's
 * files are lost. The lab runs the daemon only as a command.
 */
export { faults, injectFault, removeFault } from './faults/index.ts';
export { Lab, type LabHost, type LabOptions } from './lab.ts';
export { removeLine, setLine } from './line/index.ts';
export type { Line } from './line/settings.ts';
export { type ProfileName, profileNames } from './profiles.ts';
export type { UnderlayKind } from './underlay.ts';
