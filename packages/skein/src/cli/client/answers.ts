/** Reads the answers of Skein's own routes. */
import type { CallOptions, EngineClient } from '../../base/engine-api/client.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import type { PolicyCheck, PolicyStatus, PolicySuggestions } from '../../base/policy/index.ts';
import type { DoctorReport, Snapshot } from '../../observe/doctor/index.ts';
import type { TraceReport } from '../../observe/model/trace.ts';
import type { FlowsReport } from '../../observe/traffic/types.ts';

export interface Reports {
  'POST /skein/doctor': DoctorReport & { readonly snapshots?: readonly Snapshot[] };
  'POST /skein/trace': TraceReport;
  'GET /skein/flows': FlowsReport;
  'GET /skein/policy': PolicyStatus;
  'GET /skein/policy/check': PolicyCheck;
  'GET /skein/policy/suggest': PolicySuggestions;
}

/** @throws EngineError at its first flaw. */
export async function checkedAnswer(route: string, answer: unknown): Promise<unknown> {
  // Docker's commands start faster without zod, so the build keeps this module out of the client's file.
  const { shapeOf } = await import('../../base/engine-api/own-answers.ts');
  const { data, error } = shapeOf(route).safeParse(answer);
  const [issue] = error?.issues ?? [];
  if (!issue) return data;
  const flaw = `${issue.path.join('.') || 'its body'}: ${issue.message}`;
  throw new EngineError(200, `cannot read the answer to ${route} (${flaw}): use the client of the daemon's release`);
}

/** @returns the report as the daemon wrote it, because `--format json` prints it. */
export async function parseReport<Route extends keyof Reports>(route: Route, text: string): Promise<Reports[Route]> {
  const report: Reports[Route] = JSON.parse(text);
  await checkedAnswer(route, report);
  return report;
}

export async function askReport<Route extends keyof Reports>(
  client: EngineClient,
  route: Route,
  options: CallOptions,
): Promise<Reports[Route]> {
  const [method = '', path = ''] = route.split(' ');
  return await parseReport(route, await client.text(method, path, options));
}
