/** Whether alarms arrive. */

import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

export const webhookKind = 'webhook-fails';

const fails = findingKind(
  { name: webhookKind, check: 'nodes', reports: 'the webhook has not taken the last alarm or test' },
  (failure: string) => ({
    severity: 'warn',
    subject: 'the webhook for alarms fails',
    affects: 'nobody gets the alarms',
    seen: `at the last attempt, ${failure}`,
    remedy:
      'repair the webhook, or set another with "skein swarm update --alert-webhook". Then run: skein swarm test-alert',
  }),
);

export function checkWebhook({ snapshot: { cluster } }: View): Finding[] {
  return cluster?.webhookFailure ? [fails(cluster.webhookFailure)] : [];
}
