/** The reports that come before any change. */
import { humanSize } from '../cli/output/units.ts';
import type { ListedContainer } from './api.ts';
import type { Finding } from './findings.ts';
import { orderOfHosts } from './order.ts';
import type { Plan } from './plan.ts';
import type { SwarmState } from './swarm/index.ts';
import type { Terminal } from './terminal.ts';

export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

const roleOf = (swarm: SwarmState | undefined): string => (swarm ? `a ${swarm.role}` : 'in no swarm');

export function printPlan(terminal: Terminal, plan: Plan): void {
  const { dockerd, inventory, swarm, settings, space, record } = plan;
  const networks = inventory.networks.filter(({ Name }) => !['bridge', 'docker_gwbridge'].includes(Name));
  terminal.print(`${dockerd.info.Name} runs dockerd ${dockerd.info.ServerVersion}, and is ${roleOf(swarm)}.`);
  terminal.section('Moves to Skein', [
    ...swarmLines(swarm),
    [
      `${counted(inventory.images.length, 'image')} (${humanSize(inventory.layerBytes, 3)})`,
      counted(inventory.volumes.length, 'volume'),
      ...(inventory.volumePlugins.length > 0 ? [counted(inventory.volumePlugins.length, 'volume plugin')] : []),
      counted(networks.length, 'local network'),
      counted(inventory.containers.length, 'standalone container'),
    ].join(', '),
    ...(settings.length > 0 ? [`settings: ${settings.toSorted().join(', ')}`] : []),
  ]);
  terminal.section("Skein's defaults", plan.defaults);
  printRestarts(terminal, plan.containers);
  terminal.section('Disk space', [
    `${humanSize(space.needed, 3)} needed in ${record.skeind.dataRoot}, ${humanSize(space.free, 3)} free`,
  ]);
  printFindings(terminal, plan.findings, swarm, 'to-skein');
}

export function printWayBack(
  terminal: Terminal,
  swarm: SwarmState | undefined,
  containers: readonly ListedContainer[],
  findings: readonly Finding[],
): void {
  terminal.section('Returns to dockerd', [
    ...swarmLines(swarm),
    'images, volumes, local networks and standalone containers, as they are now',
  ]);
  printRestarts(terminal, containers);
  printFindings(terminal, findings, swarm, 'to-dockerd');
}

function swarmLines(swarm: SwarmState | undefined): string[] {
  if (!swarm) return [];
  const node = `node ${swarm.nodeId}, with its certificates and labels`;
  if (!swarm.objects) return [node];
  const { services, networks, secrets, configs } = swarm.objects;
  const parts = [
    counted(services.length, 'service'),
    counted(networks.filter(({ driverState }) => driverState?.name === 'overlay').length, 'overlay network'),
    counted(secrets.length, 'secret'),
    counted(configs.length, 'config'),
    swarm.isLocked ? 'the join tokens and the unlock key' : 'and the join tokens',
  ];
  return [node, `with the last manager: ${parts.join(', ')}`];
}

function printRestarts(terminal: Terminal, containers: readonly ListedContainer[]): void {
  const running = containers.filter(({ isRunning }) => isRunning);
  const lines = running.map(({ name, taskId }) => `${taskId === undefined ? 'container' : 'task'} ${name}`);
  terminal.section('Restarts on this host', lines.length > 0 ? lines.sort() : ['nothing']);
}

function printFindings(
  terminal: Terminal,
  findings: readonly Finding[],
  swarm: SwarmState | undefined,
  direction: 'to-skein' | 'to-dockerd',
): void {
  const texts = (blocks: boolean): string[] => [
    ...new Set(findings.filter((finding) => finding.blocks === blocks).map(({ text }) => text)),
  ];
  terminal.section('Differences', texts(false));
  if (swarm?.objects) {
    const lines = orderOfHosts(swarm, direction).map((line, index) => `${index + 1}. ${line}`);
    terminal.section('Order of hosts', lines);
  } else if (swarm) terminal.section('Order of hosts', ['a dry run on a manager shows it, and checks all services']);
  terminal.section('Obstacles', texts(true));
}
