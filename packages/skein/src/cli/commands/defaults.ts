/** `skein defaults …`: compares a swarm or a host with the defaults of a release, and adopts those. */
import { CommandError } from '../../base/command-error.ts';
import type { DefaultChange, DefaultsDiff } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { waitUntil } from '../../base/time/wait.ts';
import type { Client } from '../client/client.ts';
import { contextWithManagers } from '../client/target.ts';
import { type Context, command } from '../command/command.ts';
import { printableData } from '../output/terminal.ts';
import { program } from '../program.ts';
import { confirm } from './confirm.ts';

/** A node that has failed to apply them tries again after 20 s. */
const waitMs = 30_000;
const pollMs = 500;

const pathOf = (release: string) => `/skein/defaults/${encodeURIComponent(release)}` as const;

/** @returns undefined if the daemon is dockerd or an earlier release. */
export async function readDiff(client: Client, release = 'newest'): Promise<DefaultsDiff | undefined> {
  try {
    return printableData(await client.get(pathOf(release)));
  } catch (error) {
    if (error instanceof EngineError && error.status === 404) return undefined;
    throw error;
  }
}

async function requireDiff({ client }: Context, release?: string): Promise<DefaultsDiff> {
  const diff = await readDiff(client, release);
  if (diff === undefined) throw new CommandError(`${client.host.text} runs dockerd or an earlier Skein: upgrade it`);
  return diff;
}

const indented = (lines: readonly string[]): string => lines.map((line) => `  ${line}\n`).join('');
const section = (heading: string, lines: readonly string[]): string =>
  lines.length > 0 ? `\n${heading}\n${indented(lines)}` : '';

const changeText = ({ Name, From, To, Change, Risk, Nodes, Concerns }: DefaultChange): string =>
  section(`${Name}: ${From} -> ${To}${Nodes.length > 0 ? `, on ${Nodes.join(', ')}` : ''}`, [
    `${Change}.`,
    ...(Risk ? [`Caution: ${Risk}.`] : []),
    ...(Concerns.length > 0 ? [`Concerns: ${Concerns.join(', ')}`] : []),
  ]);

function diffText({ Release, Target, Nodes, Changes, Kept, Notes, Failures }: DefaultsDiff): string {
  const others = Nodes.filter((node) => node.Release !== Release).map((node) => `${node.Node} has ${node.Release}`);
  const unchanged = Failures.length > 0 ? 'Nothing differs on the nodes that have answered' : 'No value would change';
  return [
    `Defaults in force: ${Release}${others.length > 0 ? ` (${others.join(', ')})` : ''}. Compared with: ${Target}.\n`,
    ...Changes.map(changeText),
    Changes.length > 0
      ? '\nNo service or daemon restarts. A container keeps its log options and cgroup until it is replaced.\n'
      : `${unchanged}.\n`,
    section('Your own settings win:', Kept),
    section('Not defaults, so change these yourself. That restarts the service:', Notes),
  ].join('');
}

const diff = command(
  'diff [RELEASE]',
  "Show what the newest defaults, or a release's, would change",
  '',
  async (context, _flags, [release]) => {
    const { out, client, environment } = context;
    const found = await requireDiff(context, release);
    out.write(diffText(found));
    if (client.host.text.startsWith('ssh://') && found.Nodes.length > 1 && !contextWithManagers(environment))
      out.write(
        `\nThis machine knows only one manager. To learn all: ${program} cluster connect ${client.host.text}\n`,
      );
    if (found.Changes.length > 0) out.write(`\nTo adopt them: ${program} defaults adopt ${found.Target}\n`);
    if (found.Failures.length > 0) throw new CommandError(found.Failures.join('\n'));
  },
);

const lackingIn = ({ Target, Nodes, Failures }: DefaultsDiff): string[] => [
  ...Failures,
  ...Nodes.filter(({ Release }) => Release !== Target).map(
    ({ Node, Release }) => `${Node} still has the defaults of ${Release}: see "${program} doctor"`,
  ),
];

/** An adoption gives the swarm and all hosts one release, so it cannot bring back hosts that differed from their swarm. */
function wayBack({ Release, Target, Nodes }: DefaultsDiff): string {
  const others = Nodes.filter((node) => node.Release !== Release && node.Release !== Target);
  const hosts = others.map((node) => `${node.Node} had ${node.Release}`).join(', ');
  return [
    Release === Target ? '' : `\nTo go back: ${program} defaults adopt ${Release}\n`,
    hosts && `\n${hosts}. To get a value of one host back, set its key in that host's daemon.json, and reload.\n`,
  ].join('');
}

const adopt = command(
  'adopt [OPTIONS] [RELEASE]',
  "Give all hosts the newest defaults, or go back to a release's",
  '-f, --force  Do not prompt for confirmation',
  async (context, flags, [release]) => {
    const { out, client, signal } = context;
    const before = await requireDiff(context, release);
    const { Target, Changes, Failures } = before;
    out.write(diffText(before) + section('These nodes take the defaults later, with unknown changes:', Failures));
    if (Changes.length + Failures.length > 0 && !flags.on('force') && !(await confirm(context, '')))
      throw new CommandError('nothing has changed: answer "y", or add --force');
    await client.send(pathOf(Target));
    out.write(wayBack(before));
    let lacking: string[] = [];
    const isInForce = async (): Promise<boolean> => {
      lacking = lackingIn(await requireDiff(context, Target));
      return lacking.length === 0;
    };
    if (!(await waitUntil(isInForce, waitMs, pollMs, signal)))
      throw new CommandError(
        `the swarm has the defaults of ${Target}, but these nodes may not. They take them as soon as they can:\n${indented(lacking).trimEnd()}`,
      );
    out.write(`The defaults of ${Target} are in force on all hosts.\n`);
  },
);

export const defaultsCommands = [adopt, diff];
