/** The commands of `skein lab`. */
import { dirname, join } from 'node:path';
import type { Command } from 'commander';
import { faults, injected, injectFault, listenForever, removeFault } from './faults/index.ts';
import { Lab, numberOfNodes } from './lab.ts';
import { type ProfileName, profileNames } from './profiles.ts';
import { outsideAddresses, type UnderlayKind, underlayKinds } from './underlay.ts';
import { runVpn } from './vpn.ts';

/** @returns the directory of the `skein` launcher: bin/, next to the bundle's dist/. */
function binDirectory(): string {
  return join(dirname(process.argv[1] ?? ''), '../bin');
}

/** @returns the command that started this process (Node and the bundle), to start daemons with. */
function ownCommand(): string[] {
  return [process.execPath, ...process.execArgv, process.argv[1] ?? ''];
}

const defaultNodes = 2;

function openLab(command: Command): Lab {
  const { name, daemonLogLevel } = command.optsWithGlobals<{ name: string; daemonLogLevel?: string }>();
  return new Lab({
    name,
    skein: ownCommand(),
    binDirectory: binDirectory(),
    ...(daemonLogLevel ? { logLevel: daemonLogLevel } : {}),
  });
}

function printHosts(lab: Lab): void {
  const rows = [
    ['HOST', 'ADDRESS', 'SKEIND', 'DOCKER_HOST'],
    ...lab
      .hosts()
      .map((host) => [host.name, host.address, host.daemon ? `pid ${host.daemon}` : 'not running', host.dockerHost]),
  ];
  const widths = rows[0]?.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0))) ?? [];
  for (const row of rows)
    console.log(
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join('   ')
        .trimEnd(),
    );
}

interface UpOptions {
  readonly nodes?: string;
  readonly managers: string;
  readonly underlay: UnderlayKind;
  readonly profile: ProfileName;
}

interface FaultOptions {
  readonly from?: string;
  readonly to?: string;
  readonly list?: true;
  readonly remove?: true;
}

async function handleFault(lab: Lab, name: string | undefined, options: FaultOptions): Promise<void> {
  const present = injected(lab);
  if (options.remove) {
    for (const each of name === undefined ? present : [name]) await removeFault(lab, each);
    return;
  }
  if (options.list || name === undefined) {
    for (const fault of faults) {
      const mark = present.includes(fault.name) ? '  (in place)' : '';
      console.log(`${fault.name.padEnd(20)}${fault.summary}${mark}`);
    }
    return;
  }
  const { fault, way, trace } = await injectFault(lab, name, options);
  const { from, to } = way;
  console.log(`Between ${from.name} (${from.host.name}) and ${to.name} (${to.host.name}): ${fault.summary}.`);
  console.log(`Find it:   skein lab exec node1 -- skein trace ${trace.join(' ')}`);
  console.log(`Remove it: skein lab fault ${name} --remove`);
}

/** Adds `lab up|ls|exec|shell|start|kill|fault|down` to the program. */
export function registerLab(program: Command): void {
  const lab = program
    .command('lab')
    .description('Run a test cluster on this machine: network namespaces as hosts, with a skeind in each');
  lab.option('--name <name>', 'Name of the lab', 'default');
  lab
    .command('up')
    .description('Create the hosts and start a skeind on each')
    .option('--nodes <number>', 'Number of hosts; by default 2, or as many as managers')
    .option('--managers <number>', 'Create a swarm with this many managers; the other hosts join as workers', '0')
    .option(
      '--underlay <families>',
      `IP versions of the network between the hosts: ${underlayKinds.join(', ')}`,
      'ipv4',
    )
    .option('--profile <name>', `Kind of network that the hosts are in: ${profileNames.join(', ')}`, 'flat')
    .option('--daemon-log-level <level>', 'Log level of the daemons')
    .action(async (options: UpOptions, command: Command) => {
      const one = openLab(command);
      const managers = Number(options.managers);
      const nodes = numberOfNodes(options.nodes ?? Math.max(managers || 0, defaultNodes));
      await one.up({ nodes, managers, underlay: options.underlay, profile: options.profile });
      printHosts(one);
      console.log(
        `\nThe host "outside" (${outsideAddresses(options.underlay).outside.join(', ')}) acts as an external client.`,
      );
      console.log('Connect to a node with DOCKER_HOST, or open a shell on it: skein lab shell node1');
    });
  lab
    .command('ls')
    .description('List the hosts')
    .action((_options: object, command: Command) => printHosts(openLab(command)));
  lab
    .command('exec <host> <command...>')
    .description('Run a command on a host: skein lab exec node1 -- docker ps')
    .passThroughOptions()
    .action((host: string, words: string[], _options: object, command: Command) => {
      process.exitCode = openLab(command)
        .host(host)
        .run(words[0] === '--' ? words.slice(1) : words);
    });
  lab
    .command('shell <host>')
    .description('Open a shell on a host')
    .action((host: string, _options: object, command: Command) => {
      process.exitCode = openLab(command)
        .host(host)
        .run([process.env.SHELL ?? '/bin/sh']);
    });
  lab
    .command('start <host> [flags...]')
    .description("Start the host's skeind, with more flags: skein lab start node1 -- --fast-path=off")
    .passThroughOptions()
    .action(async (host: string, flags: string[], _options: object, command: Command) =>
      openLab(command).startDaemon(
        host,
        flags.filter((flag) => flag !== '--'),
      ),
    );
  lab
    .command('kill <host>')
    .description("Kill the host's skeind with SIGKILL; its containers keep running")
    .action(async (host: string, _options: object, command: Command) => openLab(command).stopDaemon(host, 'SIGKILL'));
  lab
    .command('fault [name]')
    .description('Break the way between two containers, to see what "skein trace" and "skein doctor" say')
    .option('--from <container>', 'Task or container at one end (default: the first one)')
    .option('--to <container>', 'Task or container at the other end, on another host')
    .option('--list', 'List all faults')
    .option('--remove', 'Remove the fault, or all faults')
    .action(async (name: string | undefined, options: FaultOptions, command: Command) =>
      handleFault(openLab(command), name, options),
    );
  lab
    .command('listen <namespace> <address> <port>', { hidden: true })
    .action((namespace: string, address: string, port: string) => listenForever(namespace, address, Number(port)));
  lab.command('vpn <members...>', { hidden: true }).action((members: string[]) => runVpn(members));
  lab
    .command('down')
    .description('Stop the lab and remove its files')
    .action(async (_options: object, command: Command) => openLab(command).down());
}
