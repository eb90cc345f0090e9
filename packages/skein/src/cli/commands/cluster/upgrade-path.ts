/** The data path that a swarm gets at the end of `cluster upgrade`. */
import { CommandError } from '../../../base/command-error.ts';
import { parseAnswer } from '../../../base/engine-api/common.ts';
import type { Swarm } from '../../../base/engine-api/index.ts';
import { errorText } from '../../../base/errors.ts';
import { isPublic } from '../../../base/network/private.ts';
import type { HostFacts } from '../../../observe/doctor/index.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { changeDataPath } from '../swarm/network.ts';
import type { Daemon } from './daemon.ts';
import type { DataPath } from './network.ts';

/** Each of the phases may take minutes. */
const changeMs = 30 * 60_000;

interface Host {
  readonly name: string;
  readonly daemon: Pick<Daemon, 'ask'>;
}

/** @returns undefined if the swarm keeps what it has. `step` is for the plan. */
export async function nextPath(
  swarm: Swarm,
  hosts: readonly Host[],
  chosen: DataPath | undefined,
): Promise<{ dataPath: DataPath; step: string } | undefined> {
  if (chosen) return chosen === swarm.DataPath ? undefined : { dataPath: chosen, step: `use ${chosen} from now on` };
  if (swarm.DataPath) return undefined;
  const ends = await Promise.all(
    hosts.map(async (host) => ({ name: host.name, address: await dataPathAddress(host) })),
  );
  const exposed = ends.find(({ address }) => isPublic(address));
  if (exposed === undefined) return undefined;
  const why = `${exposed.name} has the public address ${exposed.address}`;
  return { dataPath: 'wireguard', step: `change to WireGuard, because ${why}. --data-path vxlan keeps the plaintext` };
}

/** The host itself is asked, because a node of 0.5.0 does not tell the managers. */
async function dataPathAddress({ name, daemon }: Host): Promise<string> {
  try {
    const facts = parseAnswer<Partial<HostFacts>>(await daemon.ask((client) => client.text('GET', '/skein/facts')));
    if (!facts?.node?.dataPath) throw new Error('its node is not running');
    return facts.node.dataPath;
  } catch (cause) {
    const remedy = `see "${program} doctor", or choose with --data-path`;
    throw new CommandError(`cannot tell whether ${name} has a public address (${errorText(cause)}): ${remedy}`, 1, {
      cause,
    });
  }
}

/** It asks the swarm again, because only the new version tells whether the user has chosen VXLAN earlier. */
export async function settlePath(
  context: Context,
  manager: Daemon,
  hosts: readonly Host[],
  chosen: DataPath | undefined,
): Promise<void> {
  const swarm = await manager.ask((client) => client.get('/swarm'));
  const { dataPath } = (await nextPath(swarm, hosts, chosen)) ?? {};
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
