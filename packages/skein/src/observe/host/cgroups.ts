/** Limits on all containers together, or on the daemon and its helpers. A host that is a container itself has them, too. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ignoring } from '../../base/index.ts';
import { bytesSize } from '../../base/text/size.ts';
import type { HostProblem } from '../model/host.ts';
import { limitProblem, memoryProblems } from './kernel.ts';

type Controller = 'pids' | 'memory';

/** The files and keys of each version (kernel Documentation/admin-guide: cgroup-v2.rst and cgroup-v1/memory.rst). */
const memoryFiles = {
  v1: { limit: 'memory.limit_in_bytes', used: 'memory.usage_in_bytes', cache: /^total_(?:in)?active_file (\d+)/gm },
  v2: { limit: 'memory.max', used: 'memory.current', cache: /^(?:in)?active_file (\d+)/gm },
} as const;

/** The parent of the containers does not exist before the first one. */
const textOf = (file: string): string => ignoring(['ENOENT', 'ENODEV'], () => readFileSync(file, 'utf8')) ?? '';
/** @returns NaN for `max`. */
const numberIn = (file: string): number => Number.parseInt(textOf(file), 10);

const withAncestors = (path: string): string[] => (path === '/' ? [path] : [path, ...withAncestors(dirname(path))]);

export class CgroupLimits {
  readonly #version: keyof typeof memoryFiles;
  readonly #directories: Readonly<Record<Controller, readonly string[]>>;

  /** @param parent of the containers' cgroups. */
  constructor(parent: string, root = '/sys/fs/cgroup', own = textOf('/proc/self/cgroup')) {
    const isUnified = existsSync(join(root, 'cgroup.controllers'));
    const directoriesOf = (controller: Controller): string[] => {
      const hierarchy = isUnified ? '' : controller;
      const daemon = new RegExp(`^\\d+:${hierarchy}:(/.*)`, 'm').exec(own)?.[1] ?? '/';
      const paths = new Set([join('/', parent), join(daemon)].flatMap(withAncestors));
      return [...paths].map((path) => join(root, hierarchy, path));
    };
    this.#version = isUnified ? 'v2' : 'v1';
    this.#directories = { pids: directoriesOf('pids'), memory: directoriesOf('memory') };
  }

  /** @param host its memory. A higher limit is none. */
  problems(host: { readonly total: number; readonly freeSwap: number }): HostProblem[] {
    return [
      ...this.#directories.pids.flatMap((directory) => threadProblem(directory) ?? []),
      ...this.#directories.memory.flatMap((directory) => this.#memoryProblems(directory, host)),
    ];
  }

  #memoryProblems(directory: string, host: { readonly total: number; readonly freeSwap: number }): HostProblem[] {
    const files = memoryFiles[this.#version];
    const total = numberIn(join(directory, files.limit));
    if (!(total < host.total)) return [];
    const caches = [...textOf(join(directory, 'memory.stat')).matchAll(files.cache)].map(([, bytes]) => Number(bytes));
    const available = caches.reduce((sum, bytes) => sum + bytes, total - numberIn(join(directory, files.used)));
    return memoryProblems({ total, available, freeSwap: host.freeSwap }).map(({ resource: _, ...problem }) => ({
      ...problem,
      subject: `${problem.subject} in the cgroup ${directory}`,
      remedy: `echo ${2 * total} >${join(directory, files.limit)} # ${bytesSize(2 * total)}. For a unit, raise MemoryMax`,
    }));
  }
}

function threadProblem(directory: string): HostProblem | undefined {
  const file = join(directory, 'pids.max');
  const limit = numberIn(file);
  if (Number.isNaN(limit)) return undefined;
  const remedy = `echo ${Math.max(2 * limit, 1024)} >${file} # for a unit, raise TasksMax`;
  const problem = limitProblem({ name: 'threads', used: numberIn(join(directory, 'pids.current')), limit, remedy });
  return problem && { ...problem, subject: `${problem.subject} in the cgroup ${directory}` };
}
