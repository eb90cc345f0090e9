/**
 * Chooses the daemon. Docker's current context usually names a dockerd, and `skein stack rm` in an old script must not
 * go there. So `skein` keeps a choice of its own, and follows Docker's only on request.
 */
import { existsSync } from 'node:fs';
import { CommandError } from '../../base/command-error.ts';
import { asText } from '../../base/text/json.ts';
import type { Flags } from '../command/flags.ts';
import { ContextStore, defaultContext, type TlsFiles, tlsFilesIn } from './contexts.ts';
import { defaultHost, type Host, parseHost, type Tls } from './host.ts';
import { type Environment, readSettings, settingsPath, writeSettings } from './settings.ts';

export const targetFlags = `
  -c, --context string  Name of the context to use to connect to the daemon (overrides SKEIN_HOST and DOCKER_HOST)
  -H, --host list       Daemon socket to connect to
  --tls                 Use TLS; implied by --tlsverify
  --tlscacert string    Trust certs signed only by this CA (default ca.pem in the location of config files)
  --tlscert string      Path to TLS certificate file (default cert.pem there)
  --tlskey string       Path to TLS key file (default key.pem there)
  --tlsverify           Use TLS and verify the remote
`;

/** @returns the variables that `--host` and `--context` stand for. @throws CommandError */
export function targetVariables(flags: Flags): Environment {
  const [host, context] = [flags.text('host'), flags.text('context')];
  if (host && context) throw new CommandError('conflicting options: cannot specify both --host and --context');
  if (host) return { SKEIN_HOST: host };
  return context ? { SKEIN_HOST: '', SKEIN_CONTEXT: context } : {};
}

export type Choice = { currentContext: string } | { followDocker: true };
const choicePath = (environment: Environment): string => settingsPath(environment, 'skein.json');

export function saveChoice(environment: Environment, choice: Choice): void {
  writeSettings(choicePath(environment), choice);
}

/** @returns the context that `skein context use` has chosen by name, or an empty string. */
export function savedContext(environment: Environment): string {
  return asText(readSettings(choicePath(environment)).currentContext);
}

const dockerContext = (environment: Environment): string =>
  environment.DOCKER_CONTEXT || asText(readSettings(settingsPath(environment, 'config.json')).currentContext);

/** @throws CommandError */
export function currentContext(environment: Environment): string {
  if (environment.SKEIN_HOST) return defaultContext;
  if (environment.SKEIN_CONTEXT) return environment.SKEIN_CONTEXT;
  if (environment.DOCKER_HOST || !existsSync(choicePath(environment))) return defaultContext;
  if (readSettings(choicePath(environment)).followDocker === true) return dockerContext(environment) || defaultContext;
  return environment.DOCKER_CONTEXT || savedContext(environment) || defaultContext;
}

/** @returns the current context, if it has a list of managers. @throws CommandError */
export function contextWithManagers(environment: Environment): string | undefined {
  const name = currentContext(environment);
  return name !== defaultContext && new ContextStore(environment).managers(name) ? name : undefined;
}

/** @returns a note if the user may expect `skein` to use the context that `docker` uses. */
function unfollowedContext(environment: Environment): string | undefined {
  const { SKEIN_HOST, SKEIN_CONTEXT, DOCKER_HOST } = environment;
  if (SKEIN_HOST || SKEIN_CONTEXT || DOCKER_HOST || existsSync(choicePath(environment))) return undefined;
  try {
    const name = dockerContext(environment) || defaultContext;
    if (name === defaultContext || new ContextStore(environment).host(name).text === defaultHost) return undefined;
    return `docker uses the context "${name}", but skein does not. Choose with: skein context use ${name} (or default, or --follow-docker)`;
  } catch (error) {
    // Docker's files have no say in this command, so their faults must not stop it.
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

export const defaultAddress = (environment: Environment): string =>
  environment.SKEIN_HOST || environment.DOCKER_HOST || defaultHost;

/** @throws CommandError for an invalid address or an unknown context. */
export function resolveHost(flags: Flags, environment: Environment): Host {
  const context = currentContext(environment);
  if (context !== defaultContext) return new ContextStore(environment).host(context);
  return { ...parseHost(defaultAddress(environment), tlsOf(flags, environment)), note: unfollowedContext(environment) };
}

/** DOCKER_TLS_VERIFY describes DOCKER_HOST. Other addresses need a flag. */
export const hasDockerTls = ({ SKEIN_HOST, DOCKER_TLS_VERIFY }: Environment): boolean =>
  !SKEIN_HOST && Boolean(DOCKER_TLS_VERIFY);

export const usualTlsFiles = (environment: Environment): TlsFiles =>
  tlsFilesIn(environment.DOCKER_CERT_PATH || settingsPath(environment));

function tlsOf(flags: Flags, environment: Environment): Tls | undefined {
  const verify = flags.choice('tlsverify') ?? hasDockerTls(environment);
  if (!verify && !flags.on('tls') && !flags.changed('tlsverify')) {
    const idle = ['tlscacert', 'tlscert', 'tlskey'].find((flag) => flags.changed(flag));
    if (idle) throw new CommandError(`--${idle} has no effect without --tlsverify or --tls`);
    return undefined;
  }
  const { ca, cert, key } = usualTlsFiles(environment);
  return {
    verify,
    ca: flags.text('tlscacert') || ca,
    cert: flags.text('tlscert') || cert,
    key: flags.text('tlskey') || key,
  };
}
