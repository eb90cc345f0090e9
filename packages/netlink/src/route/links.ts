import { randomInt } from 'node:crypto';
import { ignoring, NetlinkError } from '../errors.ts';
import { NLM_F_CREATE, NLM_F_EXCL } from '../wire/message.ts';
import { NetlinkConnection } from './connection.ts';
import {
  decodeLink,
  encodeGroupSelector,
  encodeLinkChanges,
  encodeLinkGroup,
  encodeLinkSelector,
  encodeLinkSpec,
  RTM_DELLINK,
  RTM_GETLINK,
  RTM_NEWLINK,
} from './link-codec.ts';
import type { Link, LinkChanges, LinkSpec, VethSpec } from './link-spec.ts';

const EIO = 5;
/** `deleteAll` chooses a random group from this range, which other programs are unlikely to use. */
const FIRST_RANDOM_GROUP = 2 ** 16;
const LAST_RANDOM_GROUP = 2 ** 32 - 1;

/** The network devices of a namespace. */
export class Links {
  readonly #connection: NetlinkConnection;

  constructor(connection: NetlinkConnection) {
    this.#connection = connection;
  }

  /** Lists all links. Equivalent to `ip -details link show`. */
  list(): Link[] {
    const request = { type: RTM_GETLINK, payload: encodeLinkSelector(0), operation: 'RTM_GETLINK' };
    return this.#connection.dump(request).map(({ payload }) => decodeLink(payload));
  }

  /** Returns a link by name or index, or undefined if there is none. Equivalent to `ip -details link show dev LINK`. */
  get(link: number | string): Link | undefined {
    const operation = `RTM_GETLINK ${link}`;
    // ERANGE: the name is too long for a link.
    return ignoring(['ENODEV', 'ERANGE'], () => {
      const [answer] = this.#connection.request({ type: RTM_GETLINK, payload: encodeLinkSelector(link), operation });
      return answer && decodeLink(answer.payload);
    });
  }

  /**
   * Creates a link and returns it. Equivalent to `ip link add br0 type bridge`,
   * `ip link add eth0 type veth peer name eth1`, `ip link add vx0 type vxlan id 4097 dstport 4789` or
   * `ip link add mv0 link eth0 type macvlan mode bridge`.
   *
   * `spec.namespace` creates the link in another namespace. The UDP socket of a VXLAN device stays in the namespace of
   * this connection. So an overlay's devices can be in their own namespace while its packets use the host's network.
   *
   * The kernel needs several steps for alias, bridge port settings and the peer's `up`. If one fails, the link is
   * deleted.
   * @throws NetlinkError EEXIST if the name is taken, or the VNI of a VXLAN device on its port.
   */
  create(spec: LinkSpec): Link {
    const operation = `RTM_NEWLINK ${spec.kind} ${spec.name}`;
    // Older kernels, such as 6.1, also refuse a name that is taken in the namespace of this connection.
    const isTakenHere = spec.namespace !== undefined && this.get(spec.name) !== undefined;
    const name = isTakenHere ? `new${randomInt(FIRST_RANDOM_GROUP, LAST_RANDOM_GROUP)}` : spec.name;
    // The kernel ignores an alias in this message. `up` comes after the alias, so that no link is up without its tag.
    const payload = encodeLinkSpec({ ...spec, name, up: undefined });
    this.#connection.request({ type: RTM_NEWLINK, flags: NLM_F_CREATE | NLM_F_EXCL, payload, operation });
    if (!spec.namespace) return this.#finish(spec, operation);
    using there = NetlinkConnection.open(spec.namespace);
    const links = new Links(there);
    if (name !== spec.name) links.#rename(name, spec.name);
    return links.#finish(spec, operation);
  }

  /** Deletes the link if the new name is taken. */
  #rename(from: string, name: string): void {
    const index = this.get(from)?.index ?? 0;
    try {
      this.set(index, { name });
    } catch (error) {
      this.delete(index);
      throw error;
    }
  }

  #finish(spec: LinkSpec, operation: string): Link {
    const created = this.get(spec.name);
    if (!created) throw new NetlinkError(operation, EIO, 'the new link is already gone');
    const { alias, bridgePort, up } = spec;
    try {
      if (alias !== undefined || bridgePort !== undefined || up) this.set(created.index, { alias, bridgePort, up });
      if (spec.kind === 'veth' && spec.peer.up) this.#setPeerUp(spec.peer);
    } catch (error) {
      this.delete(created.index);
      throw error;
    }
    return this.get(created.index) ?? created;
  }

  /** The kernel refuses to create the peer up, because its other end does not exist yet. */
  #setPeerUp({ name, namespace }: VethSpec['peer']): void {
    if (namespace) {
      using there = NetlinkConnection.open(namespace);
      new Links(there).#setPeerUp({ name });
    } else {
      this.set(this.get(name)?.index ?? 0, { up: true });
    }
  }

  /** Changes a link. Equivalent to `ip link set dev LINK …`, and `bridge link set dev LINK …` for `bridgePort`. */
  set(index: number, changes: LinkChanges): void {
    const payload = encodeLinkChanges(index, changes);
    this.#connection.request({ type: RTM_NEWLINK, payload, operation: `RTM_NEWLINK set ${index}` });
  }

  /** Deletes a link, if it exists, and the other end of a veth. Equivalent to `ip link delete LINK`. */
  delete(index: number): void {
    const request = { type: RTM_DELLINK, payload: encodeLinkSelector(index), operation: `RTM_DELLINK ${index}` };
    ignoring(['ENODEV'], () => this.#connection.request(request));
  }

  /**
   * Deletes several links in one step, as far as they exist. Deleting each by itself would take the kernel some 20 ms
   * per link. Equivalent to `ip link set dev LINK group G` for each, then `ip link delete group G`.
   */
  deleteAll(indices: readonly number[]): void {
    const group = randomInt(FIRST_RANDOM_GROUP, LAST_RANDOM_GROUP);
    for (const index of indices) {
      const operation = `RTM_NEWLINK group of ${index}`;
      const request = { type: RTM_NEWLINK, payload: encodeLinkGroup(index, group), operation };
      ignoring(['ENODEV'], () => this.#connection.request(request));
    }
    const request = { type: RTM_DELLINK, payload: encodeGroupSelector(group), operation: `RTM_DELLINK group ${group}` };
    ignoring(['ENODEV'], () => this.#connection.request(request));
  }
}
