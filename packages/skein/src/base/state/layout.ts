/** The layout of the data root. docs/reference/state.md describes the files. */
import { join } from 'node:path';
import { unfinishedSuffix } from './writer.ts';

/** @returns the place of each part's files. */
export function layoutOf(dataRoot: string) {
  const at = (path: string): string => join(dataRoot, path);
  return {
    format: at('format.json'),
    conversion: at('migration.json'),
    backups: at('migration-backups'),
    giveUp: at('give-up-damaged'),
    setAside: at('set-aside'),
    inUse: at('in-use.json'),
    acceptCopy: at('use-this-copy'),
    lock: at('skeind.pid'),
    engineId: at('engine-id'),
    // 0.3.0 and 0.4.0 have marked their new installations with these two.
    newInstallation: at('new-installation'),
    toolDefaults: at('defaults-for-tools'),
    layerFiles: at('image/skein'),
    build: at('build'),
    buildKit: at('buildkit'),
    containerd: at('containerd'),
    containers: at('containers'),
    volumes: at('volumes'),
    disks: at('disk-notes'),
    plugins: at('plugins'),
    standalone: at('local'),
    names: at('names.json'),
    overlay: at('network'),
    hostFirewall: at('network/guard'),
    nodeNetworks: at('network/bridges'),
    sandboxes: at('sandbox'),
    swarm: at('swarm'),
    policy: at('swarm/agent/policy.json'),
  } as const;
}

/** `cluster upgrade` writes this file to each manager's `swarm`. */
export const upgradeBackupFile = 'before-upgrade.tar';

export type Layout = ReturnType<typeof layoutOf>;

const relative = layoutOf('');

/** The daemon creates these entries in its data root. Other programs may have files there, for example in /srv. */
export const dataNames: readonly string[] = [
  ...Object.values(relative).filter((path) => !path.includes('/')),
  ...[
    relative.format,
    relative.conversion,
    relative.inUse,
    relative.engineId,
    relative.newInstallation,
    relative.toolDefaults,
    relative.names,
  ].map((name) => name + unfinishedSuffix),
];

/** The package keeps the program in the data root, and a file system its lost files. Other programs may share `image`. */
export const isOwnName = (name: string): boolean =>
  dataNames.includes(name) || /^(image|program(\..*)?|lost\+found)$/.test(name);
