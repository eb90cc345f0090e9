/** The target's side of one round of a move: the order of its steps, and what it remembers for the next round. */
import { createWriteStream, existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { removeDurably, renameDurably, writeDurably } from '../../base/state/index.ts';
import { type Channel, type CopyProgress, readStream, volumeFrames } from '../../swarm/rpc/index.ts';
import { addReplacedDirectories, type Offer, offerShape, summarize, writeChanges } from './changes.ts';
import { flush } from './executables.ts';
import { followRenames, patchFiles } from './large-files.ts';
import { optionsForHoles, type Pass, passes, runClient } from './rsync.ts';

/** Data is written out meanwhile, so that the flush at the end is short. */
const flushPauseMs = 500;
const bootIdPath = '/proc/sys/kernel/random/boot_id';

export interface Pull extends Pass {
  readonly open: (part: 'changes' | 'directories' | 'rsync' | 'patches', since?: number) => Promise<Channel>;
  readonly progress: (progress: CopyProgress) => void;
}

/** The files beside the copy. */
const filesIn = (directory: string) => ({
  /** When the last whole round began, by the source's clock. Until there is one, when the first attempt began. */
  since: join(directory, 'since'),
  /** Exists from the start of a round until its flush, with the ID of the boot. */
  unflushed: join(directory, 'unflushed'),
  /** The names that rsync has to copy. */
  changes: join(directory, 'changes'),
  /** The source's lists in the round before, and in this one. */
  knownFiles: join(directory, 'files'),
  listedFiles: join(directory, 'files.new'),
  knownDirectories: join(directory, 'directories'),
  listedDirectories: join(directory, 'directories.new'),
});

/** Brings a copy up to date, and writes it to disk. It can be repeated after any interruption. */
export async function pull(order: Pull): Promise<Offer> {
  const { directory, signal } = order;
  const files = filesIn(directory);
  const since = existsSync(files.since) ? Number(readFileSync(files.since, 'utf8')) : undefined;
  const offer = await fetchLists(order, since);
  const boot = readFileSync(bootIdPath, 'utf8');
  const interruptedIn = existsSync(files.unflushed) ? readFileSync(files.unflushed, 'utf8') : undefined;
  if (interruptedIn === undefined) await writeDurably(files.unflushed, boot);
  if (since === undefined) await writeDurably(files.since, String(offer.now));
  const round = new Round(order, offer, {
    isWhole: since !== undefined && interruptedIn === undefined,
    hasRebooted: (interruptedIn ?? boot) !== boot,
  });
  await whileFlushing(round.run(), directory, signal);
  await flush(directory, signal);
  removeDurably(files.unflushed);
  if (existsSync(files.listedDirectories)) renameDurably(files.listedDirectories, files.knownDirectories);
  await writeDurably(files.since, String(offer.now));
  return offer;
}

async function fetchLists({ directory, open }: Pull, since: number | undefined): Promise<Offer> {
  const files = filesIn(directory);
  using channel = await open('changes', since);
  const offer = await channel.expectJson(volumeFrames.item, offerShape);
  await pipeline(readStream(channel), createWriteStream(files.listedFiles, { flush: true }));
  using listing = await open('directories', since);
  await pipeline(readStream(listing), createWriteStream(files.listedDirectories, { flush: true }));
  if (since === undefined) renameDurably(files.listedDirectories, files.knownDirectories);
  return offer;
}

/** What the earlier rounds have left. */
interface CopyState {
  /** The round before was finished, so only the source's changes are missing. */
  readonly isWhole: boolean;
  /** After a power cut in a round, a file may have its size and time, but not its content. */
  readonly hasRebooted: boolean;
}

class Round {
  readonly #order: Pull;
  readonly #offer: Offer;
  readonly #state: CopyState;
  readonly #files: ReturnType<typeof filesIn>;
  /** The size of the changed files, if they are all that is missing. */
  #total: number | undefined;
  /** The size of the files that are done, and the bytes that were copied for them. */
  #done = { size: 0, bytes: 0 };

  constructor(order: Pull, offer: Offer, state: CopyState) {
    this.#order = order;
    this.#offer = offer;
    this.#state = state;
    this.#files = filesIn(order.directory);
  }

  async run(): Promise<void> {
    const { isLast, signal } = this.#order;
    const { isWhole, hasRebooted } = this.#state;
    const { changes, knownDirectories, listedDirectories } = this.#files;
    // While the tasks run, a pass over the whole volume would find the large files changed again, and write them anew.
    const onlyChanges = isWhole && !isLast;
    const names = await this.#changedLargeFiles();
    // This comes early, because it also removes a file that the source has renamed since its list.
    if (onlyChanges) await this.#rsync(passes.removals);
    await writeChanges(this.#files.knownFiles, await this.#patch(names), changes);
    if (existsSync(listedDirectories))
      await addReplacedDirectories(knownDirectories, listedDirectories, changes, signal);
    if (statSync(changes).size > 0) await this.#rsync(await passes.listed(changes, signal));
    if (!onlyChanges) await this.#rsync([...passes.whole, ...(hasRebooted ? ['--checksum'] : [])]);
  }

  /** Gives the renamed ones their new names first. */
  async #changedLargeFiles(): Promise<string[]> {
    const { knownFiles, listedFiles } = this.#files;
    const { large, changedBytes } = await summarize(listedFiles);
    if (existsSync(knownFiles)) await followRenames(this.#order.data, (await summarize(knownFiles)).large, large);
    renameDurably(listedFiles, knownFiles);
    if (this.#state.isWhole) this.#total = changedBytes;
    return large.filter(({ hasChanged }) => hasChanged).map(({ name }) => name);
  }

  async #patch(names: readonly string[]): Promise<Set<string>> {
    if (names.length === 0) return new Set();
    using channel = await this.#order.open('patches');
    return await patchFiles(channel, this.#order, names, this.#nextStep(), this.#order.signal);
  }

  async #rsync(options: readonly string[]): Promise<void> {
    const { filledShare = 1 } = this.#offer;
    const progress = this.#nextStep();
    using channel = await this.#order.open('rsync');
    await runClient(channel, this.#order, [...options, ...optionsForHoles(filledShare)], (size) =>
      progress(size, Math.round(size * filledShare)),
    );
  }

  /** @returns a function that adds the progress of a step to that of the earlier ones. */
  #nextStep(): (size: number, bytes: number) => void {
    const before = this.#done;
    return (size, bytes) => {
      this.#done = { size: before.size + size, bytes: before.bytes + bytes };
      const share = this.#total ? Math.min(1, this.#done.size / this.#total) : undefined;
      this.#order.progress({ bytes: this.#done.bytes, ...(share !== undefined && { share }) });
    };
  }
}

/** Ends only after `work`, so that no later round overlaps it. */
async function whileFlushing(work: Promise<void>, directory: string, signal: AbortSignal): Promise<void> {
  const ended = work.then(() => false);
  const flushing = async (): Promise<void> => {
    while (await Promise.race([ended, sleep(flushPauseMs, true, { signal })])) await flush(directory, signal);
  };
  const results = await Promise.allSettled([ended, flushing()]);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
