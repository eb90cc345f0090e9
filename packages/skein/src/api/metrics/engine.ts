/** Metrics of the engine, under the names that dockerd gives them, and of the process. */
import { openDescriptors } from '../../base/host/descriptor-limit.ts';
import type { Engine } from '../types.ts';
import { readMachine } from '../views/host.ts';
import { gauge, gaugeBy, type Metric } from './exposition.ts';

const microsecondsPerSecond = 1e6;

export async function engineMetrics({ runtime, version, host }: Engine): Promise<Metric[]> {
  const { containers, snapshotter } = await runtime.info();
  const { running, paused, stopped } = containers;
  const machine = readMachine();
  return [
    gaugeBy('engine_daemon_container_states_containers', 'The count of containers in various states', 'state', {
      running,
      paused,
      stopped,
    }),
    gauge('engine_daemon_engine_info', 'The information related to the engine and the OS it is running on', 1, {
      architecture: machine.architecture,
      commit: version.gitCommit,
      daemon_id: host.id,
      graphdriver: snapshotter,
      kernel: machine.kernelVersion,
      os: machine.operatingSystem,
      os_type: 'linux',
      os_version: machine.osVersion,
      version: version.version,
    }),
    gauge(
      'engine_daemon_engine_cpus_cpus',
      'The number of cpus that the host system of the engine has',
      machine.processors,
    ),
    gauge(
      'engine_daemon_engine_memory_bytes',
      'The number of bytes of memory that the host system of the engine has',
      machine.memory,
    ),
  ];
}

/** Prometheus' conventional names for every process. */
export function processMetrics({ host: { started } }: Engine): Metric[] {
  const { user, system } = process.cpuUsage();
  const cpu = (user + system) / microsecondsPerSecond;
  return [
    {
      name: 'process_cpu_seconds_total',
      help: 'Total user and system CPU time spent in seconds.',
      kind: 'counter',
      samples: [[{}, cpu]],
    },
    gauge('process_resident_memory_bytes', 'Resident memory size in bytes.', process.memoryUsage.rss()),
    gauge('process_open_fds', 'Number of open file descriptors.', openDescriptors()),
    gauge(
      'process_start_time_seconds',
      'Start time of the process since unix epoch in seconds.',
      started.getTime() / 1000,
    ),
  ];
}
