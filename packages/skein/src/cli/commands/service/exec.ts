import { CommandError } from '../../../base/command-error.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { command } from '../../command/command.ts';
import { attachExec, execBody } from '../container/exec.ts';
import { requireTerminal } from '../container/session.ts';

/** `service exec`. Exits with the command's exit code, or with 255 if its node was lost. */
export const exec = command(
  'exec [OPTIONS] SERVICE[.SLOT] COMMAND [ARG...]',
  'Execute a command in a task of a service, on any node',
  `
  -e, --env list        Set environment variables
  --env-file list       Read in a file of environment variables
  -i, --interactive     Keep STDIN open
  -t, --tty             Allocate a pseudo-TTY
  -u, --user string     Username or UID (format: "<name|uid>[:<group|gid>]")
  -w, --workdir string  Working directory inside the container
  `,
  async (context, flags, [target = '', ...words]) => {
    const session = { tty: flags.on('tty'), stdin: flags.on('interactive') };
    requireTerminal(context, session.tty, session.stdin);
    const body = execBody(context, flags, words, session);
    const created = await context.client
      .post(`/skein/services/${encodeURIComponent(target)}/exec`, { body })
      .catch(explain(/page not found/, 'this daemon cannot run commands in tasks: "service exec" needs a newer Skein'));
    await attachExec(context, created.Id ?? '', session, '').catch(
      explain(/No such exec instance/, "lost the command: the manager's daemon has restarted", 255),
    );
  },
  { interspersed: false },
);

function explain(symptom: RegExp, text: string, exitCode = 1): (cause: unknown) => never {
  return (cause) => {
    throw cause instanceof EngineError && symptom.test(cause.message)
      ? new CommandError(text, exitCode, { cause })
      : cause;
  };
}
