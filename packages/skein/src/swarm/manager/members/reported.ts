/** Checks of what nodes report. A node may lie, and what it says reaches everyone who asks for tasks or logs. */

import { create, toBinary } from '@bufbuild/protobuf';
import { type Timestamp, timestampFromMs } from '@bufbuild/protobuf/wkt';
import { quotesUnfiltered, withoutQuotation } from '../../../base/containers/evidence.ts';
import { rpcInvalid } from '../../../base/index.ts';
import { type DataPathReport, DataPathReportSchema } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type NodeDescription,
  NodeDescriptionSchema,
  TaskState,
  type TaskStatus,
  TaskStatusSchema,
  type Unfitness,
  UnfitnessSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { currentWaits } from '../../../base/swarmkit/waits.ts';
import { withoutPasswords } from '../../../base/text/excerpt.ts';
import { keyBytes } from './wireguard.ts';

/** The years 1 to 9999 in seconds since 1970 (protobuf's timestamp.proto). No other time has an RFC 3339 form. */
const earliestSecond = -62_135_596_800n;
const latestSecond = 253_402_300_799n;
const maxNanos = 999_999_999;
/** An error may quote a long output. More of it helps nobody. */
const maxTextLength = 8 * 1024;
const maxLineLength = 500;
/** With thousands of published ports. */
const maxStatusBytes = 64 * 1024;
/** Plugins, labels and a certificate; real ones have less than 16 KB. */
const maxDescriptionBytes = 256 * 1024;

/** @returns whether the time can be printed. */
export function isPrintable({ seconds, nanos }: Timestamp): boolean {
  return seconds >= earliestSecond && seconds <= latestSecond && nanos >= 0 && nanos <= maxNanos;
}

/**
 * Cuts long texts, and replaces an impossible time by the manager's.
 * @throws RpcError InvalidArgument for an unknown state and for a status that is too large.
 */
export function checkedStatus(status: TaskStatus, now: number): TaskStatus {
  if (TaskState[status.state] === undefined) {
    throw rpcInvalid(`unknown task state ${status.state}`);
  }
  // The error of a start may repeat the command, also on a dockerd.
  status.err = withoutPasswords(status.err.slice(0, maxTextLength));
  status.message = status.message.slice(0, maxTextLength);
  status.waits = currentWaits(status);
  if (toBinary(TaskStatusSchema, status).length > maxStatusBytes) {
    throw rpcInvalid(`task status is larger than ${maxStatusBytes} bytes`);
  }
  if (status.timestamp !== undefined && !isPrintable(status.timestamp)) status.timestamp = timestampFromMs(now);
  return status;
}

/** Drops the output that a daemon of 0.5.0 has quoted. After its upgrade, a node reports those errors once more. */
export function withoutUnfiltered(status: TaskStatus, task: Task, node: Node | undefined): TaskStatus {
  const err = withoutQuotation(status.err);
  const isRepeated = status.state > TaskState.RUNNING && task.status?.state === status.state && task.status.err === err;
  if (!isRepeated && !quotesUnfiltered(node?.description?.engine?.engineVersion)) return status;
  return { ...status, err, message: withoutQuotation(status.message) };
}

/** Cuts a long text, and keeps it on one line. */
export const checkedLine = (text: string): string => text.slice(0, maxLineLength).replace(/\p{Cc}/gu, ' ');

export function checkedUnfitness({ subject, remedy }: Unfitness): Unfitness {
  return create(UnfitnessSchema, { subject: checkedLine(subject), remedy: checkedLine(remedy) });
}

/** Its texts go into the store, and to the terminal of the user. */
export function checkedDataPathReport(report: DataPathReport): DataPathReport {
  const checked = (text: string): string => text.slice(0, maxTextLength).replace(/\p{Cc}/gu, ' ');
  const unreached = Object.entries(report.unreached).map(([nodeId, text]) => [nodeId, checked(text)]);
  const { vtep = '', advertiseAddr = '', wireguardKey = new Uint8Array() } = report.end ?? {};
  return create(DataPathReportSchema, {
    changeId: report.changeId,
    phase: report.phase,
    end: {
      vtep: checked(vtep),
      advertiseAddr: checked(advertiseAddr),
      ...(wireguardKey.length === keyBytes && { wireguardKey }),
    },
    error: checked(report.error),
    unreached: Object.fromEntries(unreached),
  });
}

/** @throws RpcError InvalidArgument for a description that is too large. */
export function checkDescription(description: NodeDescription | undefined): void {
  if (description === undefined) return;
  if (toBinary(NodeDescriptionSchema, description).length > maxDescriptionBytes) {
    throw rpcInvalid(`node description is larger than ${maxDescriptionBytes} bytes`);
  }
}
