/** Names a build after the version in packages/skein/package.json and the state of the checkout. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The build stores its `BuildVersion` here, so that a package is named after the bundle that it contains. */
export const versionFile = 'packages/skein/dist/version.json';

export interface BuildVersion {
  /** `0.3.0-dev+2f631c8`. The time of the build is added if no commit describes the source. */
  readonly version: string;
  /** `0.3.0~dev+20261225131252.732.2f631c8`: dpkg sorts later source later, and `~dev` before the release. */
  readonly debianVersion: string;
  /** Empty outside a checkout. */
  readonly gitCommit: string;
  readonly buildTime: string;
}

interface Checkout {
  readonly commit: string;
  readonly time: Date;
  /** Orders commits of the same second, which a rebase creates. It cannot replace the time: a shallow clone counts 1. */
  readonly commitCount: string;
  readonly isDirty: boolean;
}

function readCheckout(root: string): Checkout | undefined {
  // Git would otherwise describe a repository in which the source was merely unpacked.
  if (!existsSync(join(root, '.git'))) return undefined;
  const git = (...args: string[]): string =>
    execFileSync('git', ['--no-optional-locks', ...args], { cwd: root, encoding: 'utf8', stdio: 'pipe' }).trim();
  try {
    return {
      commit: git('rev-parse', 'HEAD').slice(0, 7),
      time: new Date(git('log', '-1', '--no-show-signature', '--format=%cI')),
      commitCount: git('rev-list', '--count', 'HEAD'),
      isDirty: git('status', '--porcelain', '--untracked-files=no') !== '',
    };
  } catch (error) {
    console.warn(`this build names no commit, because git cannot read ${root}: ${String(error)}`);
    return undefined;
  }
}

/** `20261225131252`, in UTC. */
const digits = (time: Date): string => time.toISOString().replace(/\D/g, '').slice(0, 14);

export function buildVersion(root: string, now = new Date()): BuildVersion {
  const manifest = JSON.parse(readFileSync(join(root, 'packages/skein/package.json'), 'utf8')) as { version: string };
  const name = (...parts: string[]): string => `${manifest.version}+${parts.join('.')}`;
  const debianName = (...parts: string[]): string => name(...parts).replace('-', '~');
  const buildTime = now.toISOString();
  const checkout = readCheckout(root);
  if (!checkout)
    return { version: name(digits(now)), debianVersion: debianName(digits(now)), gitCommit: '', buildTime };
  const { commit, time, commitCount, isDirty } = checkout;
  return {
    version: isDirty ? name(commit, 'dirty', digits(now)) : name(commit),
    debianVersion: isDirty
      ? debianName(digits(now), commitCount, commit, 'dirty')
      : debianName(digits(time), commitCount, commit),
    gitCommit: commit,
    buildTime,
  };
}
