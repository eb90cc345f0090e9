/**
 * Encrypts the tunnel packets of encrypted networks with ESP, as dockerd does. Hosts have one set of security associations
 * with each other, which all encrypted networks share.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type Family,
  familyOf,
  type NetworkNamespace,
  Xfrm,
  type XfrmPolicySpec,
  type XfrmStateSpec,
} from '@skein/netlink';
import { errorText, ignoring, type Logger, SkeinError } from '../../../base/index.ts';
import { ManagedTable, type TableWatch } from '../../nftables/index.ts';
import type { OverlayState } from '../state.ts';
import type { EncryptionKey, EncryptionReport, OverlayNetwork, TunnelEnds } from '../types.ts';
import { espStage, plainEnds } from '../vxlan/ends.ts';
import { type Associations, associationsWith, changesTo } from './associations.ts';
import { type EncryptedTunnels, encryptionTable, plaintextSenders } from './firewall.ts';
import { missingModule } from './support.ts';

const currentKey = 'current';

type ProtectedNetwork = Pick<OverlayNetwork, 'id'> & { readonly subnets: readonly { readonly vni: number }[] };

interface EncryptedNetwork {
  /** Their plaintext is dropped. None while some hosts may still send it. */
  readonly vnis: readonly number[];
  /** Two while the swarm changes the port. */
  readonly ports: readonly number[];
  /** VTEPs of the other hosts on the network. */
  readonly peers: ReadonlySet<string>;
  /** False until gossip has announced all peers of a network that an earlier daemon created. */
  readonly knowsAllPeers: boolean;
}

export class Encryption implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #logger: Logger;
  readonly #keyUse: OverlayState['keyUse'];
  readonly #table: ManagedTable<EncryptedTunnels>;
  /** By network ID. BOUNDED by the networks of this host's containers. */
  readonly #networks = new Map<string, EncryptedNetwork>();
  /** Undefined before the first encrypted network. */
  #vtep: string | undefined;
  /** Oldest first. Empty until a manager has sent them. */
  #keys: readonly EncryptionKey[] = [];
  /** False if the kernel may have associations and rules, from this daemon or an earlier one. */
  #isClean = false;

  /**
   * Changes nothing in the kernel yet. It knows the networks of an earlier daemon from the start, because each change of the
   * rules replaces those of all networks. `retain` forgets the networks that are gone.
   */
  constructor(
    host: NetworkNamespace,
    state: Pick<OverlayState, 'keyUse' | 'networks'>,
    tables: TableWatch,
    logger: Logger,
  ) {
    this.#host = host;
    this.#keyUse = state.keyUse;
    this.#logger = logger;
    this.#table = ManagedTable.open(host, encryptionTable);
    tables.keep(this.#table, 'of encrypted networks');
    for (const stored of state.networks.all().values())
      if (espStage(stored.network, stored) !== 'off') this.#add(stored.network, stored);
  }

  /**
   * Logs failures, because the keys of the gossip come with these, and the host must get them in any case.
   * @param keys the previous, the current and the next key.
   */
  setKeys(keys: readonly EncryptionKey[]): void {
    this.#keys = keys;
    try {
      const lamportTime = String(keys[1]?.lamportTime);
      if (this.#keyUse.all().get(currentKey)?.lamportTime !== lamportTime)
        this.#keyUse.put(currentKey, { lamportTime, since: new Date().toISOString() });
    } catch (error) {
      this.#logger.warn({ error: errorText(error) }, 'cannot store since when the key of encrypted networks is in use');
    }
    this.resynchronize();
  }

  report(): EncryptionReport {
    const since = this.#keys.length === 0 ? undefined : this.#keyUse.all().get(currentKey)?.since;
    return {
      keySince: since === undefined ? undefined : new Date(since),
      plaintextFrom: this.#networks.size === 0 ? [] : plaintextSenders(this.#host),
    };
  }

  /** @throws SkeinError FailedPrecondition if this host's kernel cannot encrypt packets between VTEPs of this family. */
  requireKernel({ name }: Pick<OverlayNetwork, 'name'>, family: Family): void {
    const missing = missingModule(this.#host, family);
    if (missing === undefined) return;
    throw new SkeinError(
      'FailedPrecondition',
      `network ${name}: this node cannot encrypt, because its kernel lacks the module ${missing}`,
    );
  }

  /** @throws SkeinError FailedPrecondition if no manager has sent the keys yet. */
  requireKeys({ name }: OverlayNetwork): void {
    if (this.#keys.length > 0) return;
    throw new SkeinError('FailedPrecondition', `cannot join secure network ${name}: encryption keys not present`);
  }

  /** From now on, tunnel packets of the network may use ESP. At the stage `only`, no others pass outside of WireGuard. */
  protect(network: ProtectedNetwork, ends: TunnelEnds): void {
    this.#add(network, ends);
    this.#reconcile();
  }

  /** Creates the security associations with the hosts that have these VTEPs, before packets are sent to them. */
  connect(networkId: string, peers: ReadonlySet<string>, knowsAllPeers: boolean): void {
    const network = this.#networks.get(networkId);
    if (network === undefined) return;
    if (network.knowsAllPeers === knowsAllPeers && isDeepStrictEqual(network.peers, peers)) return;
    this.#networks.set(networkId, { ...network, peers, knowsAllPeers });
    this.#reconcile();
  }

  /** Removes what no other network needs. */
  forget(networkId: string): void {
    if (this.#networks.delete(networkId)) this.#reconcile();
  }

  /** Forgets all other networks, and removes what only they needed. Failures are logged. */
  retain(networkIds: readonly string[]): void {
    for (const id of this.#networks.keys()) if (!networkIds.includes(id)) this.#networks.delete(id);
    this.resynchronize();
  }

  /** Repairs what other programs changed, and removes what a killed daemon left. Failures are logged. */
  resynchronize(): void {
    try {
      this.#reconcile();
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot repair the encryption between hosts');
    }
  }

  /** Everything in the kernel stays as it is. */
  [Symbol.dispose](): void {
    this.#table[Symbol.dispose]();
  }

  #add({ id, subnets }: ProtectedNetwork, all: TunnelEnds): void {
    const ends = plainEnds(all);
    if (ends.length === 0) return;
    const { peers, knowsAllPeers } = this.#networks.get(id) ?? { peers: new Set<string>(), knowsAllPeers: false };
    const ports = ends.map(({ dataPathPort }) => dataPathPort);
    const vnis = espStage({ id, encrypted: true }, all) === 'only' ? subnets.map(({ vni }) => vni) : [];
    this.#networks.set(id, { vnis, ports, peers, knowsAllPeers });
    this.#vtep = ends[0]?.vtep;
  }

  #reconcile(): void {
    const vtep = this.#vtep;
    if (this.#networks.size === 0 || vtep === undefined) {
      this.#clean();
      return;
    }
    this.#isClean = false;
    const networks = [...this.#networks.values()];
    const ports = [...new Set(networks.flatMap((network) => network.ports))].sort((a, b) => a - b);
    const vnis = networks.flatMap((network) => network.vnis).sort((a, b) => a - b);
    this.#table.apply({ family: familyOf(vtep), ports, vnis });
    // Until a manager has sent the keys, the associations of an earlier daemon work.
    if (this.#keys.length === 0) return;
    const peers = new Set(networks.flatMap((network) => [...network.peers]));
    using xfrm = Xfrm.open(this.#host);
    const wanted = ports.map((dataPathPort) => associationsWith({ vtep, dataPathPort }, peers, this.#keys));
    // Only the policies depend on the port.
    const desired = { states: wanted[0]?.states ?? [], policies: wanted.flatMap(({ policies }) => policies) };
    reconcileAssociations(xfrm, desired, {
      prune: networks.every(({ knowsAllPeers }) => knowsAllPeers),
    });
  }

  #clean(): void {
    if (this.#isClean) return;
    // A dockerd on this host marks its associations in the same way. Without these rules, none is Skein's.
    const hasRules = this.#table.exists();
    if (hasRules) this.#removeAssociations();
    if (hasRules || this.#vtep !== undefined) this.#table.remove();
    this.#isClean = true;
  }

  #removeAssociations(): void {
    // EPROTONOSUPPORT: the kernel has no IPsec.
    ignoring(['EPROTONOSUPPORT'], () => {
      using xfrm = Xfrm.open(this.#host);
      reconcileAssociations(xfrm, { states: [], policies: [] }, { prune: true });
    });
  }
}

/** The order keeps packets flowing: an association exists before a policy uses it, and until no policy does. */
function reconcileAssociations(
  xfrm: Xfrm,
  desired: Associations<XfrmStateSpec, XfrmPolicySpec>,
  { prune }: { prune: boolean },
): void {
  const changes = changesTo(desired, { states: xfrm.listStates(), policies: xfrm.listPolicies() });
  for (const state of changes.renew) {
    xfrm.deleteState(state);
    xfrm.addState(state);
  }
  for (const state of changes.add) xfrm.addState(state);
  for (const policy of changes.replace) xfrm.replacePolicy(policy);
  if (!prune) return;
  for (const policy of changes.removePolicies) xfrm.deletePolicy(policy);
  for (const state of changes.removeStates) xfrm.deleteState(state);
}
