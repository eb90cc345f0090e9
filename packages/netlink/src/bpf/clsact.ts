/**
 * BPF programs on a link as filters of its `clsact` qdisc (Linux 4.5), for kernels without tcx. Verdicts mean the same.
 * A program stays attached when this process ends, until the link is deleted. Programs are identified by name.
 *
 * The qdisc belongs to the link, not to this module: other programs have filters there, too. So it is never deleted. An
 * `ingress` qdisc that is already in its place serves as well.
 */

import { ignoring } from '../errors.ts';
import { NetlinkConnection } from '../route/connection.ts';
import {
  CLSACT_HANDLE,
  clsactParents,
  filterAttributes,
  filterHeader,
  RTM_DELTFILTER,
  RTM_GETTFILTER,
  RTM_NEWQDISC,
  RTM_NEWTFILTER,
  TC_H_CLSACT,
  TCA_BPF_FLAG_ACT_DIRECT,
} from '../route/filter-codec.ts';
import { NLM_F_CREATE, NLM_F_EXCL } from '../wire/message.ts';
import type { LinkTarget, ProgramPlace } from './link-target.ts';
import { BpfProgram } from './program.ts';

/** Filters run in ascending order. Those without a priority of their own get at most 49152 from the kernel. */
const USUAL_PRIORITY = 50_000;
const FIRST_PRIORITY = 1;
const LAST_PRIORITY = 65_535;
const PRIORITY_UNIT = 2 ** 16;
/** ETH_P_ALL in network order. */
const ALL_PROTOCOLS = 0x0300;

/** Handle and information identify a filter. */
interface Filter {
  readonly handle: number;
  readonly information: number;
  readonly programId: number;
}

/** Lists the programs of a link. The caller disposes of them. Equivalent to `tc filter show dev LINK ingress`. */
export function clsactPrograms(target: LinkTarget): BpfProgram[] {
  using connection = NetlinkConnection.open(target.namespace);
  return openAll(filters(connection, target)).map(({ program }) => program);
}

/**
 * Attaches a program after all others, or before them. A program of the same name is replaced in its place, atomically.
 * Equivalent to `tc filter replace dev LINK ingress bpf direct-action object-pinned PROGRAM`.
 * @returns whether anything changed.
 * @throws NetlinkError ENODEV if the link is gone; ENOENT if the kernel has no clsact qdisc or no BPF filters.
 */
export function attachClsact(target: LinkTarget, program: BpfProgram, place: ProgramPlace = 'last'): boolean {
  using connection = NetlinkConnection.open(target.namespace);
  const present = filters(connection, target);
  const [before, ...more] = named(present, program.name);
  for (const surplus of more) remove(connection, target, surplus);
  if (before?.programId === program.id) return false;
  if (before === undefined) addQdisc(connection, target.index);
  const { handle, information } = before ?? { handle: 0, information: informationFor(present, place) };
  connection.request({
    type: RTM_NEWTFILTER,
    flags: before === undefined ? NLM_F_CREATE | NLM_F_EXCL : 0,
    payload: encode(target, handle, information, {
      kind: 'bpf',
      options: { programFd: program.fd, name: program.name, flags: TCA_BPF_FLAG_ACT_DIRECT },
    }),
    operation: `RTM_NEWTFILTER ${program.name} on link ${target.index}`,
  });
  return true;
}

/** Detaches the programs of this name, if there are any. Equivalent to `tc filter delete`. */
export function detachClsact(target: LinkTarget, name: string): void {
  using connection = NetlinkConnection.open(target.namespace);
  for (const filter of named(filters(connection, target), name)) remove(connection, target, filter);
}

function filters(connection: NetlinkConnection, target: LinkTarget): Filter[] {
  const operation = `RTM_GETTFILTER link ${target.index}`;
  const request = { type: RTM_GETTFILTER, payload: encode(target, 0, 0), operation };
  // A kernel without filters (CONFIG_NET_CLS) may still have tcx.
  const answers = ignoring(['EOPNOTSUPP'], () => connection.dump(request)) ?? [];
  return answers.flatMap(({ payload }) => {
    const { handle, information } = filterHeader.decode(payload);
    const { kind, options } = filterAttributes.decode(payload.subarray(filterHeader.size));
    return kind === 'bpf' && options?.programId !== undefined
      ? [{ handle, information, programId: options.programId }]
      : [];
  });
}

function openAll(found: readonly Filter[]): { filter: Filter; program: BpfProgram }[] {
  using opened = new DisposableStack();
  const all = found.flatMap((filter) => {
    const program = BpfProgram.byId(filter.programId);
    return program === undefined ? [] : [{ filter, program: opened.use(program) }];
  });
  // If one cannot be opened, the stack disposes of the others.
  opened.move();
  return all;
}

function named(present: readonly Filter[], name: string): Filter[] {
  using programs = new DisposableStack();
  const opened = openAll(present);
  for (const { program } of opened) programs.use(program);
  return opened.filter(({ program }) => program.name === name).map(({ filter }) => filter);
}

/** @returns the priority for this place, and the protocols. */
function informationFor(present: readonly Filter[], place: ProgramPlace): number {
  const taken = present.map(({ information }) => Math.floor(information / PRIORITY_UNIT));
  const priority =
    place === 'first'
      ? Math.max(FIRST_PRIORITY, Math.min(USUAL_PRIORITY, ...taken.map((each) => each - 1)))
      : Math.min(LAST_PRIORITY, Math.max(USUAL_PRIORITY, ...taken.map((each) => each + 1)));
  return priority * PRIORITY_UNIT + ALL_PROTOCOLS;
}

function addQdisc(connection: NetlinkConnection, linkIndex: number): void {
  const place = { linkIndex, handle: CLSACT_HANDLE, parent: TC_H_CLSACT };
  ignoring(['EEXIST'], () =>
    connection.request({
      type: RTM_NEWQDISC,
      flags: NLM_F_CREATE | NLM_F_EXCL,
      payload: Buffer.concat([filterHeader.encode(place), filterAttributes.encode({ kind: 'clsact' })]),
      operation: `RTM_NEWQDISC clsact on link ${linkIndex}`,
    }),
  );
}

function remove(connection: NetlinkConnection, target: LinkTarget, { handle, information }: Filter): void {
  const payload = encode(target, handle, information, { kind: 'bpf' });
  const operation = `RTM_DELTFILTER link ${target.index}`;
  ignoring(['ENOENT', 'ENODEV'], () => connection.request({ type: RTM_DELTFILTER, payload, operation }));
}

function encode(
  { index, direction }: LinkTarget,
  handle: number,
  information: number,
  values: Parameters<typeof filterAttributes.encode>[0] = {},
): Uint8Array {
  const place = filterHeader.encode({ linkIndex: index, handle, parent: clsactParents[direction], information });
  return Buffer.concat([place, filterAttributes.encode(values)]);
}
