/**
 * A BPF program on a link by way of `clsact`, which all kernels since Linux 4.5 have. Unlike tcx, attaching it does not wait
 * until no CPU uses the former programs.
 */
import type { BpfProgram } from '../bpf/program.ts';
import { ignoring } from '../errors.ts';
import { NLM_F_CREATE, NLM_F_REPLACE } from '../wire/message.ts';
import type { NetlinkConnection } from './connection.ts';
import {
  CLSACT_HANDLE,
  clsactParents,
  filterAttributes,
  filterHeader,
  RTM_DELTFILTER,
  RTM_GETTFILTER,
  RTM_NEWQDISC,
  RTM_NEWTFILTER,
  TC_H_CLSACT,
  TCA_BPF_FLAG_ACT_DIRECT,
} from './filter-codec.ts';

const HANDLE = 1;
/** Priority 1, and ETH_P_IP in network byte order. */
const FIRST_FOR_IPV4 = (1 << 16) | 0x0008;

/** BPF programs that see the IPv4 packets which a link sends. */
export class Filters {
  readonly #connection: NetlinkConnection;

  constructor(connection: NetlinkConnection) {
    this.#connection = connection;
  }

  /**
   * Attaches the program instead of any earlier one. Equivalent to `tc qdisc replace dev LINK clsact; tc filter replace dev
   * LINK egress prio 1 handle 1 protocol ip bpf direct-action PROGRAM`.
   * @throws NetlinkError ENOENT if the kernel lacks CONFIG_NET_SCH_INGRESS or CONFIG_NET_CLS_BPF.
   */
  replace(index: number, program: BpfProgram): void {
    const qdisc = filterHeader.encode({ linkIndex: index, handle: CLSACT_HANDLE, parent: TC_H_CLSACT });
    this.#request(RTM_NEWQDISC, Buffer.concat([qdisc, filterAttributes.encode({ kind: 'clsact' })]));
    const options = { programFd: program.fd, name: program.name, flags: TCA_BPF_FLAG_ACT_DIRECT };
    const filter = filterAttributes.encode({ kind: 'bpf', options });
    this.#request(RTM_NEWTFILTER, Buffer.concat([place(index), filter]));
  }

  /** @returns the ID of the attached program, or undefined if there is none. Equivalent to `tc filter get`. */
  programId(index: number): number | undefined {
    const payload = Buffer.concat([place(index), filterAttributes.encode({ kind: 'bpf' })]);
    return ignoring(missing, () => {
      const [answer] = this.#connection.request({ type: RTM_GETTFILTER, payload, operation: 'RTM_GETTFILTER' });
      return answer && filterAttributes.decode(answer.payload.subarray(filterHeader.size)).options?.programId;
    });
  }

  /** Detaches the program, if there is one. Equivalent to `tc filter delete`. */
  delete(index: number): void {
    const payload = Buffer.concat([place(index), filterAttributes.encode({ kind: 'bpf' })]);
    ignoring(missing, () => this.#connection.request({ type: RTM_DELTFILTER, payload, operation: 'RTM_DELTFILTER' }));
  }

  #request(type: number, payload: Uint8Array): void {
    const operation = type === RTM_NEWQDISC ? 'RTM_NEWQDISC clsact' : 'RTM_NEWTFILTER bpf';
    this.#connection.request({ type, flags: NLM_F_CREATE | NLM_F_REPLACE, payload, operation });
  }
}

/** EINVAL: the link has no clsact. */
const missing = ['ENOENT', 'EINVAL', 'ENODEV'];
const place = (index: number): Uint8Array =>
  filterHeader.encode({ linkIndex: index, handle: HANDLE, parent: clsactParents.egress, information: FIRST_FOR_IPV4 });
