/** Ten races from the history, to show that the search can find such faults. `--revert` loads the product without one of the fixes. */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import { refuse } from '../../scripts/test/command.ts';

const membership = 'skein/src/swarm/node/membership.ts';

/** By commit: the file below `packages`, the text of the fix, and the text without it. */
export const oldFaults: Record<string, readonly [file: string, fixed: string, broken: string]> = {
  '19db1e5e': ['gossip/src/networkdb/entry-writer.ts', 'if (displaced && writer === owner)', 'if (false)'],
  '969cc9d1': [
    'gossip/src/networkdb/tables.ts',
    'if (isReachable !== this.#options.isReachable(known.owner))',
    'if (false)',
  ],
  ad077465: ['gossip/src/networkdb/newcomers.ts', 'peers.othersAt(peer);', 'peers.othersAt(peer).slice(-1);'],
  c4f8d15b: ['skein/src/swarm/manager/ca/root-rotation.ts', 'if (rotation !== this.#rotation)', 'if (!cluster)'],
  '8d1e05fb': [membership, ', demoted.signal]', ']'],
  '1e6a32d6': [membership, 'return !hasManager && existsSync(this.#managerDirectory);', 'return false;'],
  '8df02cf5': [membership, "hasVote(this.#managerDirectory) ? 'resume' : 'join'", "'join'"],
  c994b1a9: [
    'skein/src/swarm/manager/orchestrator/orchestrator.ts',
    ' || after?.hostAnswers !== before?.hostAnswers',
    '',
  ],
  // The search has never found these two, so the test tries them last.
  '6b4c0090': ['skein/src/swarm/replication/group.ts', ' && !isForsaken', ''],
  '8f68c477': [
    'skein/src/swarm/manager/volumes/tidy-up.ts',
    'const target = answerOf(move.to);',
    'return void answerOf(move.to); const target = undefined;',
  ],
};

/** Call it before the product is loaded. It ends the process if the commit is not listed, or its fix has changed. */
export function revert(commit: string): void {
  const [file, fixed = '', broken = ''] = oldFaults[commit] ?? [];
  if (file === undefined) refuse(`--revert is "${commit}": use one of ${Object.keys(oldFaults).join(', ')}`);
  const wanted = import.meta.resolve(`../../packages/${file}`);
  const source = readFileSync(fileURLToPath(wanted), 'utf8');
  if (!source.includes(fixed)) refuse(`${file} no longer contains "${fixed}": update old-faults.ts`);
  registerHooks({
    load: (url, context, next) =>
      url === wanted
        ? { format: 'module-typescript', source: source.replace(fixed, () => broken), shortCircuit: true }
        : next(url, context),
  });
}
