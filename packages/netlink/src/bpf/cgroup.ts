/**
 * BPF programs on a cgroup (version 2). The kernel runs them when processes in the cgroup, or below it, use sockets
 * that they created there. A program stays attached when this process ends, until the cgroup is removed. Programs are
 * identified by name.
 */
import { closeSync, constants, openSync } from 'node:fs';
import { ignoring } from '../errors.ts';
import { call, commands } from './bpf.ts';
import { BpfProgram, type BpfProgramKind, programKinds } from './program.ts';

/** Kinds of programs that a cgroup can have. */
export type CgroupProgramKind = Exclude<BpfProgramKind, 'traffic-control'>;

const BPF_F_ALLOW_MULTI = 1 << 1;
const BPF_F_REPLACE = 1 << 2;
/** BPF_CGROUP_MAX_PROGS, linux/bpf-cgroup.h: limit for each kind. */
const MAX_PROGRAMS = 64;

/**
 * Lists the cgroup's programs of a kind, in order. The caller disposes of them. Equivalent to `bpftool cgroup show
 * CGROUP`.
 */
export function cgroupPrograms(path: string, kind: CgroupProgramKind): BpfProgram[] {
  return withCgroup(path, (fd) => programsOf(fd, kind));
}

/**
 * Attaches a program to the cgroup, after all others. A program of the same name is replaced in its place, atomically.
 * Equivalent to `bpftool cgroup attach CGROUP KIND PROGRAM multi`.
 * @throws SystemError EINVAL if the kernel does not support the kind; EPERM if an exclusive program is attached.
 */
export function attachToCgroup(path: string, program: BpfProgram, kind: CgroupProgramKind): void {
  withCgroup(path, (targetIndex) => {
    using opened = new DisposableStack();
    const present = programsOf(targetIndex, kind).map((known) => opened.use(known));
    const [before, ...more] = present.filter(({ name }) => name === program.name);
    for (const surplus of more) detach(targetIndex, surplus, kind);
    if (before?.id === program.id) return;
    const replacement =
      before === undefined
        ? { flags: BPF_F_ALLOW_MULTI }
        : { flags: BPF_F_ALLOW_MULTI | BPF_F_REPLACE, replacedFd: before.fd };
    const { attachType } = programKinds[kind];
    const attributes = { targetIndex, programFd: program.fd, attachType, ...replacement };
    call(commands.programAttach, attributes, `${program.name} to ${path}`);
  });
}

/** Detaches the programs of this name, if there are any. Equivalent to `bpftool cgroup detach CGROUP KIND PROGRAM`. */
export function detachFromCgroup(path: string, name: string, kind: CgroupProgramKind): void {
  // It fails if the cgroup is gone, or the kernel does not support such programs.
  ignoring(['ENOENT', 'ENODEV', 'EINVAL', 'ENOSYS'], () =>
    withCgroup(path, (fd) => {
      using opened = new DisposableStack();
      const present = programsOf(fd, kind).map((known) => opened.use(known));
      for (const program of present) if (program.name === name) detach(fd, program, kind);
    }),
  );
}

function withCgroup<T>(path: string, action: (fd: number) => T): T {
  const fd = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    return action(fd);
  } finally {
    closeSync(fd);
  }
}

function programsOf(fd: number, kind: CgroupProgramKind): BpfProgram[] {
  const ids = new Uint32Array(new ArrayBuffer(MAX_PROGRAMS * Uint32Array.BYTES_PER_ELEMENT));
  const { attachType } = programKinds[kind];
  const programIds = new Uint8Array(ids.buffer);
  const { answer } = call(commands.programQuery, { targetIndex: fd, attachType, programIds, count: MAX_PROGRAMS });
  using opened = new DisposableStack();
  const programs = [...ids.slice(0, answer.count)].flatMap((id) => opened.use(BpfProgram.byId(id)) ?? []);
  // If one cannot be opened, the stack disposes of the others.
  opened.move();
  return programs;
}

function detach(fd: number, program: BpfProgram, kind: CgroupProgramKind): void {
  const { attachType } = programKinds[kind];
  ignoring(['ENOENT'], () =>
    call(commands.programDetach, { targetIndex: fd, programFd: program.fd, attachType }, program.name),
  );
}
