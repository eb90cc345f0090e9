/**
 * The contract of this folder: containers and images under containerd. It knows no networks: a container is created into an
 * existing network namespace, with the contents of its /etc/hosts and /etc/resolv.conf.
 */

export type * from '../images/types.ts';
export type * from '../logs/types.ts';
export type * from '../registry/types.ts';
export type * from './types/config.ts';
export type * from './types/files.ts';
export type * from './types/inspect.ts';
export type * from './types/mounts.ts';
export type * from './types/plugins.ts';
export type * from './types/process.ts';
export type * from './types/runtime.ts';
