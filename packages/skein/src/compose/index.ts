/**
 * compose: turns Compose files into the services of a swarm. It is a client of the Engine API, and knows neither flags
 * nor terminals.
 *
 * - `read/` parses, interpolates, validates and merges the files into one `Stack`. Start at `load.ts`.
 * - `convert/` turns a `Stack` into the specs of services, networks, secrets and configs.
 * - `project-files/` decides which of the files that a project mounts travel with it, and packs them.
 * - `deploy/` compares the specs with the swarm, writes them and waits. It also rolls stacks back and removes them.
 *
 * This file loads yaml and zod. Commands that read no files import `stack-objects.ts` and `deploy/` directly.
 */

export { checkServices } from './convert/check.ts';
export { checkAsManager } from './convert/manager-checks.ts';
export { deployStack } from './deploy/deploy.ts';
export { loadStack } from './read/load.ts';
export { stackDocument, yamlText } from './read/print.ts';
