/** The end of an end-to-end test: `skein doctor` may find no problem. A check that could not run is none. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import type { Lab } from '../../packages/skein/src/lab/index.ts';
import { type CheckName, type DoctorReport, symptomChecks } from '../../packages/skein/src/observe/model/findings.ts';
import { callApi } from './api.ts';

/** The option of `skein doctor` that leaves out the symptoms. */
export const onlyCauses = `--skip=${symptomChecks.join(',')}`;

/** True of every lab. The doctor says so once containers have asked for a few names that do not exist yet. */
const noDnsServer = 'no DNS server answers queries for outside names';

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
    const expected = (): string => `skein doctor on ${name} finds nothing${lastErrors(lab)}`;
    await eventually(expected, () => examine(socket, skip), recoveryMs);
    return;
  }
  const managers = lab
    .hosts()
    .filter(({ name }) => existsSync(join(lab.host(name).paths.data, 'swarm/manager/store.db')));
  assert.deepEqual(managers, [], 'no manager answers; if the test intends that, call skipFinalChecks()');
}

/** The logs often name the cause of a finding, but they are removed with the lab. */
function lastErrors(lab: Lab): string {
  const lastError = ({ name }: { name: string }): string => {
    const { log } = lab.host(name).paths;
    const lines = existsSync(log) ? readFileSync(log, 'utf8').split('\n') : [];
    const line = lines.findLast((each) => each.includes('"level":50,'));
    return line === undefined ? '' : ` (last error of ${name}: ${line})`;
  };
  return lab.hosts().map(lastError).join('');
}

async function examine(socket: string, skip: readonly CheckName[]): Promise<true> {
  const { status, body } = await callApi(socket, 'POST', '/skein/doctor', { Skip: skip });
  assert.equal(status, 200, JSON.stringify(body));
  const findings = (body as DoctorReport).findings.filter(
    ({ severity, subject }) => severity !== 'note' && !subject.endsWith(noDnsServer),
  );
  assert.deepEqual(
    findings.map(({ check, subject, cause }) => `${check}: ${subject}${cause ? ` (${cause})` : ''}`),
    [],
  );
  return true;
}
