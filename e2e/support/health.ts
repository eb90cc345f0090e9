/**
 * The end of an end-to-end test: whatever it has done, `skein doctor` may find no cause of failures. Symptoms are left out,
 * because tests leave failed services and stopped nodes on purpose. So are checks that could not run.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import type { Lab } from '../../packages/skein/src/lab/index.ts';
import { type CheckName, type DoctorReport, symptomChecks } from '../../packages/skein/src/observe/doctor/index.ts';
import { callApi } from './api.ts';

/** The option of `skein doctor` that leaves out the symptoms. */
export const onlyCauses = `--skip=${symptomChecks.join(',')}`;

/** Tests end with hosts that have just restarted. Gossip compares all records with them within half a minute. */
const recoveryMs = 60_000;

/**
 * Asks the first manager that answers. If no host has a manager's store, there is nothing to check.
 * @param skip checks that find something that the test did on purpose.
 * @throws Error with the findings that remain, or if no manager answers.
 */
export async function assertHealthy(lab: Lab, skip: readonly CheckName[]): Promise<void> {
  for (const { name, daemon } of lab.hosts()) {
    if (daemon === undefined) continue;
    const { socket } = lab.host(name).paths;
    const { body: info } = await callApi(socket, 'GET', '/info');
    if (!(info as { Swarm?: { ControlAvailable?: boolean } }).Swarm?.ControlAvailable) continue;
    await eventually(`skein doctor on ${name} finds nothing`, () => examine(socket, skip), recoveryMs);
    return;
  }
  const managers = lab
    .hosts()
    .filter(({ name }) => existsSync(join(lab.host(name).paths.data, 'swarm/manager/store.db')));
  assert.deepEqual(managers, [], 'no manager answers; if the test intends that, call skipFinalChecks()');
}

async function examine(socket: string, skip: readonly CheckName[]): Promise<true> {
  const { status, body } = await callApi(socket, 'POST', '/skein/doctor', { Skip: [...skip, ...symptomChecks] });
  assert.equal(status, 200, JSON.stringify(body));
  const findings = (body as DoctorReport).findings.filter(({ severity }) => severity !== 'note');
  assert.deepEqual(
    findings.map(({ check, subject, cause }) => `${check}: ${subject}${cause ? ` (${cause})` : ''}`),
    [],
  );
  return true;
}
