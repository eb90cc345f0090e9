/** Runs a trace when the user asks for it. A new one ends the one before. */
import { signal } from '@preact/signals';
import { failingTasks, runTrace } from './api/client.ts';
import type { TraceReport } from './api/types.ts';
import { failuresOf } from './model/flows.ts';
import { familyOf, type TraceTarget } from './model/trace.ts';
import { cluster } from './state.ts';

const timeoutMs = 60_000;

export type Run =
  | { readonly state: 'running' }
  | { readonly state: 'failed'; readonly message: string }
  | { readonly state: 'done'; readonly report: TraceReport };

export const run = signal<Run>({ state: 'running' });

/** Ends the latest trace. */
let latest = new AbortController();

export const stopTrace = (): void => latest.abort();

/** Hops of working connections come with a second trace, so that the first one can follow all that fail. */
export async function startTrace(trace: TraceTarget): Promise<void> {
  stopTrace();
  latest = new AbortController();
  const gone = latest.signal;
  run.value = { state: 'running' };
  const limited = AbortSignal.any([gone, AbortSignal.timeout(timeoutMs)]);
  try {
    const source = await worstSource(trace, limited);
    for (const hops of [false, true]) {
      const report = await runTrace({ ...trace, source, family: familyOf(trace), hops }, limited);
      if (gone.aborted) return;
      run.value = { state: 'done', report };
      if (report.state === 'failed') return;
    }
  } catch (error) {
    if (!gone.aborted) run.value = { state: 'failed', message: error instanceof Error ? error.message : String(error) };
  }
}

/** @returns the task of the source whose connections fail most. Others may work. */
async function worstSource({ source, target }: TraceTarget, limited: AbortSignal): Promise<string> {
  if (!cluster.value?.services.some(({ name }) => name === source)) return source;
  const { flows } = await failingTasks(source, limited);
  const isPart = (task: string, name: string): boolean => task === name || task.startsWith(`${name}.`);
  // A task that has ended cannot be the source.
  const tasks = new Set(cluster.value.tasks.filter(({ service }) => service === source).map(({ name }) => name));
  const own = flows.filter(({ client, server }) => tasks.has(client) && isPart(server, target));
  return own.toSorted((left, right) => failuresOf(right) - failuresOf(left))[0]?.client ?? source;
}
