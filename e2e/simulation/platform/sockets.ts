/** The parts of `node:net` and `node:dgram` that the product uses. */
import { EventEmitter } from 'node:events';
import { isIPv6 } from 'node:net';
import { basename } from 'node:path';
import { Duplex } from 'node:stream';
import { loopback, Place } from './machine.ts';
import { currentProcess, type Process, systemError } from './process.ts';
import { Connection, listenersOf, type Segment } from './tcp.ts';

export const ownPlace = (): Place => new Place(currentProcess().machine);

/** @param target a path, whose last part names a Unix socket of this machine, or an address. */
export function dial(target: string | { host: string; port: number }, place = ownPlace()): Connection {
  return typeof target === 'string'
    ? Connection.dial(place, loopback, basename(target))
    : Connection.dial(place, target.host, target.port);
}

/** Gives a connection to a process, which closes it by dying. @returns a function that closes it. */
export function adopt(process: Process, connection: Connection, read: (segment: Segment) => void): () => void {
  const close = (): void => {
    if (process.resources.delete(close)) connection.close();
  };
  process.resources.add(close);
  if (process.isDead) close();
  let isWoken = false;
  connection.wake = () => {
    if (isWoken) return;
    isWoken = true;
    process.after(0, () => {
      isWoken = false;
      const segment = process.resources.has(close) ? connection.inbox.shift() : undefined;
      if (segment === undefined) return;
      if (connection.inbox.length > 0) connection.wake();
      read(segment);
    });
  };
  if (connection.inbox.length > 0) connection.wake();
  return close;
}

/** Puts an entry into one of a machine's tables of sockets. @returns a function that removes it. @throws EADDRINUSE */
export function occupy<T>(process: Process, table: Map<string, T>, key: string, entry: T): () => void {
  if (table.has(key)) throw systemError('EADDRINUSE', 'listen');
  const free = (): void => {
    if (process.resources.delete(free)) table.delete(key);
  };
  if (process.isDead) return free;
  table.set(key, entry);
  process.resources.add(free);
  return free;
}

/** Also those of dead processes, which must not hear of their end while the run lasts. */
export const openSockets = new Set<Socket>();

export class Socket extends Duplex {
  connecting: boolean;
  readonly localAddress: string;
  readonly remoteAddress: string;
  readonly remotePort: number;
  protected readonly connection: Connection;
  readonly #close: () => void;

  constructor(connection: Connection, { connecting = true } = {}) {
    super({ allowHalfOpen: false });
    this.connection = connection;
    this.connecting = connecting;
    this.localAddress = connection.local.address;
    ({ address: this.remoteAddress, port: this.remotePort } = connection.remote);
    this.#close = adopt(currentProcess(), connection, (segment) => this.receive(segment));
    openSockets.add(this);
  }

  protected receive(segment: Segment): void {
    if (segment.kind === 'data') this.push(segment.bytes);
    else if (segment.kind === 'error') this.destroy(systemError(segment.code, this.connecting ? 'connect' : 'read'));
    else if (segment.kind === 'open') {
      this.connecting = false;
      this.emit('connect');
    } else if (segment.kind === 'end' && !this.readableEnded) {
      this.push(null);
      this.read(0);
    }
  }

  override _read(): void {}

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    this.connection.send({ kind: 'data', bytes: Buffer.concat(chunks.map(({ chunk }) => chunk)) });
    done();
  }

  override _final(done: () => void): void {
    this.connection.send({ kind: 'end' });
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    openSockets.delete(this);
    this.#close();
    done(error);
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(_isOn: boolean, firstMs: number, intervalMs = 1_000, count = 10): this {
    this.connection.keepAlive(firstMs, intervalMs, count);
    return this;
  }
}

export class Server extends EventEmitter {
  readonly #process = currentProcess();
  readonly #place: Place;
  #address = { address: '', port: 0 };
  #free = (): void => {};

  constructor(onConnection?: (socket: Socket) => void, place = ownPlace()) {
    super();
    this.#place = place;
    if (onConnection) this.on('connection', onConnection);
  }

  listen(at: string | { host?: string; port: number }): this {
    const process = this.#process;
    const [address, port] = typeof at === 'string' ? ['', basename(at)] : [at.host ?? '0.0.0.0', at.port];
    // The kernel accepts a connection also for a process that is paused.
    const accept = (connection: Connection): void => {
      const refuse = (): void => connection.close();
      process.resources.add(refuse);
      process.after(0, () => {
        process.resources.delete(refuse);
        if (listenersOf(this.#place.machine).get(this.#place.key(port)) === accept) this.accept(connection);
        else refuse();
      });
    };
    try {
      checkAddress(this.#place, address);
      this.#free = occupy(process, listenersOf(this.#place.machine), this.#place.key(port), accept);
      this.#address = { address, port: Number(port) };
      process.after(0, () => this.emit('listening'));
    } catch (error) {
      process.after(0, () => this.emit('error', error));
    }
    return this;
  }

  protected accept(connection: Connection): void {
    this.emit('connection', new Socket(connection, { connecting: false }));
  }

  address(): { address: string; port: number } {
    return this.#address;
  }

  close(done?: () => void): void {
    this.#free();
    if (done) this.#process.after(0, done);
  }
}

/** The machines have IPv6 only inside of WireGuard. */
function checkAddress(place: Place, address: string): void {
  if (isIPv6(address) && place.tunnelPort === undefined) throw systemError('EAFNOSUPPORT', 'bind');
  if (!['', '0.0.0.0', '::', loopback, place.address].includes(address)) throw systemError('EADDRNOTAVAIL', 'bind');
}

export class DatagramSocket extends EventEmitter {
  readonly #process = currentProcess();
  readonly #place: Place;
  #port = 0;
  #free = (): void => {};

  constructor(place = ownPlace()) {
    super();
    this.#place = place;
  }

  bind(port: number, address: string): void {
    const [process, { machine }] = [this.#process, this.#place];
    this.#port = port || machine.freePort();
    try {
      checkAddress(this.#place, address);
      this.#free = occupy(process, machine.receivers, this.#place.key(this.#port), (bytes, from) => {
        process.after(0, () => this.emit('message', bytes, from));
      });
      process.after(0, () => this.emit('listening'));
    } catch (error) {
      process.after(0, () => this.emit('error', error));
    }
  }

  connect(): void {
    this.#process.after(0, () => this.emit('connect'));
  }

  address(): { address: string; port: number; family: string } {
    const address = this.#place.address ?? '';
    return { address, port: this.#port, family: isIPv6(address) ? 'IPv6' : 'IPv4' };
  }

  send(bytes: Uint8Array, port: number, address: string): void {
    const [{ machine }, to] = [this.#place, this.#place.find(address)];
    const ms = to && machine.network.transit(machine, to.machine);
    if (to === undefined || ms === undefined || this.#process.isDead) return;
    const [copy, from] = [Buffer.from(bytes), { address: this.#place.address ?? '', port: this.#port }];
    machine.scheduler.after(ms, () => to.machine.receivers.get(to.key(port))?.(copy, from));
  }

  close(done?: () => void): void {
    this.#free();
    this.removeAllListeners('message');
    if (done) this.#process.after(0, done);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }
}
