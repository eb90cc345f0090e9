/** The webhook's address, and the leader's record of alarms. */
import type * as z from 'zod';
import { invalid } from '../../../base/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';

const longestAddress = 2_000;

export const webhookOf = (tx: ReadTransaction) => tx.rows('webhook')[0];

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
  tx.setRows('webhook', address === '' ? [] : [{ address, failure: '' }]);
}

/** Does nothing if the user has set another address meanwhile. */
export function putDelivery(tx: WriteTransaction, address: string, failure: string): void {
  const stored = webhookOf(tx);
  if (stored?.address === address && stored.failure !== failure) tx.setRows('webhook', [{ ...stored, failure }]);
}

export const alarmsOf = <Value>(tx: ReadTransaction, shape: z.ZodType<Value>): Value | undefined =>
  shape.safeParse(tx.rows('alarms')[0]).data;

export const putAlarms = (tx: WriteTransaction, state: object): void => tx.setRows('alarms', [structuredClone(state)]);
