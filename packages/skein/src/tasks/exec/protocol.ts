/** The messages of an exec between nodes. docs/internals/protocols.md describes their order. */
import * as z from 'zod';

export const execChannel = 'exec';

export const frames = {
  /** From the node: the exec exists. */
  created: 1,
  /** From the manager: `startShape`. */
  start: 2,
  /** From the manager. An empty one ends the input. */
  stdin: 3,
  /** From the manager: `sizeShape`. */
  resize: 4,
  stdout: 5,
  stderr: 6,
  /** From the node, after all output: `exitShape`. */
  exit: 7,
} as const;

/** Time between the creation of an exec and its start. */
export const startTimeoutMs = 60_000;

export const sizeShape = z.object({ rows: z.number().int().nonnegative(), columns: z.number().int().nonnegative() });

export const requestShape = z.object({
  taskId: z.string(),
  Cmd: z.array(z.string()),
  Env: z.array(z.string()),
  User: z.string(),
  WorkingDir: z.string(),
  Tty: z.boolean(),
  AttachStdin: z.boolean(),
  AttachStdout: z.boolean(),
  AttachStderr: z.boolean(),
});

export const startShape = z.object({ size: sizeShape.optional() });
/** `error` says why the command did not start. */
export const exitShape = z.object({ code: z.number().int(), error: z.string().optional() });

/** The exit code of a command whose end nobody saw, as in ssh. */
export const lostExitCode = 255;
