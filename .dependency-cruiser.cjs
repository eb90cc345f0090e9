/** The direction of dependencies between folders (docs/internals/architecture.md). */
const skein = 'packages/skein/src';
const tests = '\\.test\\.ts$|/testing/';

/**
 * For the source and some of its folders: the rows of their subfolders, from top to bottom. A folder may import only
 * those in the rows below its own.
 */
const rowsIn = {
  '': [
    ['from-docker'],
    ['cli', 'daemon'],
    ['compose', 'lab'],
    ['api'],
    ['tasks', 'observe'],
    ['runtime', 'swarm'],
    ['net'],
    ['base'],
  ],
  'tasks/': [['reach'], ['exec', 'https', 'image-sharing', 'volumes'], ['executor']],
  'observe/': [['alarms'], ['doctor', 'trace'], ['facts'], ['clients', 'traffic'], ['host', 'causes'], ['model']],
  'runtime/': [['buildkit'], ['build', 'standalone'], ['container'], ['images', 'logs'], ['containerd', 'registry']],
  'swarm/': [
    ['node'],
    ['manager', 'agent'],
    ['replication', 'rpc'],
    ['identity', 'store'],
    ['keys', 'spec', 'template'],
  ],
  'swarm/manager/': [
    ['control'],
    ['sessions'],
    ['goals'],
    ['replacement'],
    ['placement'],
    ['data'],
    ['members'],
    ['addresses'],
    ['port'],
    ['timeline'],
    ['model'],
  ],
  'net/': [
    ['cluster'],
    ['sandbox'],
    ['balancer', 'egress'],
    ['overlay', 'discovery', 'flow-cache'],
    ['local', 'user-rules'],
    ['links', 'nftables', 'programs'],
  ],
};

const rowRules = Object.entries(rowsIn).flatMap(([parent, rows]) =>
  rows.flatMap((row, index) =>
    row.map((folder) => {
      const notBelow = rows.slice(0, index + 1).flat();
      return {
        name: `direction-${parent.replaceAll('/', '-')}${folder}`,
        severity: 'error',
        comment: `${parent}${folder} may import only the rows below its own`,
        // The manager's tests drive a folder through the requests of users, which are at the top.
        from: { path: `^${skein}/${parent}${folder}/`, ...(parent === 'swarm/manager/' && { pathNot: tests }) },
        to: { path: `^${skein}/${parent}(${notBelow.join('|')})/`, pathNot: `^${skein}/${parent}${folder}/` },
      };
    }),
  ),
);

module.exports = {
  forbidden: [
    {
      name: 'every-folder-has-a-row',
      severity: 'error',
      from: {},
      to: { path: `^${skein}/`, pathNot: `^${skein}/(${rowsIn[''].flat().join('|')})/` },
    },
    ...['swarm/manager/', 'observe/'].map((parent) => ({
      name: `folders-of-${parent.replaceAll('/', '-')}use-only-rows`,
      severity: 'error',
      comment: 'The files at its root put the folders together, and a new folder needs a row',
      from: { path: `^${skein}/${parent}[^/]+/`, pathNot: tests },
      to: { path: `^${skein}/${parent}`, pathNot: `^${skein}/${parent}(${rowsIn[parent].flat().join('|')})/` },
    })),
    { name: 'no-circular', severity: 'error', from: {}, to: { circular: true } },
    {
      name: 'netlink-stands-alone',
      severity: 'error',
      from: { path: '^packages/netlink/' },
      to: { path: '^packages/(gossip|skein)/' },
    },
    {
      name: 'gossip-stands-alone',
      severity: 'error',
      from: { path: '^packages/gossip/' },
      to: { path: '^packages/(netlink|skein)/' },
    },
    {
      name: 'dashboard-knows-only-the-api',
      severity: 'error',
      comment: 'The page may import the types of the API, in src/api/types.ts',
      from: { path: '^packages/dashboard/' },
      to: {
        path: '^packages/(netlink|gossip|skein)/',
        pathNot: `^${skein}/(base/engine-api/|(observe/(model/(findings|trace)|traffic/types|host/report)|base/policy/api)\\.ts$)`,
      },
    },
    {
      name: 'only-network-folders-use-netlink',
      severity: 'error',
      from: { path: `^${skein}/(cli|compose|api|swarm|runtime/container)/` },
      to: { path: '^packages/netlink/' },
    },
    {
      name: 'product-never-imports-tests',
      severity: 'error',
      from: { path: '^packages/', pathNot: '\\.test\\.ts$' },
      to: { path: '^(e2e|bench|scripts)/|\\.test\\.ts$' },
    },
    { name: 'not-to-unresolvable', severity: 'error', from: {}, to: { couldNotResolve: true } },
    ...rowRules,
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '(^|/)dist/' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: { exportsFields: ['exports'], conditionNames: ['source', 'import', 'node', 'default'] },
  },
};
