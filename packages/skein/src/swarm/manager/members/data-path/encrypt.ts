/** Encrypts shared networks for a request that waits for it, and tells which are still plain. */
import { delay, SkeinError, systemClock } from '../../../../base/index.ts';
import { DataPathChange_Phase as Phase } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, Store } from '../../../store/index.ts';
import { networkName } from '../../addresses/index.ts';
import { encryptionChange, encryptionObstacles } from './begin.ts';
import { lastChange, runningChange, staysInWireguard } from './paths.ts';
import { exposingNetworks, isEncrypted, type PlaintextNetworks } from './shared-networks.ts';

const pollMs = 100;
/** The leader gives up earlier while it can still undo a change. */
const patienceMs = 5 * 60_000;

/**
 * Resolves when no node sends or accepts plaintext on the networks. It joins a change that is under way.
 * @throws SkeinError FailedPrecondition with the obstacles and their remedies.
 */
export async function encryptNetworks(
  store: Pick<Store, 'view' | 'update'>,
  { message, networkIds }: PlaintextNetworks,
  signal: AbortSignal,
): Promise<void> {
  const refusal = (reasons: readonly string[]): SkeinError =>
    new SkeinError(
      'FailedPrecondition',
      `${message}, and Skein cannot encrypt that:\n${reasons.join('\n')}\n${alternatives}`,
    );
  const plainIn = (tx: ReadTransaction) => networkIds.filter((id) => isPlain(tx, id));
  let awaitedId: string | undefined;
  for (const deadline = performance.now() + patienceMs; performance.now() < deadline;) {
    const [cluster] = store.view((tx) => tx.list('cluster'));
    if (cluster === undefined || store.view(staysInWireguard)) return;
    const plain = store.view(plainIn);
    const last = store.view(lastChange);
    if (store.view(runningChange)) {
      if (last?.encrypts.some((id) => plain.includes(id))) awaitedId = last.id;
      await delay(systemClock, pollMs, signal);
      continue;
    }
    if (plain.length === 0) return;
    if (last?.phase === Phase.FAILED && last.id === awaitedId) throw refusal([last.error]);
    store.update((tx) => {
      const obstacles = encryptionObstacles(tx, plain);
      if (obstacles.length > 0) throw refusal(obstacles);
      tx.setRows('dataPathChange', [encryptionChange(cluster, plain)]);
    });
  }
  throw refusal(['a change of the data path still waits for a node: see "skein doctor", and try again']);
}

/** @returns each shared network that carries plaintext of services with an encrypted network, and why it does. */
export function exposedServices(tx: ReadTransaction): { network: string; services: string[]; reasons: string[] }[] {
  const [cluster] = tx.list('cluster');
  if (cluster === undefined || cluster.wireguard) return [];
  const { encrypts = [], error = '' } = lastChange(tx) ?? {};
  return exposingNetworks(tx, tx.list('service')).map((network) => ({
    network: networkName(network),
    services: tx
      .list('service')
      .filter((service) => exposingNetworks(tx, [service]).some(({ id }) => id === network.id))
      .map(({ spec }) => spec?.annotations?.name ?? ''),
    reasons: [...encryptionObstacles(tx, [network.id]), ...(error && encrypts.includes(network.id) ? [error] : [])],
  }));
}

const alternatives =
  'WireGuard needs no ESP: "skein swarm update --data-path wireguard". Ports with mode=host do not cross hosts.';

function isPlain(tx: ReadTransaction, networkId: string): boolean {
  const network = tx.get('network', networkId);
  return network !== undefined && !isEncrypted(network);
}
