/**
 * cli: `skein …` with Docker's grammar, flags and output, for any Docker Engine API. It contains the command-line
 * parser, the API client, Go templates and tables. It talks to the daemon only over its socket. Each group's commands
 * are loaded when one of them is called.
 */
export { type InterruptingSignal, Interruption } from './command/interruption.ts';
export { type DaemonActions, daemonCommand } from './daemon-command.ts';
export { program } from './program.ts';
export { type ExtraCommand, run, type Streams } from './run.ts';
export { standardOutput } from './standard-output.ts';
export { clientVersion } from './version.ts';
