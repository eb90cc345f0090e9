/** The labels that `stack deploy --compose` sets, and that nodes read. */

/** The number of the deployment that last wrote the service. */
export const deploymentLabel = 'skein.stack.deployment';
/** `true`: a task whose program exits with 0 by itself has done its work, and is not replaced. */
export const mayFinishLabel = 'skein.stack.may-finish';
/** `true`: the latest update only ran a finished service again. It keeps the number of its deployment. */
export const ranAgainLabel = 'skein.stack.ran-again';
/** `PROJECT-SERVICE`. With a hyphen and its number, a task has the name that Compose gives to a container. */
export const containerNamesLabel = 'skein.stack.container-names';
/** The names of the services in its `depends_on`, separated by commas. `stack rm` stops those later. */
export const dependsOnLabel = 'skein.stack.depends-on';
/** `true`: another service only waits for its start. While no task is healthy, its virtual IP leads to the starting ones. */
export const servesEarlyLabel = 'skein.stack.serves-early';
/** On networks: the name that the file asks for, if a swarm does not allow it. Also without `--compose`. */
export const networkNameLabel = 'skein.stack.name';
/** On containers: `SERVICE:ALIAS,…`. Only the container itself knows these services by these aliases. */
export const linksLabel = 'skein.stack.links';

export const mayFinish = (labels: Readonly<Record<string, string>> | null | undefined): boolean =>
  labels?.[mayFinishLabel] === 'true';
