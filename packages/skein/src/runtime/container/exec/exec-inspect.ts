import type { ExecCreate, ExecInspect } from '../types.ts';

export interface ExecState {
  readonly started: boolean;
  readonly isOver: boolean;
  readonly exitCode: number | null;
  readonly pid: number;
}

/** @returns an exec as the Engine API shows it. */
export function execInspect(id: string, containerId: string, spec: ExecCreate, state: ExecState): ExecInspect {
  const [entrypoint = '', ...rest] = spec.Cmd;
  const { Tty, Privileged, User } = spec;
  return {
    ID: id,
    Running: state.started && !state.isOver,
    ExitCode: state.exitCode,
    ProcessConfig: {
      tty: Tty,
      entrypoint,
      arguments: rest,
      privileged: Privileged,
      ...(User !== '' && { user: User }),
    },
    OpenStdin: spec.AttachStdin,
    OpenStderr: spec.AttachStderr,
    OpenStdout: spec.AttachStdout,
    CanRemove: state.isOver,
    ContainerID: containerId,
    DetachKeys: spec.DetachKeys ?? '',
    Pid: state.pid,
  };
}
