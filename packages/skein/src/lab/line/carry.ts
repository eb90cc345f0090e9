/** The process of a line. It passes frames between two TAP devices, late or not at all. */
import { readSync, writeFileSync, writeSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { NetworkNamespace, openTap, waitForInput } from '@skein/netlink';
import { ignoring } from '../../base/index.ts';
import { Direction } from './direction.ts';
import { readLine } from './settings.ts';

/** A frame meets settings that are at most this old. */
export const settingsAgeMs = 50;
/** An idle line notices its removal within this time. */
const idleMs = 250;
/** The largest MTU, with the headers of Ethernet and a VLAN. */
const largestFrame = 65_535 + 18;

/** Blocks the process until the file with the settings is removed. Node's event loop cannot watch a TAP device. */
export function carryFrames(file: string, links: readonly [string, string]): void {
  raisePriority();
  using namespace = NetworkNamespace.open('/proc/self/ns/net');
  const [near, far] = [openTap(namespace, links[0]), openTap(namespace, links[1])];
  const ways = [
    { from: near, to: far, frames: new Direction() },
    { from: far, to: near, frames: new Direction() },
  ];
  const buffer = Buffer.alloc(largestFrame);
  let [line, readAt] = [readLine(file), performance.now()];
  while (line !== undefined) {
    const untilDue = Math.min(...ways.map(({ frames }) => frames.due)) - performance.now();
    const hasInput = waitForInput([near, far], Math.min(untilDue, idleMs));
    const now = performance.now();
    if (now - readAt >= settingsAgeMs) [line, readAt] = [readLine(file), now];
    for (const [index, { from, to, frames }] of ways.entries()) {
      if (line && hasInput[index]) frames.send(Buffer.from(buffer.subarray(0, readSync(from, buffer))), now, line);
      const arrived = frames.receive(now);
      // If the link is down, the frame is lost.
      if (arrived) ignoring(['EIO'], () => writeSync(to, arrived));
    }
  }
}

/** On a busy machine, the wait for a processor would add to the delay. A container may lack the right. */
function raisePriority(): void {
  const nice = constants.priority.PRIORITY_HIGHEST;
  ignoring(['ERR_SYSTEM_ERROR'], () => setPriority(nice));
  // With autogroups, that only counts within the session, which this process has to itself (sched(7)).
  ignoring(['ENOENT', 'EPERM', 'EACCES', 'EROFS'], () =>
    writeFileSync('/proc/self/autogroup', String(nice), { flag: 'r+' }),
  );
}
