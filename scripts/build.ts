/**
 * Builds the daemon and the CLI into `packages/skein/dist` (one bundle with lazily loaded parts, and the client's commands
 * once more as one file; koffi stays outside, as it brings a native library), the page of `skein dashboard` beside them, and
 * the two packages that stand alone into their `dist` as ESM with types. BPF programs are compiled beside their source, where
 * a run of the source tree finds them, and copied.
 */
import { execFileSync } from 'node:child_process';
import { copyFileSync, cpSync, existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import type { BuildOptions, Plugin } from 'esbuild';
import { bundledLicences, licencesFile } from '../packaging/licences.ts';
import { buildVersion, versionFile } from '../packaging/version.ts';
import { compile, programs } from './bpf/compile.ts';

const root = resolve(import.meta.dirname, '..');

/** Characters of a line of the bundle: a stack without source maps still leads to a place that can be read. */
const LINE_LENGTH = 120;

/** Leaves out the project's modules that an index exports and nobody uses, although they run code when they are loaded. */
const onlyUsedModules: Plugin = {
  name: 'only-used-modules',
  setup: (build) =>
    build.onResolve({ filter: /^\..*\.ts$/ }, ({ resolveDir, path }) => ({
      path: resolve(resolveDir, path),
      sideEffects: false,
    })),
};

/** The shapes of answers need zod, which only some commands of the client load. */
const shapesApart: Plugin = {
  name: 'shapes-apart',
  setup: (build) =>
    build.onResolve({ filter: /\/own-answers\.ts$/ }, () => ({ path: './own-answers.js', external: true })),
};

/** Ends the build if npm packages are missing, for example after a pull. */
function requirePackages(): void {
  const wanted = globSync(['package.json', 'packages/*/package.json'], { cwd: root }).flatMap((file) => {
    const { dependencies = {}, devDependencies = {} } = JSON.parse(readFileSync(join(root, file), 'utf8')) as Record<
      string,
      Record<string, string>
    >;
    return Object.keys({ ...dependencies, ...devDependencies });
  });
  const missing = new Set(wanted.filter((name) => !existsSync(join(root, 'node_modules', name))));
  if (missing.size === 0) return;
  console.error(`npm packages are missing: ${[...missing].join(', ')}. Run: sh scripts/setup.sh`);
  process.exit(1);
}

/** @returns the files that went into the bundle. */
async function bundleSkein(): Promise<string[]> {
  const outdir = join(root, 'packages/skein/dist');
  const main = 'packages/skein/src/main.ts';
  const version = buildVersion(root);
  rmSync(outdir, { recursive: true, force: true });
  const common = {
    absWorkingDir: root,
    entryPoints: [main],
    bundle: true,
    platform: 'node',
    target: 'node26',
    conditions: ['source'],
    sourcemap: true,
    // The engine keeps the text in memory, at two bytes a character if one comment has a character beyond ASCII.
    minifyWhitespace: true,
    lineLimit: LINE_LENGTH,
    legalComments: 'linked',
    logLevel: 'warning',
    define: {
      'process.env.SKEIN_BUILD_VERSION': JSON.stringify(version.version),
      'process.env.SKEIN_BUILD_COMMIT': JSON.stringify(version.gitCommit),
      'process.env.SKEIN_BUILD_TIME': JSON.stringify(version.buildTime),
    },
  } satisfies BuildOptions;
  const modules = {
    ...common,
    format: 'esm',
    external: ['koffi'],
    // Some dependencies are CommonJS and call require for Node's own modules.
    banner: {
      js: "import { createRequire as skeinRequire } from 'node:module'; const require = skeinRequire(import.meta.url);",
    },
  } satisfies BuildOptions;
  const { metafile } = await build({
    ...modules,
    metafile: true,
    outdir,
    entryNames: '[name]-[hash]',
    splitting: true,
  });
  await build({
    ...modules,
    entryPoints: ['packages/skein/src/runtime/container/user-paths/helper.ts'],
    outfile: join(outdir, 'path-helper.js'),
  });
  await build({
    ...modules,
    entryPoints: ['packages/skein/src/net/discovery/name-server/main.ts'],
    outfile: join(outdir, 'name-server.js'),
    plugins: [onlyUsedModules],
  });
  await build({
    ...modules,
    entryPoints: ['packages/skein/src/tasks/volumes/patch/main.ts'],
    outfile: join(outdir, 'volume-patch.js'),
    plugins: [onlyUsedModules],
  });
  await build({
    ...modules,
    entryPoints: ['packages/skein/src/base/engine-api/own-answers.ts'],
    outfile: join(outdir, 'own-answers.js'),
  });
  await build({
    ...common,
    outfile: join(outdir, 'client.cjs'),
    format: 'cjs',
    plugins: [shapesApart],
    // packaging/entry.ts gives these commands to the whole bundle.
    external: [
      './daemon/*',
      './from-docker/*',
      './cli/commands/lab.ts',
      './commands/stack/index.ts',
      './commands/compose.ts',
      '../../compose/deploy/build.ts',
    ],
    define: { ...common.define, 'import.meta.dirname': '__dirname' },
  });
  const [whole] = Object.entries(metafile.outputs).find(([, output]) => output.entryPoint === main) ?? [];
  if (whole === undefined) throw new Error(`esbuild has made no file for ${main}`);
  await build({
    ...common,
    entryPoints: ['packaging/entry.ts'],
    outfile: join(outdir, 'main.js'),
    format: 'esm',
    external: ['./main-*'],
    legalComments: 'none',
    define: { wholeBundle: JSON.stringify(`./${basename(whole)}`) },
  });
  writeFileSync(join(root, versionFile), `${JSON.stringify(version)}\n`);
  for (const program of programs) copyFileSync(`${program}.o`, join(outdir, `${basename(program)}.o`));
  return Object.keys(metafile.inputs);
}

/** The page of `skein dashboard`, beside the bundle that serves it. */
async function bundleDashboard(): Promise<string[]> {
  const source = join(root, 'packages/dashboard/src');
  const outdir = join(root, 'packages/skein/dist/dashboard');
  const { metafile } = await build({
    metafile: true,
    absWorkingDir: root,
    entryPoints: {
      main: join(source, 'main.tsx'),
      style: join(source, 'style/index.css'),
      worker: join(source, 'layout/worker.ts'),
    },
    outdir,
    bundle: true,
    format: 'esm',
    target: ['chrome123', 'firefox120', 'safari17.5'],
    jsx: 'automatic',
    jsxImportSource: 'preact',
    loader: { '.woff2': 'file' },
    assetNames: '[name]',
    minify: true,
    legalComments: 'linked',
    logLevel: 'warning',
  });
  for (const file of ['index.html', 'icon.svg']) copyFileSync(join(source, file), join(outdir, file));
  return Object.keys(metafile.inputs);
}

function emitPackage(name: string): void {
  const directory = join(root, 'packages', name);
  rmSync(join(directory, 'dist'), { recursive: true, force: true });
  execFileSync(join(root, 'node_modules/typescript/bin/tsc'), ['-p', join(directory, 'tsconfig.build.json')], {
    stdio: 'inherit',
  });
  const generated = 'networkdb/gen';
  if (existsSync(join(directory, 'src', generated))) {
    cpSync(join(directory, 'src', generated), join(directory, 'dist', generated), { recursive: true });
  }
}

requirePackages();
// A static import would fail before the check.
const { build } = await import('esbuild');
for (const program of programs) writeFileSync(`${program}.o`, compile(`${program}.c`));
const inputs = [...(await bundleSkein()), ...(await bundleDashboard())];
writeFileSync(join(root, licencesFile), bundledLicences(root, inputs));
// npm packs only the licence in a package's own directory.
for (const name of ['skein', 'netlink', 'gossip'])
  copyFileSync(join(root, 'LICENSE'), join(root, 'packages', name, 'LICENSE'));
if (!process.argv.includes('--bundle-only')) {
  // The encoders import the other packages, which only this condition finds before they are built.
  execFileSync(process.execPath, ['--conditions=source', join(root, 'scripts/bpf/check.ts')], { stdio: 'inherit' });
  emitPackage('netlink');
  emitPackage('gossip');
}
