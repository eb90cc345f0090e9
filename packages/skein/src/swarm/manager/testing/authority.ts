/** For tests: an authority in virtual time, and certificates with any dates. */
import { createPublicKey } from 'node:crypto';
import type { Clock } from '../../../base/index.ts';
import { type OpenAuthority, type OrderState, Refusal } from '../goals/https/types.ts';

export const dayMs = 24 * 3_600_000;

function der(tag: number, ...parts: Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const length =
    body.length < 128
      ? [body.length]
      : body.length < 256
        ? [0x81, body.length]
        : [0x82, body.length >> 8, body.length & 255];
  return Buffer.concat([Buffer.from([tag, ...length]), body]);
}
const sequence = (...parts: Buffer[]): Buffer => der(0x30, ...parts);
const hex = (text: string): Buffer => Buffer.from(text, 'hex');

/** @returns PEM. Its signature is empty: the libraries that sign are asynchronous, and a virtual clock would not wait for them. */
export function certificateFor(key: string, names: readonly string[], from: number, until: number): string {
  const time = (ms: number) => der(0x18, Buffer.from(new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '')));
  const algorithm = sequence(hex('06082a8648ce3d040302'));
  const issuer = sequence(der(0x31, sequence(hex('060355040a'), der(0x0c, Buffer.from('Test')))));
  const altNames = sequence(
    hex('0603551d11'),
    der(0x04, sequence(...names.map((name) => der(0x82, Buffer.from(name))))),
  );
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' });
  const fields = [hex('a003020102020101'), algorithm, issuer, sequence(time(from), time(until)), issuer, publicKey];
  const whole = sequence(sequence(...fields, der(0xa3, sequence(altNames))), algorithm, hex('030100'));
  return `-----BEGIN CERTIFICATE-----\n${whole.toString('base64').replace(/.{64}(?=.)/g, '$&\n')}\n-----END CERTIFICATE-----\n`;
}

interface Order {
  readonly name: string;
  state: 'pending' | 'ready' | 'invalid' | 'valid';
  chain?: string;
}

export class TestAuthority {
  readonly issued: { name: string; at: number; authority: string }[] = [];
  /** The times of the failed validations. */
  readonly failures: number[] = [];
  isReachable = true;
  /** The answer to new orders. */
  refusal: Refusal | undefined;
  /** How far the authority's clock is behind. */
  lagMs = 0;
  /** Runs after each request has had its effect, and before its answer. */
  afterRequest: () => Promise<void> = async () => {};
  readonly #orders: Order[] = [];
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readonly open: OpenAuthority = async ({ settings }) => ({
    begin: async (name) => {
      if (this.refusal) throw this.refusal;
      return await this.#answer(String(this.#orders.push({ name, state: 'pending' }) - 1));
    },
    advance: async ({ url, key }) => {
      const order = this.#orders[Number(url)];
      if (order === undefined) throw new Refusal('no such order', true);
      return await this.#answer(this.#advance(order, key, settings.authority));
    },
  });

  #advance(order: Order, key: string, authority: string): OrderState {
    const { name, state, chain } = order;
    if (chain !== undefined) return { chain };
    if (state === 'invalid') return { invalid: 'connection refused' };
    if (state === 'pending') return { submit: () => this.#answer(this.#validate(order)) };
    const at = this.#clock.date();
    order.state = 'valid';
    order.chain = certificateFor(key, [name], at - this.lagMs, at - this.lagMs + 90 * dayMs);
    this.issued.push({ name, at, authority });
    return {};
  }

  #validate(order: Order): void {
    order.state = this.isReachable ? 'ready' : 'invalid';
    if (!this.isReachable) this.failures.push(this.#clock.date());
  }

  async #answer<Answer>(answer: Answer): Promise<Answer> {
    await this.afterRequest();
    return answer;
  }
}
