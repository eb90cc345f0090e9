/**
 * remote-logs: log drivers that send a container's output to a server. The container's log on the disk is their source.
 */
import { fluentd } from './fluentd.ts';
import { gelf } from './gelf.ts';
import { journald } from './journald.ts';
import { syslog } from './syslog.ts';
import type { LogDriver } from './types.ts';

export { isOn } from './boolean.ts';
export { LogShipper } from './shipper.ts';
export type { OpenDatagrams } from './target.ts';

export const remoteDrivers: Readonly<Record<string, LogDriver>> = { fluentd, gelf, journald, syslog };
