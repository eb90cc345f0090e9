/** Names of earlier releases. */
import { TC_DROP, TC_NEXT } from './bpf/link-programs.ts';
import type { LinkDirection, LinkTarget } from './bpf/link-target.ts';
import type { BpfProgram } from './bpf/program.ts';
import * as tcx from './bpf/tcx.ts';
import type { Connection } from './sock-diag.ts';

/** @deprecated Use `attachToLink(target, program, 'tcx')`. */
export function attachTcx(target: LinkTarget, program: BpfProgram): void {
  tcx.attachTcx(target, program);
}
/** @deprecated Use `detachFromLink`, which also detaches programs from clsact. */
export const detachTcx = tcx.detachTcx;
/** @deprecated Use `linkPrograms`, which also lists programs on clsact. */
export const tcxPrograms = tcx.tcxPrograms;
/** @deprecated Use `TC_DROP`. */
export const TCX_DROP = TC_DROP;
/** @deprecated Use `TC_NEXT`. */
export const TCX_NEXT = TC_NEXT;
/** @deprecated Use `LinkDirection`. */
export type TcxDirection = LinkDirection;
/** @deprecated Use `LinkTarget`. */
export type TcxTarget = LinkTarget;
/** @deprecated Use `Connection`. */
export type TcpConnection = Omit<Connection, 'inode'>;
