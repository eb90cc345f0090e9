/** The versions of the programs that the contestants use. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { callApi } from '../../e2e/support/api.ts';
import { type DockerdVersion, unpackedUnstable } from '../../e2e/support/dockerd.ts';
import type { Engines } from '../../e2e/support/engines.ts';
import { nomadProgram } from './nomad/agent.ts';

/** Selects the dockerd of Debian unstable, the newest that the setup can install. */
export const baseline: DockerdVersion = '28';
/** With this PATH, Skein starts the same containerd and shims as dockerd. Their memory and speed depend on the version. */
export const enginePath = `${unpackedUnstable}/bin:${process.env.PATH}`;

/** @returns the first word of `PROGRAM --version` that is a version number. */
function versionOf(program: string): string {
  const options = { encoding: 'utf8', env: { PATH: enginePath }, timeout: 60_000 } as const;
  // Nomad must never run in the machine's own network.
  const text = execFileSync('unshare', ['--net', program, '--version'], options);
  const [, version] = / v?(\d+\.\d+\.\d+)/.exec(text) ?? [];
  if (version === undefined) throw new Error(`${program} --version prints no version: ${text}`);
  return version;
}

export const engineVersions = (): Record<'dockerd' | 'containerd' | 'runc', string> => ({
  dockerd: versionOf(`${unpackedUnstable}/sbin/dockerd`),
  containerd: versionOf('containerd'),
  runc: versionOf('runc'),
});

export const nomadVersion = (): { nomad?: string } =>
  existsSync(nomadProgram) ? { nomad: versionOf(nomadProgram) } : {};

/** @throws Error if a running engine reports other versions than those that the results name. */
export async function checkVersions(engines: Engines, host: string): Promise<void> {
  const { dockerd, containerd, runc } = engineVersions();
  const wanted = { containerd, ...(engines.kind(host) === 'dockerd' && { Engine: dockerd, runc }) };
  const { body } = await callApi(engines.socket(host), 'GET', '/version');
  const { Components } = body as { Components: { Name: string; Version: string }[] };
  for (const [name, version] of Object.entries(wanted)) {
    const found = Components.find(({ Name }) => Name === name)?.Version;
    if (!found?.includes(version)) throw new Error(`${engines.kind(host)} reports ${name} ${found}, not ${version}`);
  }
}
