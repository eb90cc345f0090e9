/** Probes for `POST /services/create`: where, how often and in which order tasks run. The lab has three nodes. */
import type { Probe, Probes } from './probe.ts';

const template = (name: string): string => `TaskTemplate.${name}`;
const restart = (name: string): string => template(`RestartPolicy.${name}`);
const second = 1e9;
const nodesOfTasks = "docker service ps --format '{{.Node}}' $service | sort | uniq -c | awk '{ print $1, $2 }'";
const errors = "docker service ps --no-trunc --format '{{.Error}}' $service | sort -u | grep .";
const onNode1 = { [template('Placement.Constraints')]: ['node.hostname==node1'] };

/** The tasks run a script on node1 and share the volume `/v`, which is `$v` on the host. */
const recorded = (script: string): Readonly<Record<string, unknown>> => ({
  ...onNode1,
  [template('ContainerSpec.Args')]: ['sh', '-c', script],
  [template('ContainerSpec.Mounts')]: [{ Type: 'volume', Source: '{{.Service.Name}}', Target: '/v' }],
});

/**
 * Once nothing has started for `quiet` seconds, prints the number of runs, and whether one began less than `delay` seconds
 * after the one before.
 */
const runs = (
  delay: number,
  quiet: number,
): string => `awk -v now=$(date +%s) 'NR > 1 && $1 - last < ${delay} { early = 1 }
  { last = $1 } END { if (now - last >= ${quiet}) print NR, early + 0 }' $v/log`;

const restartProbes: Probes = {
  // Fails once. By default, the next run would begin after five seconds, and there would be another after its success.
  [restart('Condition')]: {
    value: 'on-failure',
    also: {
      ...recorded('date +%s >> /v/log; test $(wc -l < /v/log) = 2'),
      [restart('Delay')]: 7 * second,
    },
    manager: runs(7, 10),
    prints: '2 0',
    group: 'restart on failure',
  },
  [restart('Delay')]: restart('Condition'),
  [restart('MaxAttempts')]: {
    value: 1,
    also: { ...recorded('date +%s >> /v/log; false'), [restart('Condition')]: 'any', [restart('Delay')]: second / 10 },
    manager: runs(0, 5),
    prints: '2 0',
    group: 'restart once',
  },
  // Each run takes longer than the window, so that the single attempt is never used up.
  [restart('Window')]: {
    value: second,
    also: {
      ...recorded('date +%s >> /v/log; sleep 1.5; false'),
      [restart('Condition')]: 'any',
      [restart('Delay')]: second / 10,
      [restart('MaxAttempts')]: 1,
    },
    manager: 'test $(wc -l < $v/log) -gt 2 && echo restarts',
    prints: 'restarts',
    group: 'restart window',
  },
};

const placementProbes: Probes = {
  [template('Placement.Constraints')]: {
    value: ['node.hostname==node3'],
    also: { 'Mode.Replicated.Replicas': 2 },
    manager: nodesOfTasks,
    prints: '2 node3',
    group: 'constraint',
  },
  // node1 is alone in its zone. Without the preference, each node would get two tasks.
  [template('Placement.Preferences[].Spread.SpreadDescriptor')]: {
    value: 'node.labels.zone',
    also: { 'Mode.Replicated.Replicas': 6 },
    manager: `${nodesOfTasks} | grep node1`,
    prints: '3 node1',
    group: 'preference',
  },
  [template('Placement.MaxReplicas')]: {
    value: 1,
    also: { 'Mode.Replicated.Replicas': 4 },
    manager: errors,
    prints: /max replicas per node limit exceed/,
    group: 'replicas per node',
  },
  [template('Placement.Platforms[].Architecture')]: {
    value: 'sparc',
    also: { [template('Placement.Platforms[].OS')]: 'linux' },
    manager: errors,
    prints: /unsupported platform on 3 nodes/,
    group: 'architecture',
  },
  [template('Placement.Platforms[].OS')]: {
    value: 'windows',
    manager: errors,
    prints: /unsupported platform on 3 nodes/,
    group: 'operating system',
  },
  [template('Resources.Reservations.NanoCPUs')]: {
    value: 1000 * second,
    manager: errors,
    prints: /insufficient resources on 3 nodes/,
    group: 'reserved CPUs',
  },
  // Only node2 has this resource, and only three of it.
  [template('Resources.Reservations.GenericResources[].DiscreteResourceSpec.Kind')]: {
    value: 'SSD',
    also: {
      [template('Resources.Reservations.GenericResources[].DiscreteResourceSpec.Value')]: 2,
      'Mode.Replicated.Replicas': 2,
    },
    manager: `${errors}; node2 docker exec $(node2 docker ps -q --filter label=com.docker.swarm.service.name=$service) env | grep RESOURCE`,
    prints: /insufficient resources on 3 nodes[\s\S]*DOCKER_RESOURCE_SSD=2/,
    group: 'generic resources',
  },
  [template('Resources.Reservations.GenericResources[].DiscreteResourceSpec.Value')]: template(
    'Resources.Reservations.GenericResources[].DiscreteResourceSpec.Kind',
  ),
};

const modeProbes: Probes = {
  Name: {
    value: 'options-given-name',
    manager: 'docker service ls -q --filter name=options-given-name | wc -l',
    prints: '1',
    group: 'name',
  },
  'Mode.Replicated.Replicas': template('Placement.Constraints'),
  'Mode.Global': { value: {}, manager: nodesOfTasks, prints: '1 node1\n1 node2\n1 node3', group: 'global' },
  'Mode.ReplicatedJob.TotalCompletions': {
    value: 3,
    also: {
      'Mode.ReplicatedJob.MaxConcurrent': 2,
      ...recorded(
        'echo 1 >> /v/log; until test $(wc -l < /v/log) -gt 1; do sleep 0.2; done; sleep 1; echo -1 >> /v/log',
      ),
    },
    manager: "awk '{ now += $1; if (now > most) most = now } END { print NR / 2, most }' $v/log",
    prints: '3 2',
    group: 'job',
  },
  'Mode.ReplicatedJob.MaxConcurrent': 'Mode.ReplicatedJob.TotalCompletions',
  'Mode.GlobalJob': {
    value: {},
    also: { [template('ContainerSpec.Args')]: ['true'] },
    manager: "docker service ls --format '{{.Name}} {{.Replicas}}' | grep ^$service' '",
    prints: /\(3\/3 completed\)$/,
    group: 'global job',
  },
  [template('ForceUpdate')]: {
    value: 1,
    act: 'running 1; docker service update --detach --force $service',
    manager: 'docker service ps -q $service | wc -l',
    prints: '2',
    group: 'forced update',
  },
  'EndpointSpec.Mode': {
    value: 'dnsrr',
    also: { 'Mode.Replicated.Replicas': 2, [template('Networks[].Target')]: 'options-net' },
    manager: 'docker run --rm --network options-net ubuntu nslookup $service | grep -c "^Address.* 10\\."',
    prints: '2',
    group: 'round robin',
  },
  'EndpointSpec.Ports[].Name': {
    value: 'web',
    also: { 'EndpointSpec.Ports[].TargetPort': 80 },
    manager: "docker service inspect --format '{{(index .Endpoint.Ports 0).Name}}' $service",
    prints: 'web',
    group: 'port name',
  },
};

type Config = 'UpdateConfig' | 'RollbackConfig';

/** Two of three tasks are replaced, and start before their predecessors stop. The third has to wait for an hour. */
function rolling(config: Config, act: string, version: number): Probe {
  const log = 'echo "$V start $(date +%s)" >> /v/log; trap "echo $V stop >> /v/log; exit" TERM; sleep 1000 & wait';
  return {
    value: 2,
    also: {
      ...recorded(log),
      Labels: { 'skein.volumes': 'share' },
      [template('ContainerSpec.Env')]: ['V=1'],
      [template('ContainerSpec.StopGracePeriod')]: 60 * second,
      'Mode.Replicated.Replicas': 3,
      [`${config}.Delay`]: 3600 * second,
      [`${config}.Order`]: 'start-first',
    },
    act: `running 3; ${act}`,
    manager: `awk -v new=${version} -v now=$(date +%s) '$1 == new && $2 == "start" { n++; last = $3 }
      $2 == "stop" && !stopped++ { early = n > 0 } END { print n, stopped, early, (now - last > 4) }' $v/log`,
    prints: '2 2 1 1',
    group: `${config} order`,
  };
}

/** From the second version on, the task fails after \`$AFTER\` seconds. */
const failing = (after: number): Readonly<Record<string, unknown>> => ({
  ...recorded('test -e /v/broken || exec sleep 1000; sleep $AFTER; false'),
  [template('ContainerSpec.Env')]: ['V=1', `AFTER=${after}`],
});
const status = "docker service inspect --format '{{.UpdateStatus.State}}' $service";
const breaking = 'running 1; touch $v/broken; docker service update --detach --env-add V=2 $service';
/** Both directions have the same setting, and complete although the tasks fail. By default, they would pause. */
const tolerant = (name: string, value: unknown, after: number): Probes => ({
  [`UpdateConfig.${name}`]: {
    value,
    also: { ...failing(after), [`RollbackConfig.${name}`]: value },
    act: `${breaking}; until [ "$(${status})" = completed ]; do sleep 0.3; done; docker service rollback --detach $service`,
    manager: status,
    prints: 'rollback_completed',
    group: name,
  },
  [`RollbackConfig.${name}`]: `UpdateConfig.${name}`,
});

const updateProbes: Probes = {
  'UpdateConfig.Parallelism': rolling(
    'UpdateConfig',
    ': > $v/log; docker service update --detach --env-add V=2 $service',
    2,
  ),
  'RollbackConfig.Parallelism': rolling(
    'RollbackConfig',
    `docker service update -q --update-parallelism 0 --update-monitor 100ms --env-add V=2 $service >/dev/null; : > $v/log; docker service rollback --detach $service`,
    1,
  ),
  ...Object.fromEntries(
    ['UpdateConfig', 'RollbackConfig'].flatMap((config) =>
      ['Delay', 'Order'].map((name) => [`${config}.${name}`, `${config}.Parallelism`]),
    ),
  ),
  // The update fails and is rolled back. That fails as well and would pause by default.
  'UpdateConfig.FailureAction': {
    value: 'rollback',
    also: { ...failing(0), 'RollbackConfig.FailureAction': 'continue' },
    act: breaking,
    manager: status,
    prints: 'rollback_completed',
    group: 'failure action',
  },
  'RollbackConfig.FailureAction': 'UpdateConfig.FailureAction',
  ...tolerant('MaxFailureRatio', 1, 0),
  ...tolerant('Monitor', second / 2, 3),
};

export const orchestrationProbes: Probes = { ...restartProbes, ...placementProbes, ...modeProbes, ...updateProbes };
