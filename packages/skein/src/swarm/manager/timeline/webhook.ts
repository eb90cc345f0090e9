/** The webhook's address, and the leader's record of alarms. Both are internal secrets. */
import * as z from 'zod';
import { invalid } from '../../../base/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { deleteInternal, putInternal } from '../model/internal-secrets.ts';
import { jsonOf } from './pages.ts';

const names = { webhook: 'skein-alarms/webhook', alarms: 'skein-alarms/state' } as const;
const longestAddress = 2_000;

const webhookShape = z.looseObject({
  address: z.string(),
  /** Why the last message did not arrive. */
  failure: z.string().default(''),
});
export type Webhook = z.output<typeof webhookShape>;

function read<Value>(tx: ReadTransaction, name: string, shape: z.ZodType<Value>): Value | undefined {
  const secret = tx.findByName('secret', name);
  return secret && jsonOf(secret, shape);
}

const put = (tx: WriteTransaction, name: string, value: object): void =>
  putInternal(tx, name, Buffer.from(JSON.stringify(value)));

export const webhookOf = (tx: ReadTransaction): Webhook | undefined => read(tx, names.webhook, webhookShape);

/** @throws SkeinError, which never quotes the address. */
export function checkWebhook(address: string): void {
  if (address === '') return;
  if (!/^https?:\/\/\S+$/i.test(address) || !URL.canParse(address) || address.length > longestAddress)
    throw invalid(
      `invalid webhook: use one address that begins with https:// or http://, and has at most ${longestAddress} characters`,
    );
}

/** @param address is empty to remove the webhook. */
export function putWebhook(tx: WriteTransaction, address: string): void {
  if (address === '') deleteInternal(tx, names.webhook);
  else put(tx, names.webhook, { address });
}

/** Does nothing if the user has set another address meanwhile. */
export function putDelivery(tx: WriteTransaction, address: string, failure: string): void {
  const stored = webhookOf(tx);
  if (stored?.address === address && stored.failure !== failure) put(tx, names.webhook, { ...stored, failure });
}

export const alarmsOf = <Value>(tx: ReadTransaction, shape: z.ZodType<Value>): Value | undefined =>
  read(tx, names.alarms, shape);

export const putAlarms = (tx: WriteTransaction, state: object): void => put(tx, names.alarms, state);
