/** Keeps a standalone container from mounting an empty stand-in for data that a service has on another node. */
import * as z from 'zod';
import { isSystemPath } from '../../base/host/system-path.ts';
import { ifCode, SkeinError } from '../../base/index.ts';
import { anonymousLabel, fileSystemOf, ifDeadMount, isDockerPath, userFiles } from '../../runtime/container/index.ts';
import type { MountSpec, Volume, Volumes } from '../../runtime/container/types.ts';
import { isSharedStorage, judgeMount, type LocalCopy, volumeKind } from '../../swarm/spec/index.ts';
import { firstAnswer, type NeedsOptions } from '../ask-managers.ts';

const question = 'data-nodes';
const requestShape = z.object({ volume: z.string() });
const answerShape = z.object({ isHere: z.boolean(), elsewhere: z.array(z.string()) });
/** A mount that is silent for longer is left to the container's start. In milliseconds. */
const patienceMs = 2_000;
/** Compose creates a project's volumes unasked. */
const composeLabel = 'com.docker.compose.volume';

export class StandIns {
  readonly #options: NeedsOptions;
  readonly #volumes: Pick<Volumes, 'find' | 'identityOf' | 'isKept' | 'keep'>;

  constructor(options: NeedsOptions, volumes: Volumes) {
    this.#options = options;
    this.#volumes = volumes;
    // The answer names no service, so any node may ask.
    options.queries.answer(question, async (request, { nodeId }, signal) => {
      const { swarm } = options;
      return await swarm.control().volumes.holders(requestShape.parse(request).volume, nodeId, signal);
    });
  }

  /** @returns warnings. @throws SkeinError Conflict for a stand-in, Unavailable if no manager can rule one out. */
  async check(mounts: readonly MountSpec[], signal: AbortSignal): Promise<string[]> {
    if (this.#options.swarm.status().localNodeState === 'inactive') return [];
    const warnings = await Promise.all(mounts.map((mount) => this.#check(mount, signal)));
    return warnings.flat();
  }

  /** The user has created the volume by its name, for example to restore a backup into it. */
  async noteCreated({ Name, Driver, Options, Labels, Status }: Volume, given: Volume['Labels']): Promise<void> {
    const isPlain = Driver === 'local' && !Options && !Status && !(anonymousLabel in (Labels ?? {}));
    if (isPlain && !(composeLabel in (given ?? {}))) await this.#volumes.keep(Name);
  }

  async #check(mount: MountSpec, signal: AbortSignal): Promise<string[]> {
    const { Source: volume = '', ReadOnly: isReadOnly = false } = mount;
    const local = volume === '' ? undefined : await this.#localState(mount, volume).catch(ifDeadMount);
    if (local === undefined) return [];
    // A container with files of its own can only get a warning, so it does not wait for managers that are away.
    const waitMs = local === 'used' ? patienceMs : undefined;
    const outcome = await firstAnswer(this.#options, question, { volume }, answerShape, signal, waitMs);
    // Such managers keep no record that this node could ask for.
    if ('reason' in outcome && outcome.isUnknown) return [];
    const holders = 'reason' in outcome ? outcome.reason : (outcome.answer ?? { isHere: false, elsewhere: [] });
    const verdict = judgeMount({ volume, isReadOnly, local, holders });
    if (verdict instanceof SkeinError) throw verdict;
    return verdict;
  }

  /** @returns undefined for a mount that cannot be a stand-in. */
  async #localState({ Type, VolumeOptions, BindOptions }: MountSpec, source: string): Promise<LocalCopy | undefined> {
    if (Type === 'bind' && !isSystemPath(source) && !isDockerPath(source)) {
      const found = await userFiles.find(source, patienceMs);
      // Otherwise the container gets Docker's error.
      if (!found) return BindOptions?.CreateMountpoint ? 'missing' : undefined;
      if (!found.isDirectory || isSharedStorage(await fileSystemOf(source))) return undefined;
      return (await userFiles.isEmpty(source, patienceMs)) ? 'prepared' : 'used';
    }
    const { Name: driver = '', Options = {} } = VolumeOptions?.DriverConfig ?? {};
    if (Type !== 'volume' || !['', 'local'].includes(driver)) return undefined;
    const volume = await this.#volumes.find(source).catch(ifCode('NotFound'));
    if (!volume) return volumeKind(Options, VolumeOptions?.Labels ?? {}) === 'local' ? 'missing' : undefined;
    if (volume.Driver !== 'local' || volumeKind(volume.Options ?? {}, volume.Labels ?? {}) !== 'local')
      return undefined;
    if (!(await userFiles.isEmpty(volume.Mountpoint, patienceMs))) return 'used';
    if (this.#volumes.identityOf(source)) return 'unused';
    return this.#volumes.isKept(source) ? 'prepared' : 'empty';
  }
}
