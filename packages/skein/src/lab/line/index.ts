/**
 * line: delay and loss between a host and all others. It needs no netem, which many kernels lack.
 *
 *     eth0 ── to-HOST ── bridge line-HOST ── far-HOST ┄ process ┄ near-HOST ── bridge underlay0
 *
 * All but `eth0` are in the host `underlay`, so the host sees no change, and rules on `to-HOST` keep working.
 */
import { rmSync } from 'node:fs';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../base/errors.ts';
import { invalid, waitUntil } from '../../base/index.ts';
import { writeCache } from '../../base/state/writer.ts';
import type { Host } from '../host.ts';
import type { Lab } from '../lab.ts';
import { isRunning } from '../processes.ts';
import { connectLine, disconnectLine, hasLink, lineLinks } from '../wiring.ts';
import { settingsAgeMs } from './carry.ts';
import { describeLine, type Line, readLine } from './settings.ts';

/** Enough for an emulated machine. */
const timeoutMs = 60_000;
const pollMs = 20;

/** Gives a host a line, or changes it. Omitted settings keep their values. Frames meet the line when this returns. */
export async function setLine(lab: Lab, name: string, changes: Partial<Line>): Promise<void> {
  const host = endOfLine(lab, name);
  if (lab.profileName === 'vpn')
    throw invalid('the VPN of the profile "vpn" would bypass the line: start the lab with another --profile');
  const line: Line = { delayMs: 0, lossPercent: 0, ...readLine(host.paths.line), ...changes };
  writeCache(host.paths.line, JSON.stringify(line));
  if (isCarried(lab, name)) await sleep(settingsAgeMs + 1);
  else await startProcess(lab, host);
  connectLine(lab.host('underlay'), name);
}

/** Connects the host directly again. Frames that are on the line are lost. Does nothing if the host has no line. */
export async function removeLine(lab: Lab, name: string): Promise<void> {
  const host = endOfLine(lab, name);
  disconnectLine(lab.host('underlay'), name);
  rmSync(host.paths.line, { force: true });
  if (!(await waitUntil(() => !isCarried(lab, name), timeoutMs, pollMs)))
    throw new SkeinError('DeadlineExceeded', `the line of ${name} did not end: "skein lab down" stops it`);
}

/** @returns the host's line in words, or '' if it has none. */
export function lineStatus(lab: Lab, name: string): string {
  const line = readLine(lab.host(name).paths.line);
  if (line === undefined) return '';
  return isCarried(lab, name) ? describeLine(line) : 'broken: set it again';
}

function endOfLine(lab: Lab, name: string): Host {
  const host = lab.host(name);
  if (name === 'underlay') throw invalid('"underlay" is the network between the hosts: name a node, or "outside"');
  return host;
}

/** The TAP devices exist as long as the process, which creates `far` last. */
function isCarried(lab: Lab, name: string): boolean {
  const underlay = lab.host('underlay');
  return underlay.holder !== undefined && hasLink(underlay, lineLinks(name).far);
}

async function startProcess(lab: Lab, { name, paths }: Host): Promise<void> {
  const { near, far } = lineLinks(name);
  const pid = await lab.startHelper('underlay', ['carry', `/run/${basename(paths.line)}`, near, far]);
  await waitUntil(() => isCarried(lab, name) || !isRunning(pid), timeoutMs, pollMs);
  if (isCarried(lab, name)) return;
  await removeLine(lab, name);
  const log = lab.host('underlay').paths.helperLog;
  throw new SkeinError('Unavailable', `the line of ${name} did not start. It needs /dev/net/tun. See ${log}`);
}
