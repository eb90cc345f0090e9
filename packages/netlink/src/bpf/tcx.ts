/**
 * BPF programs on a link (tcx, Linux 6.6). They run in order for each packet that the link receives or sends. A program
 * stays attached when this process ends, until the link is deleted. Programs are identified by name.
 */
import { ignoring } from '../errors.ts';
import { call, commands } from './bpf.ts';
import type { LinkTarget, ProgramPlace } from './link-target.ts';
import { BpfProgram } from './program.ts';

/** enum bpf_attach_type, linux/bpf.h */
const attachTypes = { ingress: 46, egress: 47 } as const;

const BPF_F_REPLACE = 1 << 2;
/** Without another program to refer to: before all. */
const BPF_F_BEFORE = 1 << 3;
/** BPF_MPROG_MAX: limit for each link and direction. */
const MAX_PROGRAMS = 64;

/** Lists the programs of a link in order. The caller disposes of them. Equivalent to `bpftool net show dev LINK`. */
export function tcxPrograms({ namespace, index, direction }: LinkTarget): BpfProgram[] {
  const ids = new Uint32Array(new ArrayBuffer(MAX_PROGRAMS * Uint32Array.BYTES_PER_ELEMENT));
  const { answer } = namespace.run(() =>
    call(commands.programQuery, {
      targetIndex: index,
      attachType: attachTypes[direction],
      programIds: new Uint8Array(ids.buffer),
      count: MAX_PROGRAMS,
    }),
  );
  using opened = new DisposableStack();
  const programs = [...ids.slice(0, answer.count)].flatMap((id) => opened.use(BpfProgram.byId(id)) ?? []);
  // If one cannot be opened, the stack disposes of the others.
  opened.move();
  return programs;
}

/**
 * Attaches a program to the link, after all others or before them. A program of the same name is replaced in its place,
 * atomically.
 * Equivalent to `bpftool net attach tcx_ingress PROGRAM dev LINK`.
 * @returns whether anything changed.
 * @throws SystemError EINVAL or EOPNOTSUPP if the kernel does not support tcx; ENODEV if the link is gone.
 */
export function attachTcx(target: LinkTarget, program: BpfProgram, place: ProgramPlace = 'last'): boolean {
  using opened = new DisposableStack();
  const present = tcxPrograms(target).map((known) => opened.use(known));
  const [before, ...more] = present.filter(({ name }) => name === program.name);
  for (const surplus of more) detach(target, surplus);
  if (before?.id === program.id) return false;
  const { namespace, index, direction } = target;
  const added = place === 'first' ? { flags: BPF_F_BEFORE } : {};
  const replacement = before === undefined ? added : { flags: BPF_F_REPLACE, replacedFd: before.fd };
  namespace.run(() =>
    call(
      commands.programAttach,
      { targetIndex: index, programFd: program.fd, attachType: attachTypes[direction], ...replacement },
      `${program.name} to link ${index}`,
    ),
  );
  return true;
}

/** Detaches the programs of this name, if there are any. Equivalent to `bpftool net detach tcx_ingress dev LINK`. */
export function detachTcx(target: LinkTarget, name: string): void {
  using opened = new DisposableStack();
  // It fails if the link is gone, or the kernel does not support tcx.
  ignoring(['ENODEV', 'EINVAL', 'EOPNOTSUPP', 'ENOSYS'], () => {
    const present = tcxPrograms(target).map((known) => opened.use(known));
    for (const program of present) if (program.name === name) detach(target, program);
  });
}

function detach({ namespace, index, direction }: LinkTarget, program: BpfProgram): void {
  ignoring(['ENOENT', 'ENODEV'], () =>
    namespace.run(() =>
      call(
        commands.programDetach,
        { targetIndex: index, programFd: program.fd, attachType: attachTypes[direction] },
        `${program.name} from link ${index}`,
      ),
    ),
  );
}
