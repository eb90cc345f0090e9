/** Probes for `POST /containers/ID/update` and `POST /commit`, which take fields that `POST /containers/create` takes too. */
import { requests } from '../../../packages/skein/src/api/compatibility/index.ts';
import { containerProbes } from './container.ts';
import type { Probe, Probes } from './probe.ts';

/** @returns the probes for the supported fields of a request, from those for a new container. */
function derived(request: string, prefix: string): Probes {
  const fields = Object.entries(requests[request] ?? {}).filter(([, { state }]) => state === 'supported');
  const found = fields.map(([field]) => [`${prefix}${field}`, containerProbes[`${prefix}${field}`]] as const);
  return Object.fromEntries(found.filter((entry): entry is [string, Probe | string] => entry[1] !== undefined));
}

/** The fields have the prefix `HostConfig.`, as in a new container. */
const updates = {
  ...derived('container update', 'HostConfig.'),
  // The container fails only after it has got the policy.
  'HostConfig.RestartPolicy.Name': {
    value: 'on-failure',
    also: {
      'HostConfig.RestartPolicy.MaximumRetryCount': 2,
      Cmd: ['sh', '-c', 'until test -e /go; do sleep 0.2; done; false'],
    },
    until: "docker exec $id touch /go 2>/dev/null; docker inspect --format '{{.RestartCount}} {{.State.Status}}' $id",
    prints: '2 exited',
    group: 'restart',
  },
} satisfies Probes;
export const updateProbes: Probes = updates;

const imageOf = "docker image inspect --format '{{json .Config.FIELD}}' $(docker inspect --format '{{.Image}}' $id)";
export const commitProbes: Probes = {
  ...derived('commit', ''),
  Volumes: { value: { '/of-image': {} }, run: 'grep -c " /of-image " /proc/mounts', prints: '1' },
  // Only builds read these two.
  OnBuild: { value: ['RUN true'], host: imageOf.replace('FIELD', 'OnBuild'), prints: '["RUN true"]' },
  Shell: { value: ['/bin/ash', '-c'], host: imageOf.replace('FIELD', 'Shell'), prints: '["/bin/ash","-c"]' },
};
