/**
 * `npm run bench:builds`: the time of `docker build` on Skein and on dockerd. Skein starts its own BuildKit, so this needs a buildkitd on
 * the PATH, or BuildKit's image in the archive `SKEIN_BUILDKIT_ARCHIVE`.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster } from '../e2e/support/cluster.ts';
import { buildxDirectory } from '../e2e/support/compose.ts';
import { dockerdSocket, startDockerd } from '../e2e/support/dockerd.ts';
import { writeUbuntuRootfs } from '../e2e/support/ubuntu.ts';

const rounds = 7;
const engines = { skein: ['node1', 'unix:///run/skein.sock'], dockerd: ['node2', dockerdSocket] } as const;
type Engine = keyof typeof engines;
const names = Object.keys(engines) as Engine[];
const dockerfile = `ARG BASE
FROM \${BASE}
WORKDIR /app
COPY source source
RUN cat source/* | gzip >bundle.gz
RUN --mount=type=cache,target=/cache sha256sum bundle.gz | tee /cache/sum >sum
CMD ["cat", "sum"]
`;

using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-bench-'));
const file = (name: string): string => join(directory.path, name);
function fill(folder: string, files: number, bytes: number): void {
  mkdirSync(file(folder), { recursive: true });
  for (let number = 0; number < files; number++) writeFileSync(file(`${folder}/${number}`), randomBytes(bytes));
}
fill('project/source', 200, 25_000);
writeFileSync(file('project/Dockerfile'), dockerfile);
writeFileSync(file('config.json'), JSON.stringify({ cliPluginsExtraDirs: [buildxDirectory()] }));
fill('ballast', 5000, 100_000);
for (const base of ['small', 'large']) await writeUbuntuRootfs(file(`${base}.tar`));
execFileSync('tar', ['-C', directory.path, '-rf', file('large.tar'), 'ballast']);

await using cluster = await Cluster.start('bench-builds', 2, { daemons: false });
await cluster.lab.startDaemon('node1');
await startDockerd(cluster, 'node2', { version: '28', imageStore: 'classic' });
function docker(engine: Engine, words: string): Promise<string> {
  const [host, socket] = engines[engine];
  const client = ['env', `DOCKER_CONFIG=${directory.path}`, `DOCKER_HOST=${socket}`, 'docker'];
  return cluster.mustAsync(host, [...client, ...words.split(' ')], { timeoutMs: 600_000 });
}
if (process.env.SKEIN_BUILDKIT_ARCHIVE) await docker('skein', `load -i ${process.env.SKEIN_BUILDKIT_ARCHIVE}`);

const times = new Map<string, Record<Engine, number[]>>();
async function build(engine: Engine, base: string, kind: string, flags = ''): Promise<void> {
  execFileSync('sync');
  const start = performance.now();
  await docker(engine, `build ${flags}-t app --build-arg BASE=${base} ${file('project')}`);
  const row = times.get(`${kind}, ${base} base`) ?? { skein: [], dockerd: [] };
  row[engine].push((performance.now() - start) / 1000);
  times.set(`${kind}, ${base} base`, row);
}

for (const base of ['small', 'large']) {
  for (const engine of names) await docker(engine, `import ${file(`${base}.tar`)} ${base}`);
  for (let round = 0; round < rounds; round++)
    for (const engine of round % 2 === 0 ? names : names.toReversed()) {
      await docker(engine, 'builder prune --all --force');
      await build(engine, base, 'after builder prune');
      await build(engine, base, 'cached');
      await build(engine, base, '--no-cache', '--no-cache ');
      await docker(engine, 'rmi app');
    }
}

const median = (values: number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
for (const [name, row] of times) {
  const [skein, dockerd] = [median(row.skein), median(row.dockerd)];
  console.log(`${name.padEnd(34)}${skein.toFixed(2)} s ÷ ${dockerd.toFixed(2)} s = ${(skein / dockerd).toFixed(2)}`);
}
console.log(`medians of ${rounds} rounds; load average ${loadavg()[1]?.toFixed(1)}`);
