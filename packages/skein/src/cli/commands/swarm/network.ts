/** The part of `swarm update` that changes the swarm's network. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { PostRoutes } from '../../../base/engine-api/index.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import type { Context } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { patiently } from '../data/follow.ts';

export const networkFlags = `
  --data-path string                       Move the traffic between nodes to another data path ("vxlan", "wireguard")
  --data-path-port uint32=0                Move the traffic between nodes to another UDP port (1024 - 49151); 0 means 4789
  --default-addr-pool-add ipNetSlice       Add a default address pool in CIDR format`;

const route = '/skein/swarm/network';
const defaultPort = 4789;
const pollMs = 100;
/** Nodes that take longer for a phase are named. */
const slowMs = 10_000;
/** Managers give up earlier while they can still undo the change. */
const stuckMs = 5 * 60_000;
const continues = 'The change continues in the background. Run the same command to follow it.';

const phaseTexts: Readonly<Record<string, string>> = {
  offer: 'Preparing the nodes',
  prove: 'Testing the new path between all pairs of nodes',
  accept: 'Opening the new path',
  send: 'Moving the traffic',
  commit: 'Moving the gossip',
  close: 'Closing the former path',
  undo: 'Closing the new path again',
};

/** @returns undefined if `--data-path` is not given. @throws CommandError */
export function checkDataPathFlag(flags: Flags): 'vxlan' | 'wireguard' | undefined {
  const text = flags.text('data-path');
  if (text === 'vxlan' || text === 'wireguard') return text;
  if (flags.changed('data-path')) throw new CommandError(`invalid --data-path "${text}": use vxlan or wireguard`);
  return undefined;
}

/** Resolves when all nodes have the path. */
export async function changeDataPath(context: Context, body: PostRoutes[typeof route]['body']): Promise<void> {
  const id = await request(context, body);
  if (id !== '') await follow(context, id);
}

/** Resolves when all nodes have what the flags ask for. */
export async function updateNetwork(context: Context, flags: Flags): Promise<void> {
  if (checkDataPathFlag(flags) || flags.changed('data-path-port')) {
    const DataPathPort = flags.changed('data-path-port') ? flags.number('data-path-port') || defaultPort : 0;
    await changeDataPath(context, { DataPath: flags.text('data-path'), DataPathPort });
  }
  const AddAddrPools = flags.list('default-addr-pool-add');
  if (AddAddrPools.length > 0) await request(context, { AddAddrPools });
}

async function request({ client }: Context, body: PostRoutes[typeof route]['body']): Promise<string> {
  try {
    return (await client.post(route, { body })).ID;
  } catch (cause) {
    if (!(cause instanceof EngineError) || cause.status !== 404) throw cause;
    const message = "this daemon cannot change a swarm's network: run the current Skein on all nodes";
    throw new CommandError(message, 1, { cause });
  }
}

async function follow(context: Context, id: string): Promise<void> {
  const { client, out, err, signal } = context;
  const shown = new Set<string>();
  const show = (line: string | undefined): void => {
    if (line !== undefined && !shown.has(line)) out.write(`${line}\n`);
    shown.add(line ?? '');
  };
  try {
    for (let current = { phase: '', since: 0 }; ; await sleep(pollMs, undefined, { signal })) {
      const { ID, Phase: phase, Awaited: awaited, Error: error } = await patiently(context, () => client.get(route));
      if (ID !== id)
        throw new CommandError('another change of the data path has followed this one: run the command again');
      if (phase === 'done') return;
      if (phase === 'failed') throw new CommandError(`the data path stays as it was: ${error}`);
      if (phase !== current.phase) current = { phase, since: performance.now() };
      show(phaseTexts[phase]);
      const lasted = performance.now() - current.since;
      if (lasted > stuckMs)
        throw new CommandError(`the former path is still open: ${awaited.join('\n')}\n${continues}`);
      // Nodes report their probes together, so those that wait for the others are not at fault.
      if (lasted > slowMs && phase !== 'prove') for (const line of awaited) show(`Waiting: ${line}`);
    }
  } catch (error) {
    if (signal.aborted) err.write(`${continues}\n`);
    throw error;
  }
}
