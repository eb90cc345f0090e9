/**
 * Lists how Skein treats every field of the request bodies of Docker's API 1.51. docs/reference/compatibility.md is generated from
 * this list (`npm run generate`). Tests compare it with the API's definition, send the rejected fields, and observe the
 * effect of the supported ones. The server rejects fields according to it.
 */
import { commit, containerCreate, containerUpdate, execCreate, execStart } from './container.ts';
import type { Fields } from './field.ts';
import { networkConnect, networkCreate, networkDisconnect, volumeCreate } from './network.ts';
import { configCreate, secretCreate, serviceCreate } from './service.ts';
import { nodeUpdate, swarmInit, swarmJoin, swarmUnlock, swarmUpdate } from './swarm.ts';

export type { Field, Fields } from './field.ts';

/** Fields by request. Requests that update an object take the fields of those that create it, unless they are listed. */
export const requests: Readonly<Record<string, Fields>> = {
  'container create': containerCreate,
  'container update': containerUpdate,
  'exec create': execCreate,
  'exec start': execStart,
  commit,
  'volume create': volumeCreate,
  'network create': networkCreate,
  'network connect': networkConnect,
  'network disconnect': networkDisconnect,
  'service create': serviceCreate,
  'secret create': secretCreate,
  'config create': configCreate,
  'swarm init': swarmInit,
  'swarm join': swarmJoin,
  'swarm update': swarmUpdate,
  'swarm unlock': swarmUnlock,
  'node update': nodeUpdate,
};
