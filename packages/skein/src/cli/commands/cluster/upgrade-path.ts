/** The data path that a swarm gets at the end of `cluster upgrade`. */
import { isIP } from 'node:net';
import { CommandError } from '../../../base/command-error.ts';
import { errorText } from '../../../base/errors.ts';
import { isPrivate } from '../../../base/network/private.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { changeDataPath } from '../swarm/network.ts';
import type { Daemon } from './daemon.ts';
import { type Existing, readSwarm } from './join-plan.ts';
import type { DataPath } from './network.ts';
import { nameOf } from './roles.ts';

/** Each of the phases may take minutes. */
const changeMs = 30 * 60_000;

/** @returns undefined if the swarm keeps what it has. `step` is for the plan. */
export function nextPath(
  { swarm, nodes }: Pick<Existing, 'swarm' | 'nodes'>,
  chosen: DataPath | undefined,
): { dataPath: DataPath; step: string } | undefined {
  if (chosen) return chosen === swarm.DataPath ? undefined : { dataPath: chosen, step: `use ${chosen} from now on` };
  if (swarm.DataPath) return undefined;
  // The managers see 0.0.0.0 for some nodes of dockerd.
  const isPublic = (address: string): boolean => isIP(address) !== 0 && address !== '0.0.0.0' && !isPrivate(address);
  const exposed = nodes.find(({ Status }) => isPublic(Status?.Addr ?? ''));
  if (exposed === undefined) return undefined;
  const why = `${nameOf(exposed)} has the public address ${exposed.Status?.Addr}`;
  return { dataPath: 'wireguard', step: `change to WireGuard, because ${why}. --data-path vxlan keeps the plaintext` };
}

/** It asks the swarm again, because only the new version tells whether the user has chosen VXLAN earlier. */
export async function settlePath(context: Context, manager: Daemon, chosen: DataPath | undefined): Promise<void> {
  const { dataPath } = nextPath(await readSwarm(manager), chosen) ?? {};
  if (dataPath === undefined) return;
  context.out.write(`Changing the data path to ${dataPath}\n`);
  // The new leader may be encrypting the routing mesh.
  await manager.until('another change of the data path goes on', async (client) => {
    const { Phase, DataPath } = await client.get('/skein/swarm/network');
    return ['', 'done', 'failed'].includes(Phase) || DataPath === dataPath ? undefined : `it is in the phase ${Phase}`;
  });
  try {
    await manager.ask((client) => changeDataPath({ ...context, client }, { DataPath: dataPath }), changeMs);
  } catch (cause) {
    if (context.signal.aborted) throw cause;
    const wayOut =
      dataPath === 'wireguard'
        ? `\nTo keep sending plaintext, run "${program} cluster upgrade --data-path vxlan".`
        : '';
    throw new CommandError(`All hosts are upgraded, but ${errorText(cause)}${wayOut}`, 1, { cause });
  }
  context.out.write(
    `The data path is ${dataPath}. Make a new backup, because an older one restores the former path.\n`,
  );
}
