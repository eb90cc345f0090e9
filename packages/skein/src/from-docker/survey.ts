/** Finds this host's two engines and their settings. It changes nothing. */

import { join } from 'node:path';
import { ownCommand } from '../base/host/own-processes.ts';
import { commandLineOf } from '../base/host/processes.ts';
import { SkeinError } from '../base/index.ts';
import { commandLineValues, defaultConfigFile, readConfigFile } from '../daemon/configuration/index.ts';
import { keys } from '../daemon/configuration/keys.ts';
import { type Info, infoOf } from './api.ts';
import { type DaemonName, findDaemon, flagsOf, type Launch, launchOf } from './host/daemon.ts';
import { environmentOf } from './host/processes.ts';
import { hasSystemd, unitProperty } from './host/systemd.ts';
import type { EngineRecord } from './journal.ts';
import { Engine } from './objects/index.ts';

type Values = Readonly<Record<string, unknown>>;

export interface FoundEngine {
  readonly record: EngineRecord;
  readonly configFile: string;
  readonly file: Values;
  readonly flags: Values;
}

export interface FoundDockerd extends FoundEngine {
  readonly info: Info;
  readonly environment: Readonly<Record<string, string>>;
}

const dockerSocket = '/run/docker.sock';
const skeinUnit = 'skein.service';

const textOf = (value: unknown, otherwise: string): string => (typeof value === 'string' && value) || otherwise;

function settingsOf(name: DaemonName, pid: number | undefined, usualFile: string): Omit<FoundEngine, 'record'> {
  const { 'config-file': given, ...flags } = commandLineValues((pid && flagsOf(name, commandLineOf(pid))) || []);
  const configFile = textOf(given, usualFile);
  return { configFile, flags, file: readConfigFile(configFile, false) };
}

/** `fd://` and `unix://` stand for the usual path. */
function socketOf({ hosts }: Values, usual: string): string {
  const given = Array.isArray(hosts) ? hosts.map(String) : [];
  return given.flatMap((host) => /^unix:\/\/(.+)$/.exec(host)?.[1] ?? [])[0] ?? usual;
}

/** @param directory of the migration. @throws SkeinError FailedPrecondition if no dockerd runs. */
export async function findDockerd(directory: string): Promise<FoundDockerd> {
  const pid = findDaemon('dockerd');
  if (pid === undefined)
    throw new SkeinError('FailedPrecondition', 'no dockerd runs on this host: start it, and try again');
  const settings = settingsOf('dockerd', pid, '/etc/docker/daemon.json');
  const values = { ...settings.file, ...settings.flags };
  const socket = socketOf(values, dockerSocket);
  const info = await infoOf(new Engine(socket, 'dockerd'));
  const execRoot = textOf(values['exec-root'], '/run/docker');
  const pidFile = textOf(values.pidfile, '/run/docker.pid');
  const record = {
    launch: launchOf('dockerd', pid, directory),
    socket,
    dataRoot: info.DockerRootDir,
    execRoot,
    pidFile,
  };
  return { ...settings, record, info, environment: environmentOf(pid) };
}

/** A skeind that does not run gets the default settings. */
export function findSkeind(directory: string): FoundEngine {
  const pid = findDaemon('skeind');
  const settings = settingsOf('skeind', pid, defaultConfigFile);
  const values = { ...settings.file, ...settings.flags };
  const record = {
    launch: pid === undefined ? usualLaunch(directory) : launchOf('skeind', pid, directory),
    socket: socketOf(values, socketOf({ hosts: keys.hosts.initial }, '')),
    dataRoot: textOf(values['data-root'], keys['data-root'].initial),
    execRoot: textOf(values['exec-root'], keys['exec-root'].initial),
  };
  return { ...settings, record };
}

function usualLaunch(directory: string): Launch {
  if (hasSystemd() && unitProperty(skeinUnit, 'LoadState')[0] === 'loaded')
    return { by: 'systemd', service: skeinUnit, sockets: [] };
  const words = [process.execPath, ...ownCommand('daemon')];
  return {
    by: 'command',
    words,
    environment: environmentOf(process.pid),
    directory: '/',
    log: join(directory, 'skeind.log'),
  };
}
