/** Runs the doctor when the user asks for it. */
import { signal } from '@preact/signals';
import { runDoctor } from './api/client.ts';
import type { DoctorReport } from './api/types.ts';
import { checkedAt, findings, verdict } from './state.ts';

const timeoutMs = 60_000;

export type Examination =
  | { readonly state: 'none' | 'running' }
  | { readonly state: 'done'; readonly report: DoctorReport }
  | { readonly state: 'failed'; readonly message: string };

export const examination = signal<Examination>({ state: 'none' });

export async function checkNow(): Promise<void> {
  if (examination.value.state === 'running') return;
  examination.value = { state: 'running' };
  try {
    const report = await runDoctor(AbortSignal.timeout(timeoutMs));
    findings.value = report.findings;
    verdict.value = report.verdict;
    checkedAt.value = new Date().toISOString();
    examination.value = { state: 'done', report };
  } catch (error) {
    examination.value = { state: 'failed', message: error instanceof Error ? error.message : String(error) };
  }
}
