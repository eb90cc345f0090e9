/** Runs task.bpf.c on the links of this host's tasks to the ingress network. */
import { fileURLToPath } from 'node:url';
import { type BpfProgram, detachFromLink, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { noteBpfRefusal } from '../../../base/index.ts';
import { attachedProgram } from '../../programs/index.ts';
import type { IngressTarget } from '../types.ts';
import { LoadedPrograms, type ProgramOptions } from './loaded-programs.ts';
import { addressBytes, mostPorts, taskValue } from './records.ts';

const objectPath = fileURLToPath(new URL('./task.bpf.o', import.meta.url));
/** A daemon finds the programs of an earlier one by these names. */
const names = { ingress: 'skein_task_in', egress: 'skein_task_out' } as const;

export class TaskPrograms implements Disposable {
  readonly #options: ProgramOptions;
  /**
   * By the ID of an attached program. A task keeps the table that has its connections, and new tasks share the first one.
   * BOUNDED by the earlier daemons whose tasks still run.
   */
  readonly #loaded = new Map<number, LoadedPrograms>();
  /** Address → the container that has it, and its programs. BOUNDED by the tasks of this host. */
  readonly #tasks = new Map<string, { readonly containerId: string; readonly programs: LoadedPrograms }>();
  #isRefused = false;

  constructor(options: ProgramOptions) {
    this.#options = options;
  }

  /**
   * @param mayBegin whether a task without programs may get them.
   * @returns whether programs serve the task's ports. They do until it ends, because its connections depend on them.
   * @throws SystemError if a task without programs cannot get them.
   */
  serve(containerId: string, namespace: NetworkNamespace, ingress: IngressTarget, mayBegin: boolean): boolean {
    const { address, ports, returnPath } = ingress;
    using route = RouteSocket.open(namespace);
    const index = returnPath && route.links.get(returnPath.interfaceName)?.index;
    if (index === undefined) return false;
    const at = (direction: keyof typeof names) => ({ namespace, index, direction });
    // Only the ingress program uses all kept maps. It is attached last, so after a crash there may be only the other.
    using earlier = attachedProgram(at('ingress'), names.ingress) ?? attachedProgram(at('egress'), names.egress);
    const fits = ports.length <= mostPorts && ports.every(({ protocol }) => protocol === 'tcp');
    if (earlier === undefined && !(mayBegin && fits && this.#options.mode !== 'off')) return false;
    const programs = this.#programsAfter(earlier);
    if (programs === undefined) return earlier !== undefined;
    programs.map('tasks').set(addressBytes(address), taskValue(ports));
    this.#tasks.set(address, { containerId, programs });
    try {
      programs.attach(at('egress'), names.egress);
      programs.attach(at('ingress'), names.ingress);
    } catch (error) {
      if (earlier === undefined) detachFromLink(at('egress'), names.egress);
      throw error;
    }
    return true;
  }

  forget(containerId: string): void {
    for (const [address, task] of this.#tasks) {
      if (task.containerId !== containerId) continue;
      this.#tasks.delete(address);
      task.programs.map('tasks').delete(addressBytes(address));
    }
  }

  /** The programs stay attached. */
  [Symbol.dispose](): void {
    for (const programs of this.#loaded.values()) programs[Symbol.dispose]();
  }

  /** @returns undefined if the kernel refuses them. */
  #programsAfter(earlier: BpfProgram | undefined): LoadedPrograms | undefined {
    const known = earlier === undefined ? this.#loaded.values().next().value : this.#loaded.get(earlier.id);
    if (known !== undefined || this.#isRefused) return known;
    try {
      const programs = new LoadedPrograms(objectPath, this.#options, earlier, ['tasks', 'attempts']);
      for (const name of Object.values(names)) this.#loaded.set(programs.program(name).id, programs);
      if (earlier !== undefined) this.#loaded.set(earlier.id, programs);
      return programs;
    } catch (error) {
      this.#isRefused = true;
      noteBpfRefusal('mesh', error, this.#options.logger);
      return undefined;
    }
  }
}
