/** The commands of `skein lab`. */

import { dirname, join } from 'node:path';
import type { Writable } from 'node:stream';
import { ownCommand } from '../../base/host/own-processes.ts';
import { invalid } from '../../base/index.ts';
import { faults, injected, injectFault, listenForever, removeFault } from '../../lab/faults/index.ts';
import { Lab, numberOfNodes } from '../../lab/lab.ts';
import { carryFrames } from '../../lab/line/carry.ts';
import { lineStatus, removeLine, setLine } from '../../lab/line/index.ts';
import { parseDelay, parseLoss } from '../../lab/line/settings.ts';
import { type ProfileName, profileNames } from '../../lab/profiles.ts';
import { outsideAddresses, type UnderlayKind, underlayKinds } from '../../lab/underlay.ts';
import { runVpn } from '../../lab/vpn.ts';
import { type Command, type Context, command } from '../command/command.ts';
import { SilentExit } from '../command/errors.ts';
import { type Flags, flagTable, parseLine } from '../command/flags.ts';
import { flagLines, groupHelp } from '../command/help.ts';
import { alignTabs } from '../output/tab-writer.ts';
import { program } from '../program.ts';
import { runInGroup, type Streams, withUsage } from '../run.ts';

/** @returns the directory of the `skein` launcher: bin/, next to the bundle's dist/. */
function binDirectory(): string {
  return join(dirname(process.argv[1] ?? ''), '../bin');
}

const defaultNodes = 2;

function openLab(name: string, logLevel = ''): Lab {
  return new Lab({
    name,
    skein: [process.execPath, ...ownCommand()],
    binDirectory: binDirectory(),
    ...(logLevel && { logLevel }),
  });
}

function printHosts(out: Writable, lab: Lab): void {
  const hosts = lab.hosts().map((host) => ({ ...host, line: lineStatus(lab, host.name) }));
  const hasLines = hosts.some(({ line }) => line !== '');
  const rows = hosts.map(({ name, address, daemon, dockerHost, line }) => [
    ...[name, address, daemon ? `pid ${daemon}` : 'not running', dockerHost],
    ...(hasLines ? [line || '-'] : []),
  ]);
  const head = ['HOST', 'ADDRESS', 'SKEIND', 'DOCKER_HOST', ...(hasLines ? ['LINE'] : [])];
  out.write(`${alignTabs([head, ...rows].map((row) => row.join('\t')).join('\n'), 0)}\n`);
  const outside = hosts.length > 0 && lineStatus(lab, 'outside');
  if (outside) out.write(`\nThe line of the host "outside": ${outside}\n`);
}

async function handleLine({ out }: Context, flags: Flags, lab: Lab, host: string): Promise<void> {
  const changes = {
    ...(flags.changed('delay') && { delayMs: parseDelay(flags.text('delay')) }),
    ...(flags.changed('loss') && { lossPercent: parseLoss(flags.text('loss')) }),
  };
  const hasChanges = Object.keys(changes).length > 0;
  if (hasChanges === flags.on('remove'))
    throw invalid('give either --remove, or a delay or a loss, such as --delay 80ms --loss 1%');
  await (hasChanges ? setLine(lab, host, changes) : removeLine(lab, host));
  out.write(`${host}: ${lineStatus(lab, host) || 'no line'}\n`);
}

async function up({ out }: Context, flags: Flags, name: string): Promise<void> {
  const lab = openLab(name, flags.text('daemon-log-level'));
  const managers = flags.number('managers');
  const nodes = numberOfNodes(flags.changed('nodes') ? flags.text('nodes') : Math.max(managers || 0, defaultNodes));
  const underlay = flags.text('underlay') as UnderlayKind;
  await lab.up({ nodes, managers, underlay, profile: flags.text('profile') as ProfileName });
  printHosts(out, lab);
  out.write(`\nThe host "outside" (${outsideAddresses(underlay).outside.join(', ')}) acts as an external client.\n`);
  out.write('Connect to a node with DOCKER_HOST, or open a shell on it: skein lab shell node1\n');
}

async function handleFault({ out }: Context, flags: Flags, lab: Lab, name: string | undefined): Promise<void> {
  const present = injected(lab);
  if (flags.on('remove')) {
    for (const each of name === undefined ? present : [name]) await removeFault(lab, each);
    return;
  }
  if (flags.on('list') || name === undefined) {
    for (const fault of faults) {
      const mark = present.includes(fault.name) ? '  (in place)' : '';
      out.write(`${fault.name.padEnd(20)}${fault.summary}${mark}\n`);
    }
    return;
  }
  const ends = ['from', 'to'].filter((end) => flags.changed(end)).map((end) => [end, flags.text(end)] as const);
  const { fault, way, trace } = await injectFault(lab, name, Object.fromEntries(ends));
  const { from, to } = way;
  out.write(`Between ${from.name} (${from.host.name}) and ${to.name} (${to.host.name}): ${fault.summary}.\n`);
  out.write(`Find it:   skein lab exec node1 -- skein trace ${trace.join(' ')}\n`);
  out.write(`Remove it: skein lab fault ${name} --remove\n`);
}

const upFlags = `
  --nodes number             Number of hosts; by default 2, or as many as managers
  --managers number          Create a swarm with this many managers; the other hosts join as workers
  --underlay string=ipv4     IP versions of the network between the hosts: ${underlayKinds.join(', ')}
  --profile string=flat      Kind of network that the hosts are in: ${profileNames.join(', ')}
  --daemon-log-level string  Log level of the daemons
`;
const faultFlags = `
  --from container  Task or container at one end (default: the first one)
  --to container    Task or container at the other end, on another host
  --list            List all faults
  --remove          Remove the fault, or all faults
`;
const lineFlags = `
  --delay time    Time that the line adds to each round trip, such as 80ms
  --loss percent  Share of the packets that it drops in each direction, such as 0.5%
  --remove        Remove the line
`;
export const labFlags = flagTable('--name string=default  Name of the lab');

/** Only the lab itself runs the commands without a summary, so the help omits them. */
export function labCommands(name: string): Command[] {
  const lab = (): Lab => openLab(name);
  const runOn = (host: string, words: string[]): never => {
    throw new SilentExit(lab().host(host).run(words));
  };
  return [
    command('up [OPTIONS]', 'Create the hosts and start a skeind on each', upFlags, (context, flags) =>
      up(context, flags, name),
    ),
    command('ls', 'List the hosts', '', async ({ out }) => printHosts(out, lab())),
    command(
      'exec HOST COMMAND [ARG...]',
      'Run a command on a host: skein lab exec node1 -- docker ps',
      '',
      async (_context, _flags, [host = '', ...words]) => runOn(host, words[0] === '--' ? words.slice(1) : words),
      { interspersed: false },
    ),
    command('shell HOST', 'Open a shell on a host', '', async ({ environment }, _flags, [host = '']) =>
      runOn(host, [environment.SHELL ?? '/bin/sh']),
    ),
    command(
      'start HOST [FLAG...]',
      "Start the host's skeind, with more flags: skein lab start node1 -- --fast-path=off",
      '',
      (_context, _flags, [host = '', ...words]) =>
        lab().startDaemon(
          host,
          words.filter((word) => word !== '--'),
        ),
      { interspersed: false },
    ),
    command(
      'kill HOST',
      "Kill the host's skeind with SIGKILL; its containers keep running",
      '',
      (_context, _flags, [host = '']) => lab().stopDaemon(host, 'SIGKILL'),
    ),
    command(
      'fault [OPTIONS] [NAME]',
      'Break the way between two containers, to see what "skein trace" and "skein doctor" say',
      faultFlags,
      (context, flags, [fault]) => handleFault(context, flags, lab(), fault),
    ),
    command(
      'line [OPTIONS] HOST',
      'Put a host behind a line with delay and loss, or change its line',
      lineFlags,
      (context, flags, [host = '']) => handleLine(context, flags, lab(), host),
    ),
    command('down', 'Stop the lab and remove its files', '', () => lab().down()),
    command('listen NAMESPACE ADDRESS PORT', '', '', (_context, _flags, [namespace = '', address = '', port]) =>
      listenForever(namespace, address, Number(port)),
    ),
    command('carry FILE NEAR FAR', '', '', async (_context, _flags, [file = '', near = '', far = '']) =>
      carryFrames(file, [near, far]),
    ),
    command('vpn MEMBER...', '', '', (_context, _flags, members) => runVpn(members)),
  ];
}

/** Runs `skein lab [--name NAME] COMMAND`. */
export async function runLab(argv: readonly string[], streams: Streams, summary: string): Promise<number> {
  const path = `${program} lab`;
  const { flags, args, help } = withUsage(`${path} [OPTIONS] COMMAND`, path, () => parseLine(argv, labFlags, false));
  const commands = labCommands(flags.text('name'));
  const group = { name: 'lab', summary: `${summary}\n\nOptions, before the command:\n${flagLines(labFlags)}` };
  const words = args[0] === 'help' ? [...args.slice(1), '--help'] : args;
  if (help || (words[0] ?? '--help') === '--help')
    streams.out.write(
      groupHelp(
        path,
        group,
        commands.filter((each) => each.summary),
      ),
    );
  else await runInGroup(group, commands, words, streams);
  return 0;
}
