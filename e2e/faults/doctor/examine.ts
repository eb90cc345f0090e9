import assert from 'node:assert/strict';
import type { CheckName, DoctorReport } from '../../../packages/skein/src/observe/doctor/index.ts';
import { callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';

/** Runs the doctor on node1, through the API: starting the command would cost more than the checks. */
export async function examine(
  cluster: Cluster,
  checks: { Only?: readonly CheckName[]; Skip?: readonly CheckName[] } = {},
): Promise<DoctorReport> {
  const { status, body } = await callApi(cluster.lab.host('node1').paths.socket, 'POST', '/skein/doctor', checks);
  assert.equal(status, 200, JSON.stringify(body));
  return body as DoctorReport;
}

/** @returns `check: subject` of the findings, sorted. */
export const linesOf = (findings: DoctorReport['findings']): string[] =>
  findings.map(({ check, subject }) => `${check}: ${subject}`).sort();
