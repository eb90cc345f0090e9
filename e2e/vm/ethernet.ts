/** An Ethernet for test machines, in a network namespace without a way out. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { removeOnStop } from '../support/stop.ts';
import { Container } from './container.ts';
import { type DebianRelease, DebianServer } from './debian.ts';
import type { Machine } from './machine.ts';
import { StockKernelMachine, type StockKernelOptions } from './stock-kernel.ts';
import { Arm64Machine } from './system.ts';

type Member = AsyncDisposable & { readonly name: string };

export class Ethernet implements AsyncDisposable {
  readonly #forget = removeOnStop(() => this[Symbol.asyncDispose]());
  /** For files of the test. Deleted with the machines. */
  readonly folder = mkdtempSync(join(tmpdir(), 'skein-vm-'));
  readonly #namespace = join(this.folder, 'ethernet');
  readonly #machines: Member[] = [];
  #removal: Promise<void> | undefined;

  constructor() {
    using namespace = NetworkNamespace.create(this.#namespace, { loopback: true });
    using route = RouteSocket.open(namespace);
    route.links.create({ kind: 'bridge', name: 'br0', up: true });
  }

  /** Boots Debian's kernel with this machine's files. The first machine is node1 with the address 10.99.0.1, and so on. */
  bootStockKernel(options?: StockKernelOptions): Promise<StockKernelMachine> {
    return this.#start((name, address) => new StockKernelMachine(name, address, this.#namespace, options));
  }

  /** Ends a machine at once. @returns it after its next boot, with nothing but what has reached its disk. */
  async cutPower(machine: StockKernelMachine, disk: string): Promise<StockKernelMachine> {
    await machine.kill();
    await machine[Symbol.asyncDispose]();
    this.#refuseAfterRemoval();
    const next = new StockKernelMachine(machine.name, machine.address, this.#namespace, { disk });
    this.#machines[this.#machines.indexOf(machine)] = next;
    await next.booted;
    return next;
  }

  /** Boots a server with its own kernel and files. */
  bootDebian(release: DebianRelease): Promise<DebianServer> {
    return this.#start((name, address) => new DebianServer(name, address, this.#namespace, release));
  }

  /** Boots an emulated arm64 machine. @param root from `unpackSystem`. */
  bootArm64(root: string): Promise<Arm64Machine> {
    return this.#start((name, address) => new Arm64Machine(name, address, this.#namespace, root));
  }

  /** Boots a server that shares this machine's kernel. @param root from `unpackSystem`; by default this machine's files. */
  async bootContainer(name = this.#next().name, root?: string): Promise<Container> {
    const { address } = this.#next();
    const container = new Container(name, address, () => this.#connect(name, address), root);
    this.#machines.push(container);
    await container.boot();
    return container;
  }

  /** @returns the words that run a command on the switch, where each machine's link has its name. */
  enter(words: readonly string[]): string[] {
    return ['nsenter', `--net=${this.#namespace}`, ...words];
  }

  async #start<M extends Machine>(create: (name: string, address: string) => M): Promise<M> {
    const { name, address } = this.#next();
    const network = `--net=${this.#namespace}`;
    execFileSync('nsenter', [network, 'ip', 'tuntap', 'add', name, 'mode', 'tap']);
    execFileSync('nsenter', [network, 'ip', 'link', 'set', name, 'master', 'br0', 'up']);
    const machine = create(name, address);
    this.#machines.push(machine);
    await machine.booted;
    return machine;
  }

  #next(): { name: string; address: string } {
    this.#refuseAfterRemoval();
    const number = this.#machines.length + 1;
    return { name: `node${number}`, address: `10.99.0.${number}` };
  }

  /** @returns the path of a new namespace with a link to the Ethernet. It replaces the one before a reboot. */
  #connect(name: string, address: string): string {
    this.#refuseAfterRemoval();
    const path = join(this.folder, name);
    NetworkNamespace.delete(path);
    using namespace = NetworkNamespace.create(path, { loopback: true });
    using ethernet = NetworkNamespace.open(this.#namespace);
    using switching = RouteSocket.open(ethernet);
    using own = RouteSocket.open(namespace);
    const bridge = switching.links.get('br0')?.index;
    const former = switching.links.get(name);
    if (former !== undefined) switching.links.delete(former.index);
    switching.links.create({
      kind: 'veth',
      name,
      up: true,
      master: bridge,
      // With another MAC address after a reboot, the neighbours would not reach the machine for half a minute.
      peer: { name: 'eth0', up: true, namespace, mac: `02:99:00:00:00:${address.split('.')[3]?.padStart(2, '0')}` },
    });
    own.addresses.add({ index: own.links.get('eth0')?.index ?? 0, address, prefixLength: 24 });
    return path;
  }

  /** A stop and the test that it fails both ask for the removal. Both wait for its end. */
  [Symbol.asyncDispose](): Promise<void> {
    this.#removal ??= this.#remove().finally(this.#forget);
    return this.#removal;
  }

  #refuseAfterRemoval(): void {
    if (this.#removal !== undefined) throw new Error('the machines are being removed');
  }

  async #remove(): Promise<void> {
    const outcomes = await Promise.allSettled(this.#machines.map((machine) => machine[Symbol.asyncDispose]()));
    for (const { name } of this.#machines) NetworkNamespace.delete(join(this.folder, name));
    NetworkNamespace.delete(this.#namespace);
    rmSync(this.folder, { recursive: true, force: true });
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  }
}
