/**
 * manager: makes the cluster's decisions. `control` accepts requests from users, the loops carry them out, and `sessions`
 * talks to the nodes. They meet in the store. The manager runs no tasks and does not touch the kernel.
 */

export { leaderTimeoutMs, noLeader } from '../replication/index.ts';
export { NotLeader } from '../store/index.ts';
export { addressCount, defaultAddressPools, isIngressPort, isPredefined } from './addresses/index.ts';
export { labelsOf, nameOf, networkIdsOf } from './addresses/policy.ts';
export { grantsOfStack } from './control/grants.ts';
export { currentRules, policyWarnings } from './control/policy-report.ts';
export type { Control } from './control/types.ts';
export { undeclaredWriters } from './control/writer-warnings.ts';
export { claimsIn, isCurrent, newerThan, nodeName, State as VolumeState, slotName } from './data/claims.ts';
export { followsVolumesDefault, mountsOf, serviceName } from './data/data.ts';
export { ownerLabels } from './data/owners.ts';
export { isPrunable } from './data/pruning.ts';
export { unmountedVolumes } from './data/unmounted.ts';
export { failureActionOf, startsFirst } from './data/update-defaults.ts';
export { findProxy, type HttpProxies, httpsStatus, readSite, routesOf, thumbprintOf } from './goals/https/index.ts';
export type { LocalRoute } from './loops.ts';
export { Manager, type NewClusterOptions } from './manager.ts';
export { checkedAuthority } from './members/ca/index.ts';
export { exposedServices, PlaintextNetworks } from './members/data-path/index.ts';
export { isNotPromoted, joinMetadata, managerPlugins, notPromoted } from './members/group/index.ts';
export { unlockKeyOf, withKnownKey } from './members/unlock-key.ts';
export { exposureMetadata, isPlainByDefault, type WireguardOffer, wireguardMetadata } from './members/wireguard.ts';
export { healthDurations, isNoOptions } from './model/comparable-spec.ts';
export { namesOfService, sharedNameWarnings } from './model/service-names.ts';
export {
  hasFinished,
  imagePinOf,
  isAlive,
  isOnNode,
  isReady,
  isRebooting,
  isSameTemplate,
  isServing,
  isWanted,
  satisfiesPlacement,
} from './model/tasks.ts';
