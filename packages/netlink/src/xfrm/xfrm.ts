import { ignoring } from '../errors.ts';
import { familyOf } from '../ip.ts';
import type { NetworkNamespace } from '../namespace.ts';
import { NETLINK_XFRM, NetlinkConnection } from '../route/connection.ts';
import { NLM_F_CREATE, NLM_F_EXCL } from '../wire/message.ts';
import {
  decodeBlockedDirections,
  decodePolicy,
  decodeSelection,
  decodeState,
  defaultPolicies,
  encodePolicy,
  encodePolicyKey,
  encodeState,
  encodeStateKey,
  XFRM_MSG_DELPOLICY,
  XFRM_MSG_DELSA,
  XFRM_MSG_GETDEFAULT,
  XFRM_MSG_GETPOLICY,
  XFRM_MSG_GETSA,
  XFRM_MSG_NEWSA,
  XFRM_MSG_UPDPOLICY,
  type XfrmDirection,
  type XfrmPolicy,
  type XfrmPolicySpec,
  type XfrmSelection,
  type XfrmState,
  type XfrmStateSpec,
} from './codec.ts';

const HEXADECIMAL = 16;
const nothing = new Uint8Array(0);
const allPolicies = { type: XFRM_MSG_GETPOLICY, payload: nothing, operation: 'XFRM_MSG_GETPOLICY' };

/** IPsec in a namespace: ESP security associations in transport mode, and the policies that use them. */
export class Xfrm implements Disposable {
  readonly #connection: NetlinkConnection;

  private constructor(connection: NetlinkConnection) {
    this.#connection = connection;
  }

  /** Opens a connection to `namespace`, by default that of the calling thread. */
  static open(namespace?: NetworkNamespace): Xfrm {
    return new Xfrm(NetlinkConnection.open(namespace, NETLINK_XFRM));
  }

  /** Lists all security associations, also those of other programs. Equivalent to `ip xfrm state`. */
  listStates(): XfrmState[] {
    const answers = this.#connection.dump({ type: XFRM_MSG_GETSA, payload: nothing, operation: 'XFRM_MSG_GETSA' });
    return answers.map(({ payload }) => decodeState(payload));
  }

  /**
   * Adds a security association. Equivalent to `ip xfrm state add src … dst … proto esp spi … reqid … mode transport
   * aead …`. @throws NetlinkError EEXIST if the destination has one with this SPI; EPROTONOSUPPORT if the kernel has no ESP.
   */
  addState(state: XfrmStateSpec): void {
    const payload = encodeState(familyOf(state.destination), state);
    const flags = NLM_F_CREATE | NLM_F_EXCL;
    this.#connection.request({ type: XFRM_MSG_NEWSA, flags, payload, operation: `XFRM_MSG_NEWSA ${nameOf(state)}` });
  }

  /** Deletes a security association, if it exists. Equivalent to `ip xfrm state delete`. */
  deleteState(state: Pick<XfrmStateSpec, 'destination' | 'spi'>): void {
    const payload = encodeStateKey(familyOf(state.destination), state);
    const operation = `XFRM_MSG_DELSA ${nameOf(state)}`;
    ignoring(['ESRCH'], () => this.#connection.request({ type: XFRM_MSG_DELSA, payload, operation }));
  }

  /** Lists all policies, also those of other programs. Equivalent to `ip xfrm policy`. */
  listPolicies(): XfrmPolicy[] {
    return this.#connection.dump(allPolicies).flatMap(({ payload }) => decodePolicy(payload) ?? []);
  }

  /** Lists the same policies with their subnets, protocols and actions. */
  listSelections(): XfrmSelection[] {
    return this.#connection.dump(allPolicies).flatMap(({ payload }) => decodeSelection(payload) ?? []);
  }

  /** Lists the directions in which packets without a policy are dropped. Equivalent to `ip xfrm policy getdefault`. */
  blockedByDefault(): XfrmDirection[] {
    const request = {
      type: XFRM_MSG_GETDEFAULT,
      payload: defaultPolicies.encode({}),
      operation: 'XFRM_MSG_GETDEFAULT',
    };
    // EINVAL: older kernels do not know the request, and have no such setting.
    const answers = ignoring(['EINVAL'], () => this.#connection.request(request)) ?? [];
    return answers.flatMap(({ payload }) => decodeBlockedDirections(payload));
  }

  /** Adds a policy, or replaces that of the same packets without a gap. Equivalent to `ip xfrm policy update`. */
  replacePolicy(policy: XfrmPolicySpec): void {
    const payload = encodePolicy(familyOf(policy.destination), policy);
    const operation = `XFRM_MSG_UPDPOLICY ${policy.direction} ${policy.destination}`;
    this.#connection.request({ type: XFRM_MSG_UPDPOLICY, payload, operation });
  }

  /** Deletes a policy, if it exists. Equivalent to `ip xfrm policy delete`. */
  deletePolicy(policy: XfrmPolicySpec): void {
    const payload = encodePolicyKey(familyOf(policy.destination), policy);
    const operation = `XFRM_MSG_DELPOLICY ${policy.direction} ${policy.destination}`;
    ignoring(['ENOENT'], () => this.#connection.request({ type: XFRM_MSG_DELPOLICY, payload, operation }));
  }

  /** Closes the connection. Safe to call again. */
  [Symbol.dispose](): void {
    this.#connection[Symbol.dispose]();
  }
}

const nameOf = ({ destination, spi }: Pick<XfrmStateSpec, 'destination' | 'spi'>): string =>
  `${destination} spi 0x${spi.toString(HEXADECIMAL)}`;
