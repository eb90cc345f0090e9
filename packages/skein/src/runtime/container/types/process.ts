/** Processes in containers: their streams, and `docker exec`. */
import type { Readable, Writable } from 'node:stream';

/** The streams of a started process. With a TTY there is no stderr. Ending stdin closes the process's input. */
export interface ProcessStreams {
  stdin: Writable | undefined;
  stdout: Readable;
  stderr: Readable | undefined;
}

export interface TerminalSize {
  columns: number;
  rows: number;
}

export interface ExecCreate {
  Cmd: string[];
  Env: string[];
  User: string;
  WorkingDir: string;
  Tty: boolean;
  AttachStdin: boolean;
  AttachStdout: boolean;
  AttachStderr: boolean;
  Privileged: boolean;
  DetachKeys?: string;
  /** Initial size of the terminal. */
  size?: TerminalSize;
}

export interface ExecInspect {
  ID: string;
  Running: boolean;
  ExitCode: number | null;
  ProcessConfig: { tty: boolean; entrypoint: string; arguments: string[]; privileged: boolean; user?: string };
  OpenStdin: boolean;
  OpenStderr: boolean;
  OpenStdout: boolean;
  CanRemove: boolean;
  ContainerID: string;
  DetachKeys: string;
  Pid: number;
}

export interface Execs {
  /** @throws SkeinError NotFound (`No such container: X`), Conflict (`container X is not running`). */
  create(containerId: string, spec: ExecCreate): Promise<string>;
  /** Starts it attached. The streams end with the process. */
  start(execId: string, size?: TerminalSize): Promise<ProcessStreams>;
  startDetached(execId: string, size?: TerminalSize): Promise<void>;
  /** Waits for the exit code. Returns at once if the container is gone. @param execId in full. */
  waitForExit(execId: string, signal: AbortSignal): Promise<void>;
  resize(execId: string, size: TerminalSize): Promise<void>;
  /** Sends SIGHUP to an exec that still runs, and forgets one that has not started. @param execId in full. */
  hangUp(execId: string): Promise<void>;
  /** @throws SkeinError NotFound `No such exec instance: X`. */
  inspect(execId: string): ExecInspect;
}
