/** Translates the settings of daemon.json for the components. */

import { accessSync, constants } from 'node:fs';
import type { EngineSettings } from '../api/index.ts';
import { errorText, invalid } from '../base/index.ts';
import { inputLimits, readLimited } from '../base/input/limited.ts';
import { decodeText } from '../base/text/text-file.ts';
import { type ContainerDefaults, checkLogConfig, type RegistrySettings } from '../runtime/container/index.ts';
import { parseGenericResource } from '../tasks/executor/index.ts';
import type { Settings } from './configuration/index.ts';
import { listenAddresses } from './listen.ts';

/** The profile that containers have anyway. */
const ownProfile = 'builtin';
const certificateDirectories = ['/etc/skein/certs.d', '/etc/docker/certs.d'];

/** Checks what the form of a value does not show: files, programs, log options. @throws SkeinError InvalidArgument. */
export function checkSettings(settings: Settings): void {
  listenAddresses(settings);
  labelsOf(settings);
  settings['node-generic-resources'].forEach(parseGenericResource);
  const { logConfig, runtimes, runtime } = containerDefaults(settings);
  try {
    checkLogConfig(logConfig);
  } catch (cause) {
    throw invalid(`log-driver and log-opts: ${errorText(cause)}`, cause);
  }
  for (const [name, path] of Object.entries(runtimes)) {
    if (!path.includes('/')) continue;
    try {
      accessSync(path, constants.X_OK);
    } catch (cause) {
      throw invalid(`runtimes: ${name}: ${errorText(cause)}`, cause);
    }
  }
  if (runtime !== 'runc' && !(runtime in runtimes))
    throw invalid(`default-runtime: specified default runtime '${runtime}' does not exist`);
}

export function containerDefaults(settings: Settings): ContainerDefaults {
  const limits = Object.entries(settings['default-ulimits']);
  return {
    logConfig: { Type: settings['log-driver'], Config: settings['log-opts'] },
    rotatesLogs: settings['log-rotation'],
    hasDockerCgroups: settings['report-as-docker'],
    ulimits: limits.map(([name, { Soft, Hard }]) => ({ Name: name, Soft, Hard })),
    shmSize: settings['default-shm-size'],
    init: settings.init,
    ipcMode: settings['default-ipc-mode'],
    cgroupnsMode: settings['default-cgroupns-mode'] ?? '',
    securityOptions: [
      ...(settings['no-new-privileges'] ? ['no-new-privileges'] : []),
      ...seccompOption(settings['seccomp-profile']),
    ],
    stopTimeout: settings['default-stop-timeout'],
    runtimes: runtimesOf(settings),
    runtime: settings['default-runtime'],
    cdiDirectories: settings['cdi-spec-dirs'],
  };
}

const runtimesOf = ({ runtimes }: Settings): Record<string, string> =>
  Object.fromEntries(Object.entries(runtimes).map(([name, { path }]) => [name, path]));

function seccompOption(profile: string): string[] {
  if (profile === ownProfile) return [];
  if (profile === 'unconfined') return ['seccomp=unconfined'];
  try {
    return [`seccomp=${JSON.stringify(JSON.parse(decodeText(readLimited(profile, inputLimits.settings))))}`];
  } catch (cause) {
    throw invalid(`seccomp-profile: ${profile}: ${errorText(cause)}`, cause);
  }
}

/** Proxies come from the environment if the settings name none, as in dockerd. */
export function registrySettings(settings: Settings): RegistrySettings {
  const environment = (name: string): string | undefined => process.env[name] || process.env[name.toLowerCase()];
  return {
    mirrors: settings['registry-mirrors'],
    insecure: settings['insecure-registries'],
    certificateDirectories,
    httpProxy: settings['http-proxy'] ?? environment('HTTP_PROXY'),
    httpsProxy: settings['https-proxy'] ?? environment('HTTPS_PROXY'),
    noProxy: settings['no-proxy'] ?? environment('NO_PROXY'),
    concurrentDownloads: settings['max-concurrent-downloads'] || 3,
    downloadAttempts: settings['max-download-attempts'] || 5,
  };
}

/** The settings that /info shows. */
export function engineSettings(settings: Settings): EngineSettings {
  const { mirrors, insecure, httpProxy = '', httpsProxy = '', noProxy = '' } = registrySettings(settings);
  const withoutPassword = (proxy: string): string => proxy.replace(/\/\/[^/@]*@/, '//xxxxx:xxxxx@');
  return {
    logDriver: settings['log-driver'],
    runtimes: runtimesOf(settings),
    defaultRuntime: settings['default-runtime'],
    cdiDirectories: settings['cdi-spec-dirs'],
    limitsDockerSocket: settings['limit-docker-socket'],
    reportsAsDocker: settings['report-as-docker'],
    mirrors,
    insecureRegistries: insecure,
    httpProxy: withoutPassword(httpProxy),
    httpsProxy: withoutPassword(httpsProxy),
    noProxy,
  };
}

/** @throws SkeinError InvalidArgument if a label has two values. */
export function labelsOf({ labels }: Settings): Record<string, string> {
  const found: Record<string, string> = {};
  for (const label of labels) {
    const [name = ''] = label.split('=', 1);
    const value = label.slice(name.length + 1);
    const other = found[name];
    if (other !== undefined && other !== value)
      throw invalid(`conflict labels for ${name}=${other} and ${name}=${value}`);
    found[name] = value;
  }
  return found;
}

export const logLevelOf = (settings: Settings): string => {
  const isQuiet = !['debug', 'trace'].includes(settings['log-level']);
  return settings.debug && isQuiet ? 'debug' : settings['log-level'];
};
