/** How the leader refuses a host that has the node ID of another one. Agents recognize these words. */

/** The other host may be gone. The leader knows that when the node is down, or has sent another heartbeat. */
export const contestedId = 'another host may still be using this node ID';
export const clonedId = 'this host is a clone';
/** Marks a host as a clone, below its data root. */
export const cloneFile = 'swarm/agent/clone';
