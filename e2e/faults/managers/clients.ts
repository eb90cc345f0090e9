/**
 * Clients of several managers. Each client owns configs that count: it creates one, increases its label with the version that it
 * read, and deletes it. The first clients each keep to one manager, like a `docker` command with its host. The others ask a random
 * one each time, and other clients read through all. Each counter has one writer. So its history is linearizable if every read
 * returns at least the value that was acknowledged before the read began, and at most the value that was sent before it ended.
 */
import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

/** A client gives up on a manager after this time and asks another one. */
const callTimeoutMs = 1_500;
const pauseMs = 40;
/** Steps after which a config is deleted. */
const steps = 12;

interface Answer {
  readonly status: number;
  readonly body: string;
}

interface Client {
  /** The only manager that it asks. */
  readonly home?: string | undefined;
  /** The manager that did not answer the last call. */
  silent?: string | undefined;
}

interface Counter {
  readonly name: string;
  /** The highest value that was acknowledged, and that was sent. */
  acknowledged: number;
  sent: number;
  /** The highest value that any finished read has returned. */
  seen: number;
  deletion: 'none' | 'sent' | 'acknowledged';
}

export class ManagerClients {
  /** Times of acknowledged writes, in ms since the epoch. */
  readonly writes: number[] = [];
  readonly errors: string[] = [];
  /** Number of calls that got no answer. */
  unanswered = 0;
  readonly #sockets: readonly string[];
  readonly #random: () => number;
  readonly #prefix: string;
  readonly #counters: Counter[] = [];
  #stopped = false;

  /** @param prefix of the configs' names. */
  constructor(sockets: readonly string[], random: () => number, prefix = 'c') {
    this.#prefix = prefix;
    this.#sockets = sockets;
    this.#random = random;
  }

  /** Runs writers and readers until `stop`. */
  async run(clients: number): Promise<void> {
    const roles = Array.from({ length: clients }, (_, index) => [this.#write(index), this.#read()]);
    await Promise.all(roles.flat());
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Compares every manager with what was acknowledged. @returns what is wrong. */
  async differences(): Promise<string[]> {
    const wrong: string[] = [];
    for (const socket of this.#sockets) {
      const { status, body } = await call(socket, 'GET', '/configs', undefined, 10_000);
      if (status !== 200) return [`${socket}: ${status} ${body}`];
      const configs = JSON.parse(body) as { Spec: { Name: string; Labels: { n: string } } }[];
      const values = new Map(configs.map(({ Spec }) => [Spec.Name, Number(Spec.Labels.n)]));
      for (const counter of this.#counters) {
        const value = values.get(counter.name);
        const { name, acknowledged, sent, deletion } = counter;
        if (value === undefined && deletion === 'none' && acknowledged > 0) wrong.push(`${socket}: ${name} is missing`);
        if (value !== undefined && deletion === 'acknowledged') wrong.push(`${socket}: ${name} was deleted`);
        if (value !== undefined && (value < acknowledged || value > sent))
          wrong.push(`${socket}: ${name} is ${value}, not ${acknowledged} to ${sent}`);
      }
    }
    return wrong;
  }

  async #write(number: number): Promise<void> {
    const client: Client = { home: this.#sockets[number] };
    for (let round = 0; !this.#stopped; round++) {
      const counter: Counter = {
        name: `${this.#prefix}${number}-${round}`,
        acknowledged: 0,
        sent: 1,
        seen: 0,
        deletion: 'none',
      };
      this.#counters.push(counter);
      await this.#untilDone(() => this.#create(client, counter));
      while (!this.#stopped && counter.acknowledged < steps)
        await this.#untilDone(() => this.#increase(client, counter));
      if (!this.#stopped) await this.#untilDone(() => this.#delete(client, counter));
    }
  }

  async #untilDone(act: () => Promise<boolean>): Promise<void> {
    while (!this.#stopped && !(await act())) await sleep(pauseMs);
    await sleep(pauseMs);
  }

  async #create(client: Client, counter: Counter): Promise<boolean> {
    const spec = { Name: counter.name, Data: 'eA==', Labels: { n: '1' } };
    const answer = await this.#ask(client, 'POST', '/configs/create', spec);
    // 409: the answer to an earlier attempt was lost.
    return this.#isDone(counter, 1, answer, [201, 409]);
  }

  async #increase(client: Client, counter: Counter): Promise<boolean> {
    const read = await this.#ask(client, 'GET', `/configs/${counter.name}`);
    if (read?.status !== 200) return false;
    const { Version, Spec } = JSON.parse(read.body) as {
      Version: { Index: number };
      Spec: { Labels: { n: string } };
    };
    const value = Number(Spec.Labels.n);
    if (value < counter.acknowledged)
      this.errors.push(`${counter.name}: its writer read ${value} after ${counter.acknowledged}`);
    // An earlier attempt without an answer took effect.
    if (value > counter.acknowledged) return this.#isDone(counter, value, read, [200]);
    counter.sent = value + 1;
    const spec = { ...Spec, Labels: { n: String(value + 1) } };
    const answer = await this.#ask(client, 'POST', `/configs/${counter.name}/update?version=${Version.Index}`, spec);
    return this.#isDone(counter, value + 1, answer, [200]);
  }

  async #delete(client: Client, counter: Counter): Promise<boolean> {
    counter.deletion = 'sent';
    const answer = await this.#ask(client, 'DELETE', `/configs/${counter.name}`);
    if (answer?.status !== 204 && answer?.status !== 404) return false;
    counter.deletion = 'acknowledged';
    this.writes.push(Date.now());
    return true;
  }

  #isDone(counter: Counter, value: number, answer: Answer | undefined, statuses: readonly number[]): boolean {
    if (answer === undefined || !statuses.includes(answer.status)) return false;
    counter.acknowledged = value;
    this.writes.push(Date.now());
    return true;
  }

  async #read(): Promise<void> {
    const client: Client = {};
    while (!this.#stopped) {
      const counter = this.#counters[Math.floor(this.#random() * this.#counters.length)];
      if (counter !== undefined) await this.#check(client, counter);
      await sleep(pauseMs);
    }
  }

  async #check(client: Client, counter: Counter): Promise<void> {
    const least = Math.max(counter.acknowledged, counter.seen);
    const wasDeleted = counter.deletion === 'acknowledged';
    const answer = await this.#ask(client, 'GET', `/configs/${counter.name}`);
    if (answer?.status === 404 && counter.deletion === 'none' && least > 0)
      this.errors.push(`${counter.name} was not found after ${least}`);
    if (answer?.status !== 200) return;
    const value = Number((JSON.parse(answer.body) as { Spec: { Labels: { n: string } } }).Spec.Labels.n);
    if (wasDeleted) this.errors.push(`${counter.name} was read after its deletion`);
    if (value < least || value > counter.sent)
      this.errors.push(`${counter.name} is ${value}, not ${least} to ${counter.sent}`);
    counter.seen = Math.max(counter.seen, value);
  }

  /** Asks the client's manager, or a random one that has not just been silent. @returns undefined if the outcome is unknown. */
  async #ask(client: Client, method: string, path: string, body?: object): Promise<Answer | undefined> {
    const others = this.#sockets.filter((socket) => socket !== client.silent);
    const socket = client.home ?? others[Math.floor(this.#random() * others.length)] ?? '';
    const answer = await call(socket, method, path, body, callTimeoutMs).catch(() => undefined);
    if (answer === undefined) this.unanswered++;
    client.silent = answer === undefined ? socket : undefined;
    return answer;
  }
}

function call(
  socketPath: string,
  method: string,
  path: string,
  body: object | undefined,
  timeoutMs: number,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const headers = body === undefined ? {} : { 'Content-Type': 'application/json' };
    const signal = AbortSignal.timeout(timeoutMs);
    const sent = request({ socketPath, method, path, headers, signal }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
      });
      response.once('error', reject);
      response.once('end', () => resolve({ status: response.statusCode ?? 0, body: text }));
    });
    sent.once('error', reject);
    sent.end(body === undefined ? undefined : JSON.stringify(body));
  });
}
