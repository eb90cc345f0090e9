/** Loads the compiled programs with their maps, and attaches them to a cgroup. */
import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import {
  attachToCgroup,
  type BpfMap,
  BpfObject,
  type BpfProgram,
  type CgroupProgramKind,
  cgroupPrograms,
  detachFromCgroup,
  hasCode,
  NetworkNamespace,
} from '@skein/netlink';
import { kernelName, type MapName, mapNames } from './layout.ts';
import { type Services, servicesInMaps } from './namespace-maps.ts';

/** Names in connect-time.bpf.c, in the order of attachment. Those that record connections come last. */
const programNames = {
  skein_release: 'socket-release',
  skein_peer4: 'peername4',
  skein_peer6: 'peername6',
  skein_receive4: 'recvmsg4',
  skein_receive6: 'recvmsg6',
  skein_send6: 'sendmsg6',
  skein_send4: 'sendmsg4',
  skein_connect6: 'connect6',
  skein_connect4: 'connect4',
} as const satisfies Record<string, CgroupProgramKind>;
const kinds = Object.entries(programNames);
/** In the same folder as this file, both in the source tree and in the bundle. */
const objectPath = fileURLToPath(new URL('./connect-time.bpf.o', import.meta.url));

export class ConnectPrograms implements Disposable {
  readonly maps: Readonly<Record<MapName, BpfMap>>;
  readonly #cgroup: string;
  readonly #programs: readonly (readonly [BpfProgram, CgroupProgramKind])[];
  readonly #opened: DisposableStack;
  /** Inode of the cgroup to which the programs are attached. */
  #attachedTo: bigint | undefined;

  private constructor(cgroup: string, formerCgroup: string, object: BpfObject, opened: DisposableStack) {
    this.#cgroup = cgroup;
    const fresh = mapNames.map((name) => [name, opened.use(object.createMap(kernelName(name)))] as const);
    const earlier = [...new Set([cgroup, formerCgroup])].flatMap((each) => earlierMaps(each, opened));
    const inherited = new Map(fresh.map(([name, { spec }]) => [name, earlier.find((map) => isAlike(map.spec, spec))]));
    // They belong together.
    if (!inherited.get('services') || !inherited.get('tasks'))
      for (const name of ['services', 'tasks'] as const) inherited.delete(name);
    const chosen = fresh.map(([name, map]) => [name, inherited.get(name) ?? map] as const);
    this.maps = Object.fromEntries(chosen) as Record<MapName, BpfMap>;
    const all = new Map(chosen.map(([name, map]) => [kernelName(name), map]));
    this.#programs = kinds.map(([name, kind]) => [opened.use(object.loadProgram(name, all, kind)), kind]);
    this.#opened = opened;
  }

  /**
   * Loads the programs and attaches them to the cgroup, which is created if necessary. They replace those of an earlier
   * daemon and take over its maps, if the layout is the same.
   * @param formerCgroup has the programs of earlier versions, which stay attached.
   * @throws Error if the programs are not built, or the kernel does not support them.
   */
  static load(cgroup: string, formerCgroup = cgroup): ConnectPrograms {
    const opened = new DisposableStack();
    try {
      mkdirSync(cgroup, { recursive: true });
      const programs = new ConnectPrograms(cgroup, formerCgroup, new BpfObject(readFileSync(objectPath)), opened);
      programs.ensureAttached();
      return programs;
    } catch (error) {
      opened.dispose();
      throw error;
    }
  }

  /** Attaches the programs again if the cgroup was deleted and recreated. That can happen while it is empty. */
  ensureAttached(): void {
    mkdirSync(this.#cgroup, { recursive: true });
    const { ino } = statSync(this.#cgroup, { bigint: true });
    if (ino === this.#attachedTo) return;
    for (const [program, kind] of this.#programs) attachToCgroup(this.#cgroup, program, kind);
    this.#attachedTo = ino;
  }

  /** Closes the descriptors. The programs stay attached and keep their maps. */
  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}

/** Detaches the programs of an earlier daemon. */
export function detachPrograms(cgroup: string): void {
  for (const [name, kind] of kinds.toReversed()) detachFromCgroup(cgroup, name, kind);
}

/** Detaches the programs after a daemon was removed, unless containers of another daemon need them. */
export function releasePrograms(cgroup: string): void {
  const balanced = balancedServices(cgroup);
  const isInUse = balanced.size > 0 && !NetworkNamespace.cookiesInUse().isDisjointFrom(balanced);
  if (!isInUse) detachPrograms(cgroup);
}

/** @returns what the programs on the cgroup balance, by the cookie of the namespace. */
export function balancedServices(cgroup: string): ReadonlyMap<bigint, Services> {
  using opened = new DisposableStack();
  try {
    const maps = earlierMaps(cgroup, opened);
    const services = maps.find(({ spec }) => spec.name === kernelName('services'));
    const tasks = maps.find(({ spec }) => spec.name === kernelName('tasks'));
    return services && tasks ? servicesInMaps({ services, tasks }) : new Map();
  } catch (error) {
    // The kernel does not support such programs.
    if (hasCode(error, 'EINVAL', 'ENOSYS')) return new Map();
    throw error;
  }
}

/** @returns the maps of an earlier daemon's programs. */
function earlierMaps(cgroup: string, opened: DisposableStack): BpfMap[] {
  if (!existsSync(cgroup)) return [];
  return kinds.flatMap(([name, kind]) => {
    using programs = new DisposableStack();
    const found = cgroupPrograms(cgroup, kind).map((program) => programs.use(program));
    return (found.find((program) => program.name === name)?.maps() ?? []).map((map) => opened.use(map));
  });
}

const isAlike = (left: BpfMap['spec'], right: BpfMap['spec']): boolean =>
  (['name', 'type', 'keySize', 'valueSize', 'maximumEntries', 'flags'] as const).every(
    (field) => left[field] === right[field],
  );
