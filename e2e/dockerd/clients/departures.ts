/** Where Skein does not answer a request as dockerd 28.5 does. */

/** Parts of dockerd's messages for which only the status is compared. */
export const otherWords: readonly string[] = [
  // The words of Go's libraries change with its version.
  ...['cannot unmarshal', 'EOF', 'strconv.ParseBool', 'publish x: strconv'],
  // Skein's words name the remedy or the value.
  ...['pathcannot', 'only one value', 'invalid size', 'platform specifier', 'must be lowercase'],
  // Skein has the words of a dockerd that is no manager.
  'volume missing',
  // Networks and links.
  ...['invalid endpoint settings', 'invalid MAC', "filter 'dangling'", 'could not get container'],
  ...['parent subnet', 'Pool overlaps', 'active endpoints'],
  ...['not permitted on predefined', 'invalid subnet : ', 'strconv.Atoi', 'invalid MTU', 'subinterface vlan'],
];

/** Part of a request → the status that Skein answers with instead. */
export const otherStatus: Readonly<Record<string, number>> = {
  // dockerd fails with an internal error.
  'restarting/resize': 409,
  'networks/missing/connect': 404,
  'networks/ingress/connect': 403,
  ...Object.fromEntries(['macvlan_mode', '"parent":"lo"', 'bridge.name":"xxxx'].map((part) => [part, 400])),
  // dockerd answers with 409 only on a manager.
  'create {"Name":"bridge"}': 403,
  'create {"Name":"host"}': 403,
  // No container fits into it.
  '10.78.0.0/32': 400,
  // Skein's default bridge has another name.
  '"docker0"': 201,
  // dockerd ignores the value, or fails at the start.
  '/events?until=1&filters': 400,
  'update {"CpuShares":-1': 400,
  '"Image":"","Cmd"': 400,
  ReadOnlyForceRecursive: 400,
  DeviceCgroupRules: 400,
  '"IpcMode":"container:"': 400,
  '"Tmpfs":{"/a":"x"}': 400,
  // Earlier releases have accepted it.
  'comm=PIDS': 200,
  ConsoleSize: 201,
  Isolation: 201,
  'verbose=x': 200,
  '"Config":[{}]': 201,
  '"Gateway":"10.78.0.0"': 201,
  '{"a":"10.78.0.1"}': 201,
  // Skein fails at the start.
  '"CpusetMems":"999"': 201,
  // Skein has no checkpoints and no cluster volumes.
  'checkpoint=one': 501,
  'PUT /volumes/': 404,
};
