/** Follows the host's IPsec policies. The programs skip IPsec, so the kernel must carry every tunnel that a policy selects. */
import { type NetworkNamespace, watchXfrmPolicies, Xfrm, type XfrmDirection, type XfrmSelection } from '@skein/netlink';
import { errorText } from '../../../base/index.ts';
import { requestId } from '../encryption/associations.ts';
import type { TunnelEnd } from '../types.ts';
import { plainPorts } from '../vxlan/overlay-namespace.ts';

/** IPPROTO_UDP */
const udp = 17;
const allPortBits = 0xffff;

export class HostPolicies implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #changed: () => void;
  #watch: Disposable | undefined;
  #pending: NodeJS.Immediate | undefined;
  /** BOUNDED by the kernel's policies. */
  #policies: readonly XfrmSelection[] = [];
  /** Why the kernel must carry all tunnels. */
  #forAll: string | undefined = 'the IPsec policies have not been read yet';

  /** Reads nothing before `follow`. @param changed is called whenever `obstacle` may have new answers. */
  constructor(host: NetworkNamespace, changed: () => void) {
    this.#host = host;
    this.#changed = changed;
  }

  /** Starts to follow the policies, or tries again after a failure. */
  follow(): void {
    if (this.#watch === undefined) this.#read();
  }

  /** @returns why the kernel must carry the tunnel to the VTEP `peer`, or undefined if it need not. */
  obstacle(tunnel: TunnelEnd, peer: string): string | undefined {
    if (this.#forAll !== undefined) return this.#forAll;
    const isSelected = this.#policies.some((policy) => selects(policy, tunnel, peer));
    return isSelected ? `an IPsec policy applies to UDP ${tunnel.dataPathPort}` : undefined;
  }

  /** `follow` starts again. */
  [Symbol.dispose](): void {
    clearImmediate(this.#pending);
    this.#pending = undefined;
    this.#watch?.[Symbol.dispose]();
    this.#watch = undefined;
  }

  #read(): void {
    this.#pending = undefined;
    try {
      // The watch comes first, so that no change is missed.
      this.#watch ??= watchXfrmPolicies(this.#host, {
        changed: () => {
          this.#pending ??= setImmediate(() => this.#read());
        },
        failed: (error) => this.#fail(error),
      });
      using xfrm = Xfrm.open(this.#host);
      this.#policies = xfrm.listSelections().filter(mayApply);
      this.#forAll = xfrm.blockedByDefault().some(isLocal) ? 'the default IPsec policy blocks packets' : undefined;
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#changed();
  }

  #fail(error: unknown): void {
    this[Symbol.dispose]();
    this.#forAll = `cannot read the IPsec policies: ${errorText(error)}`;
    this.#changed();
  }
}

const isLocal = (direction: XfrmDirection): boolean => direction !== 'forward';

/**
 * Marks, links and priorities are left to the kernel: a firewall may set any mark, and the kernel's path is always correct.
 * The policy of an xfrm interface only applies to packets that are routed there, and those never take the fast path.
 */
function mayApply(policy: XfrmSelection): boolean {
  const { direction, action, protocol, sourcePort, interfaceId } = policy;
  const highestSourcePort = (sourcePort.value | ~sourcePort.mask) & allPortBits;
  return (
    isLocal(direction) &&
    action !== 'allow' &&
    interfaceId === 0 &&
    policy.requestId !== requestId &&
    (protocol === 0 || protocol === udp) &&
    highestSourcePort >= plainPorts.first
  );
}

function selects(policy: XfrmSelection, { vtep, dataPathPort }: TunnelEnd, peer: string): boolean {
  const [from, to] = policy.direction === 'out' ? [vtep, peer] : [peer, vtep];
  const { value, mask } = policy.destinationPort;
  return ((value ^ dataPathPort) & mask) === 0 && policy.source.contains(from) && policy.destination.contains(to);
}
