/** The compiled BPF programs and their maps. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import {
  attachToLink,
  type BpfMap,
  BpfObject,
  type BpfProgram,
  type LinkAttachment,
  type NetworkNamespace,
} from '@skein/netlink';

/**
 * Names in fast-path.bpf.c. A daemon replaces the programs that have these names, so they must not change: after a downgrade,
 * programs with unknown names would keep running beside the older ones.
 */
export const programNames = {
  /** At a container's port. */
  send: 'skein_send',
  /** At the gate's end in the host's namespace. */
  leave: 'skein_leave',
  /** At the underlay's link. */
  receive: 'skein_receive',
  /** At the gate's end in the overlay's namespace. */
  enter: 'skein_enter',
} as const;
/** These take packets past all programs that come after them on a link of the overlay's namespace. */
export const redirectingPrograms: readonly string[] = [programNames.send, programNames.enter];
/** It is next to this file, both in the source tree and in the bundle. */
const objectPath = fileURLToPath(new URL('./fast-path.bpf.o', import.meta.url));

/** A network's own maps and the programs that use them. */
export interface NetworkPrograms extends Disposable {
  readonly ports: BpfMap;
  readonly residents: BpfMap;
  readonly sandbox: BpfMap;
  readonly send: BpfProgram;
  readonly enter: BpfProgram;
}

export class HostPrograms implements Disposable {
  readonly peers: BpfMap;
  readonly endpoints: BpfMap;
  readonly host: BpfMap;
  readonly mesh: BpfMap;
  readonly leave: BpfProgram;
  readonly receive: BpfProgram;
  /** How programs are attached to links. */
  readonly attachment: LinkAttachment;
  readonly #object: BpfObject;
  readonly #opened: DisposableStack;

  private constructor(object: BpfObject, attachment: LinkAttachment, opened: DisposableStack) {
    this.attachment = attachment;
    this.#object = object;
    this.peers = opened.use(object.createMap('peers'));
    this.endpoints = opened.use(object.createMap('endpoints'));
    this.host = opened.use(object.createMap('host'));
    this.mesh = opened.use(object.createMap('mesh'));
    const { peers, endpoints, host, mesh } = this;
    const maps = new Map(Object.entries({ peers, endpoints, host, mesh }));
    this.leave = opened.use(object.loadProgram(programNames.leave, maps));
    this.receive = opened.use(object.loadProgram(programNames.receive, maps));
    this.#opened = opened;
  }

  /**
   * Loads the programs that all networks share, and tests whether the others load.
   * @throws Error if the programs are not built or the kernel cannot run them.
   */
  static load(attachment: LinkAttachment): HostPrograms {
    const opened = new DisposableStack();
    try {
      const programs = new HostPrograms(new BpfObject(readFileSync(objectPath)), attachment, opened);
      programs.forNetwork()[Symbol.dispose]();
      return programs;
    } catch (error) {
      opened.dispose();
      throw error;
    }
  }

  /** Runs a program on the packets that a link receives. It replaces that of an earlier daemon. */
  attach(namespace: NetworkNamespace, index: number, program: BpfProgram): void {
    attachToLink({ namespace, index, direction: 'ingress' }, program, this.attachment);
  }

  /** Creates a network's maps and loads its programs. The caller disposes of them. */
  forNetwork(): NetworkPrograms {
    using opened = new DisposableStack();
    const ports = opened.use(this.#object.createMap('ports'));
    const residents = opened.use(this.#object.createMap('residents'));
    const sandbox = opened.use(this.#object.createMap('sandbox'));
    const { peers, endpoints, host } = this;
    const maps = new Map(Object.entries({ peers, endpoints, host, ports, residents, sandbox }));
    const send = opened.use(this.#object.loadProgram(programNames.send, maps));
    const enter = opened.use(this.#object.loadProgram(programNames.enter, maps));
    const kept = opened.move();
    return { ports, residents, sandbox, send, enter, [Symbol.dispose]: () => kept.dispose() };
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}
