/** Where Skein does not answer a request as dockerd 26.1 does. */

/** Parts of dockerd's messages for which only the status is compared. */
export const otherWords: readonly string[] = [
  // Current moby has changed the words, and Skein has those.
  ...[
    'cannot remove container',
    'invalid endpoint settings',
    'invalid MAC',
    'for health',
    'host network',
    'volume missing',
  ],
  ...['pathcannot', 'strconv.Atoi: parsing ""', 'invalid name: ', 'filter value', "filter 'dangling'"],
  // Skein's words add the remedy or the value, or have no names of Go's types.
  ...[
    'invalid JSON',
    'unexpected EOF',
    'platform specifier',

    'create odd',
    'create a:',
    'up for publish',
  ],
  ...[
    'invalid mode: x',
    'cpuset cpus',
    'unknown capability',
    'must not be specified',
    "mount path: 'x'",
    'support signal',
  ],
  ...[
    'before exec',
    'allocating new name: Invalid',
    'could not get container',
    'parent subnet',
    'invalid reference format',
  ],
];

/** Part of a request → the status that Skein answers with instead. */
export const otherStatus: Readonly<Record<string, number>> = {
  // Current moby answers so.
  'stop?t=x': 400,
  'json?limit=x': 400,
  'since=x': 400,
  'PUT /containers/running/archive?path=/etc/passwd': 400,
  '"CpuShares":-1': 400,
  // dockerd fails with an internal error.
  'restarting/resize': 409,
  'GET /containers/running/archive?path=/etc/passwd/': 400,
  'networks/missing/connect': 404,
  SecurityOpt: 400,
  // dockerd ignores the filter.
  '/events?until=1&filters': 400,
  'checkpoint=one': 501,
};
