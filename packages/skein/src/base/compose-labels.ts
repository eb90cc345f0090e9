/** The labels that `stack deploy --compose` sets, and that nodes read. */

/** The number of the deployment that last wrote the service. */
export const deploymentLabel = 'skein.stack.deployment';
/** `true`: a task whose program exits with 0 by itself has done its work, and is not replaced. */
export const mayFinishLabel = 'skein.stack.may-finish';
/** On containers: `SERVICE:ALIAS,…`. Only the container itself knows these services by these aliases. */
export const linksLabel = 'skein.stack.links';

export const mayFinish = (labels: Readonly<Record<string, string>> | null | undefined): boolean =>
  labels?.[mayFinishLabel] === 'true';
