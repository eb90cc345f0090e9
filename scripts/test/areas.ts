/**
 * Which long tests a change of the product concerns. An area is a part of the product, with the long tests that are about it.
 * Nearly every lab starts tasks and uses networks: an area lists only the tests that would notice more than the gate does.
 */

export interface Area {
  /** Beginnings of paths. A file belongs to the area with the longest one that matches. */
  readonly sources: readonly string[];
  /** Parts of the paths of long tests in `e2e/`. A test in `packages/` belongs to the area of its own path. */
  readonly tests: readonly string[];
}

const words = (text: string): string[] => text.trim().split(/\s+/);
const skein = (text: string): string[] => words(text).map((path) => `packages/skein/src/${path}`);

/** A change here concerns every long test. So does a change to a file that nothing in this module names. */
export const everything: Area = {
  sources: [
    ...skein('base/ daemon/ lab/ main.ts'),
    ...words(`package-lock.json packages/skein/package.json packages/skein/bin/ packages/skein/proto/ packaging/entry.ts
      scripts/build.ts scripts/bpf/compile.ts scripts/setup.sh scripts/apt-lock.sh scripts/debian-archive.sh
      scripts/test/seed-properties.ts`),
  ],
  tests: [],
};

/** These are no part of the product. A change concerns only the tests that import or name the file. */
export const outside: Area = {
  sources: words(`docs/ e2e/ bench/ scripts/ .ci/ .gitignore .dependency-cruiser.cjs biome.json tsconfig.json
    README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md`),
  tests: [],
};

/** Its tests check the simulation itself, so they have no other inputs. `npm run simulate` checks the product. */
export const harness: Area = { sources: ['e2e/simulation/'], tests: ['e2e/simulation/'] };

export const areas: Readonly<Record<string, Area>> = {
  everything,
  outside,
  harness,
  volumes: {
    sources:
      skein(`swarm/manager/data/ swarm/manager/control/deployment/ swarm/manager/control/volume swarm/manager/goals/moves/
      swarm/manager/goals/drain/ tasks/volumes/ cli/commands/data/ cli/commands/volume.ts
      api/routes/volumes.ts api/routes/cluster-volumes.ts api/routes/cluster-disks.ts`),
    tests: words(`faults/database faults/application faults/backups-guide faults/nemesis. faults/state failures/disk
      core/compose-project core/plugins dockerd/clients dockerd/interop-migration upgrade/from- upgrade/bigger-disk vm/nfs vm/power-copy`),
  },
  mounts: {
    sources: skein(`runtime/container/mounts/ runtime/container/plugins/ runtime/container/user-paths/
      api/routes/plugins.ts cli/commands/plugin.ts`),
    tests:
      words(`core/plugins core/containers dockerd/plugin dockerd/clients dockerd/hosts-conventions dockerd/migration-objects
      faults/database faults/state faults/leftovers failures/hosts failures/tasks upgrade/from- upgrade/bigger-disk vm/power-`),
  },
  containers: {
    sources: skein('runtime/ cli/commands/container/'),
    tests: words(`core/containers core/lifecycle core/hosts core/plugins dockerd/clients dockerd/compose-runs
      dockerd/hosts-conventions dockerd/migration-objects faults/dead-daemon faults/keeper faults/flood faults/leftovers
      faults/many-containers faults/state failures/disk failures/hosts failures/tasks upgrade/from- upgrade/package.
      vm/daemons vm/debian vm/failures vm/kernel vm/oldest-kernel vm/power- vm/systems`),
  },
  images: {
    sources:
      skein(`runtime/build/ runtime/buildkit/ runtime/images/ runtime/registry/ tasks/image-sharing/ tasks/disk-cleaner.ts
      api/routes/build api/routes/images.ts cli/commands/build.ts cli/commands/image.ts cli/commands/login.ts`),
    tests:
      words(`core/classic-builder core/compose-project core/laptop core/shared-pulls dockerd/clients dockerd/image-requests
      dockerd/migration-objects failures/disk failures/tasks upgrade/from- vm/kernel vm/power-install vm/tutorial`),
  },
  tasks: {
    sources: skein(`tasks/ swarm/agent/ swarm/spec/ swarm/template/ swarm/manager/ cli/commands/service/`),
    tests: words(`core/lifecycle core/swarm core/compose-project core/plugins dockerd/clients dockerd/compose-runs
      core/shared-pulls core/image-first vm/cluster-reboot vm/failures
      dockerd/interop- faults/application faults/backups-guide faults/database faults/dead-daemon faults/leftovers
      faults/managers faults/many-containers faults/nemesis. faults/real-stack faults/state failures/healthy failures/tasks
      faults/waiting faults/https faults/releases upgrade/defaults upgrade/from-`),
  },
  https: {
    sources: skein(
      `swarm/manager/goals/https/ swarm/manager/control/https tasks/https/ api/routes/https.ts cli/commands/https.ts`,
    ),
    tests: words('faults/https faults/releases upgrade/proxy upgrade/from-stored-data vm/shared-networks vm/tutorial'),
  },
  schedules: {
    sources: skein('swarm/manager/goals/cron/ swarm/spec/schedule'),
    tests: words('core/schedules-as-cron core/lifecycle faults/backups-guide'),
  },
  managers: {
    sources:
      skein(`swarm/ swarm/manager/members/ca/ swarm/manager/members/group/ swarm/manager/port/ swarm/manager/manager.ts
      swarm/manager/leader.ts swarm/manager/members/file-encryption.ts swarm/manager/members/unlock-key.ts swarm/manager/members/data-key-rotation.ts
      api/leader.ts api/routes/swarm.ts api/routes/nodes.ts cli/commands/swarm/ cli/commands/node`),
    tests:
      words(`core/swarm core/laptop dockerd/interop- dockerd/migrate-files faults/backups-guide faults/busy faults/database
      faults/distance faults/five-managers faults/managers faults/nemesis faults/real-stack faults/restart-together faults/state
      failures/managers upgrade/defaults upgrade/from- vm/cluster. vm/power-install`),
  },
  gossip: {
    sources: ['packages/gossip/', ...skein('net/cluster/')],
    tests:
      words(`core/balancing core/hosts dockerd/interop- dockerd/data-path faults/by-name faults/data-path faults/dead-daemon
      faults/distance faults/five-managers faults/keeper faults/nemesis. faults/restart-together failures/healthy upgrade/from- upgrade/package.
      vm/nat vm/shared-networks`),
  },
  networks: {
    sources: [
      'packages/netlink/',
      ...skein(`net/ swarm/manager/members/data-path/ swarm/manager/members/keymanager.ts swarm/manager/members/wireguard.ts
        api/routes/network cli/commands/network.ts`),
    ],
    tests:
      words(`core/balancing core/containers core/hosts core/isolation core/lab core/reach core/uncached dockerd/beside-dockerd
      dockerd/clients dockerd/data-path dockerd/hosts-conventions dockerd/interop- dockerd/trace faults/by-name faults/data-path
      faults/dead-daemon faults/keeper faults/leftovers faults/many-containers faults/real-stack faults/state faults/symptoms
      failures/clients failures/connections failures/links
      upgrade/from- upgrade/neighbours upgrade/package. vm/cluster-wireguard vm/daemons vm/data-path
      vm/encryption vm/ipvs vm/kernel vm/nat vm/oldest-kernel vm/shared-networks vm/systems`),
  },
  balancer: {
    sources: skein('net/balancer/ net/flow-cache/ net/user-rules/'),
    tests: words(`core/balancing core/hosts core/uncached dockerd/beside-dockerd dockerd/clients dockerd/interop-dockerd
      dockerd/interop-skein dockerd/trace faults/application faults/by-name faults/dead-daemon faults/leftovers faults/real-stack
      faults/waiting failures/clients failures/links
      failures/connections failures/healthy upgrade/defaults upgrade/from- upgrade/neighbours vm/ipvs vm/kernel
      vm/oldest-kernel`),
  },
  names: {
    sources: skein('net/discovery/'),
    tests:
      words(`core/balancing core/containers core/isolation dockerd/compose-runs dockerd/interop-dockerd dockerd/interop-skein
      faults/application faults/by-name faults/dead-daemon faults/flood faults/keeper faults/leftovers faults/many-containers
      failures/connections upgrade/from-`),
  },
  alarms: {
    sources: skein(`observe/alarms/ observe/background.ts swarm/manager/timeline/ api/routes/timeline.ts api/who.ts
      cli/commands/timeline.ts cli/commands/swarm/webhook.ts`),
    tests: words('faults/alarms faults/distance'),
  },
  doctor: {
    sources: skein('observe/ lab/faults/ api/routes/diagnosis.ts cli/commands/doctor.ts'),
    tests:
      words(`core/hosts core/plugins faults/alarms faults/distance faults/failures/ faults/reports/ faults/symptoms dockerd/interop-dockerd
      upgrade/from- upgrade/neighbours vm/failures vm/nat`),
  },
  traffic: {
    sources: skein(`observe/trace/ observe/traffic/ tasks/exec/ tasks/reach/ api/routes/policy.ts api/routes/reach.ts
      api/routes/traffic.ts cli/commands/forward/ cli/commands/capture.ts cli/commands/flows.ts cli/commands/policy.ts
      cli/commands/trace.ts`),
    tests: words(`core/hosts core/reach dockerd/trace dockerd/interop-dockerd faults/backups-guide faults/real-stack
      faults/distance failures/connections upgrade/neighbours vm/daemons vm/encryption vm/tutorial`),
  },
  api: {
    sources: skein('api/'),
    tests:
      words(`core/ci-runner core/containers core/laptop core/lifecycle core/reach core/swarm core/tools dockerd/clients
      dockerd/compose-runs dockerd/hosts-conventions dockerd/image-requests dockerd/interop-skein dockerd/migrate-files
      dockerd/plugins faults/flood faults/managers. faults/traefik-guide upgrade/defaults upgrade/from- vm/tutorial`),
  },
  command: {
    sources: skein('cli/'),
    tests: words(`core/compose-project core/lab core/laptop core/lifecycle core/reach core/swarm dockerd/daemon-json
      faults/backups-guide faults/managers-guide failures/disk upgrade/packages upgrade/defaults vm/cluster. vm/tutorial`),
  },
  compose: {
    sources:
      skein(`compose/ cli/commands/stack/ cli/commands/compose.ts cli/commands/project-flags.ts api/routes/stacks.ts
      api/stack-check.ts`),
    tests:
      words(`core/compose- core/laptop dockerd/compose-runs faults/application faults/backups-guide faults/real-stack
      upgrade/from- vm/tutorial`),
  },
  dashboard: {
    sources: ['packages/dashboard/', ...skein('cli/commands/dashboard/ cli/commands/top/')],
    tests: words('core/dashboard/'),
  },
  migration: {
    sources: skein('from-docker/'),
    tests: words(
      'dockerd/migrat dockerd/interop-migration dockerd/data-path dockerd/plugins vm/migration vm/data-path',
    ),
  },
  installation: {
    sources: [...words('packaging/ package.json LICENSE scripts/prepare.sh'), ...skein('cli/commands/cluster/')],
    tests:
      words(`core/laptop dockerd/beside-dockerd quick/signed-packages upgrade/bigger-disk upgrade/neighbours upgrade/package
      upgrade/refused-configuration vm/cluster vm/debian vm/migration vm/power- vm/systems vm/tutorial`),
  },
  // Only scripts name these files.
  machines: {
    sources: words('e2e/vm/cloud-image.sh e2e/vm/ram-disk.sh e2e/vm/rented.sh e2e/vm/stock-kernel.sh'),
    tests: ['e2e/vm/'],
  },
  workflow: { sources: ['.github/'], tests: ['upgrade/packages'] },
};

const longestFirst = Object.values(areas)
  .flatMap((area) => area.sources.map((source) => ({ source, area })))
  .sort((a, b) => b.source.length - a.source.length);

export const areaOf = (path: string): Area =>
  longestFirst.find(({ source }) => path.startsWith(source))?.area ?? everything;

export const areasOfTest = (test: string): Area[] =>
  test.startsWith('e2e/')
    ? Object.values(areas).filter(({ tests }) => tests.some((part) => test.includes(part)))
    : [areaOf(test)];
