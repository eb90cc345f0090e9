/** Chooses the AppArmor profile of a container, and loads the default one into the kernel. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { errorText, SkeinError } from '../../../base/index.ts';
import { defaultProfile, profileText } from './apparmor-profile.ts';

export const unconfined = 'unconfined';
const dockersProfile = 'docker-default';
const loadTimeoutMs = 60_000;

/** `absent`: the kernel has no AppArmor, or this host is itself a container that may not manage profiles. */
export type AppArmorSupport = 'usable' | 'no parser' | 'absent';

export class AppArmor {
  readonly #root: string;
  #loading: Promise<void> | undefined;
  /** An earlier version may have loaded other rules under the same name. */
  #isCurrent = false;

  /** @param root of the host's files. */
  constructor(root = '/') {
    this.#root = root;
  }

  /** The answer changes when somebody installs the parser. */
  async support(): Promise<AppArmorSupport> {
    if ((await this.#loaded()) === undefined) return 'absent';
    return this.#parser() === undefined ? 'no parser' : 'usable';
  }

  /**
   * @param wanted the name that the user gave.
   * @returns a profile that the kernel has now, or undefined if the process runs without AppArmor.
   * @throws SkeinError FailedPrecondition if the wanted profile is not loaded, or if loading the default one fails.
   */
  async profileFor(wanted = defaultProfile): Promise<string | undefined> {
    const loaded = await this.#loaded();
    if (wanted === unconfined) return loaded && unconfined;
    if (wanted !== defaultProfile && loaded?.includes(wanted)) return wanted;
    if (wanted !== defaultProfile && wanted !== dockersProfile) {
      const reason = loaded ? 'is not loaded: load it with apparmor_parser' : 'needs a host with AppArmor: use one';
      throw new SkeinError('FailedPrecondition', `AppArmor profile "${wanted}" ${reason}, or omit the option`);
    }
    if (loaded === undefined) return undefined;
    const parser = this.#parser();
    // A reload of the host's profiles may have removed it.
    const isLoaded = loaded.includes(defaultProfile);
    if (parser === undefined) return isLoaded ? defaultProfile : undefined;
    if (!isLoaded || !this.#isCurrent) {
      this.#loading ??= this.#load(parser).finally(() => {
        this.#loading = undefined;
      });
      await this.#loading;
    }
    return defaultProfile;
  }

  async #load(parser: string): Promise<void> {
    const running = promisify(execFile)(parser, ['--replace', '--skip-cache'], { timeout: loadTimeoutMs });
    // The exit code tells if the parser ended before it read its input.
    running.child.stdin?.on('error', () => undefined);
    running.child.stdin?.end(profileText(existsSync(join(this.#root, 'etc/apparmor.d/abi/3.0'))));
    await running.catch((cause: unknown) => {
      const remedy = 'Repair the package apparmor, or use --security-opt apparmor=unconfined';
      const message = `cannot load the AppArmor profile ${defaultProfile}: ${errorText(cause).trim()}. ${remedy}`;
      throw new SkeinError('FailedPrecondition', message, { cause });
    });
    this.#isCurrent = true;
  }

  #parser(): string | undefined {
    return ['usr/sbin', 'sbin'].map((folder) => join(this.#root, folder, 'apparmor_parser')).find(existsSync);
  }

  /** @returns the names of the kernel's profiles, or undefined if AppArmor is absent. */
  async #loaded(): Promise<string[] | undefined> {
    const enabled = join(this.#root, 'sys/module/apparmor/parameters/enabled');
    if (!existsSync(enabled) || !readFileSync(enabled, 'utf8').startsWith('Y')) return undefined;
    try {
      const list = await readFile(join(this.#root, 'sys/kernel/security/apparmor/profiles'), 'utf8');
      return list.match(/^.+(?= \(\w+\)$)/gm) ?? [];
    } catch (error) {
      if (['ENOENT', 'EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
      throw error;
    }
  }
}

/** Profiles belong to the kernel, so all parts of the daemon share one owner. */
export const hostAppArmor = new AppArmor();
