/**
 * Builds dist/skein_VERSION_amd64.deb and _arm64.deb: the bundle, Node, koffi's native part, a systemd unit, shell
 * completions and a man page. Node and koffi for the other architecture come from the npm registry. Usage:
 * `npm run package [amd64|arm64]`. SKEIN_PACKAGE_DIRECTORY names another directory.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { commandTable, completions } from './completions.ts';
import { licenceOf, licencesFile } from './licences.ts';
import { manualPage } from './manual.ts';
import { type BuildVersion, versionFile } from './version.ts';

const root = resolve(import.meta.dirname, '..');
const cache = join(root, 'node_modules/.cache/package');
const debian = join(import.meta.dirname, 'debian');
if (!existsSync(join(root, versionFile))) throw new Error(`${versionFile} is missing: run npm run build`);
const { version, debianVersion, buildTime } = JSON.parse(readFileSync(join(root, versionFile), 'utf8')) as BuildVersion;
/** Debian's architecture → Node's. */
const architectures: Readonly<Record<string, string>> = { amd64: 'x64', arm64: 'arm64' };
const home = 'usr/lib/skein';

/** @returns the directory of an installed npm package, or of one for another architecture, which is downloaded once. */
function packageDirectory(name: string, twin: string): string {
  const installed = join(root, 'node_modules', name);
  if (existsSync(installed)) return installed;
  const { version: wanted } = JSON.parse(readFileSync(join(root, 'node_modules', twin, 'package.json'), 'utf8')) as {
    version: string;
  };
  const directory = join(cache, `${name}-${wanted}`);
  if (existsSync(join(directory, 'package.json'))) return directory;
  mkdirSync(directory, { recursive: true });
  console.log(`downloading ${name} ${wanted}`);
  const packed = execFileSync('npm', ['pack', '--silent', `${name}@${wanted}`], { cwd: directory, encoding: 'utf8' });
  execFileSync('tar', ['-xf', packed.trim(), '--strip-components=1'], { cwd: directory });
  rmSync(join(directory, packed.trim()));
  return directory;
}

function debianChangelog(): string {
  const [, maintainer] = /^Maintainer: (.*)$/m.exec(readFileSync(join(debian, 'control'), 'utf8')) ?? [];
  const date = new Date(buildTime).toUTCString().replace('GMT', '+0000');
  return `skein (${debianVersion}) unstable; urgency=medium\n\n  * See CHANGELOG.md.gz.\n\n -- ${maintainer}  ${date}\n`;
}

async function buildPackage(architecture: string): Promise<string> {
  const node = architectures[architecture];
  if (node === undefined) throw new Error(`unknown architecture ${architecture}: use amd64 or arm64`);
  const tree = join(cache, architecture);
  rmSync(tree, { recursive: true, force: true });
  const put = (path: string, contents: string | Uint8Array, mode = 0o644): void => {
    mkdirSync(dirname(join(tree, path)), { recursive: true });
    writeFileSync(join(tree, path), contents, { mode });
  };
  const copy = (from: string, to: string, isWanted: (path: string) => boolean = () => true): void =>
    cpSync(from, join(tree, to), { recursive: true, dereference: true, filter: isWanted });

  copy(
    join(root, 'packages/skein/dist'),
    `${home}/dist`,
    (path) => !path.endsWith('.map') && !path.endsWith(licencesFile),
  );
  put(`${home}/package.json`, '{ "type": "module" }\n');
  put(`${home}/bin/skein`, readFileSync(join(root, 'packages/skein/bin/skein')), 0o755);
  put(`${home}/bin/skeind`, readFileSync(join(debian, 'skeind')), 0o755);
  const nodeName = (name: string): string => `node-linux-${name}`;
  const nodePackage = packageDirectory(nodeName(node), nodeName('x64'));
  copy(join(nodePackage, 'bin/node'), `${home}/node_modules/${nodeName(node)}/bin/node`);
  copy(
    join(root, 'node_modules/koffi'),
    `${home}/node_modules/koffi`,
    (path) => !/koffi\/(vendor|doc)$|(cnoke|trampolines)\.cjs$|\.(cc|hh|inc|S|asm|md)$/.test(path),
  );
  const native = (name: string): string => `@koromix/koffi-linux-${name}`;
  copy(
    packageDirectory(native(node), native('x64')),
    `${home}/node_modules/${native(node)}`,
    (path) => !/\/musl_\w+$/.test(path),
  );
  mkdirSync(join(tree, 'usr/bin'), { recursive: true });
  symlinkSync('../lib/skein/bin/skein', join(tree, 'usr/bin/skein'));

  const table = await commandTable();
  const { bash, zsh } = completions(table);
  put('usr/share/bash-completion/completions/skein', bash);
  put('usr/share/zsh/vendor-completions/_skein', zsh);
  put('usr/share/man/man8/skein.8.gz', gzipSync(await manualPage(version), { level: 9 }));
  put('usr/lib/systemd/system/skein.service', readFileSync(join(debian, 'skein.service')));
  for (const file of ['alerts.yml', 'grafana-dashboard.json'])
    put(`usr/share/skein/monitoring/${file}`, readFileSync(join(root, 'packaging/monitoring', file)));
  put('usr/share/doc/skein/copyright', readFileSync(join(debian, 'copyright')));
  const licences = [nodePackage, join(root, 'node_modules/koffi')].map(licenceOf);
  const documents = {
    'THIRD-PARTY-LICENSES': [...licences, readFileSync(join(root, licencesFile), 'utf8')].join('\n'),
    'CHANGELOG.md': readFileSync(join(root, 'CHANGELOG.md')),
    changelog: debianChangelog(),
  };
  for (const [name, text] of Object.entries(documents))
    put(`usr/share/doc/skein/${name}.gz`, gzipSync(text, { level: 9 }));
  put('usr/share/lintian/overrides/skein', readFileSync(join(debian, 'lintian-overrides')));
  const needrestart = '/etc/needrestart/conf.d/skein.conf';
  put(needrestart, readFileSync(join(debian, 'needrestart.conf')));
  put('DEBIAN/conffiles', `${needrestart}\n`);
  mkdirSync(join(tree, 'etc/skein'), { recursive: true });
  const kilobytes = execFileSync('du', ['-sk', tree], { encoding: 'utf8' }).split('\t')[0] ?? '';
  const fields = { VERSION: debianVersion, ARCHITECTURE: architecture, SIZE: kilobytes };
  const control = readFileSync(join(debian, 'control'), 'utf8').replace(
    /@(\w+)@/g,
    (_, name: keyof typeof fields) => fields[name],
  );
  put('DEBIAN/control', control);
  for (const script of ['postinst', 'prerm', 'postrm'])
    put(`DEBIAN/${script}`, readFileSync(join(debian, script)), 0o755);

  // The file is named after the release alone, so each build replaces the one before.
  const output = join(
    process.env.SKEIN_PACKAGE_DIRECTORY || join(root, 'dist'),
    `skein_${version.split('+')[0]}_${architecture}.deb`,
  );
  mkdirSync(dirname(output), { recursive: true });
  const compression = { DPKG_DEB_COMPRESSOR_TYPE: 'zstd', DPKG_DEB_COMPRESSOR_LEVEL: '9' };
  const env = { ...compression, ...process.env };
  execFileSync('dpkg-deb', ['--root-owner-group', '--build', tree, output], { stdio: 'pipe', env });
  rmSync(tree, { recursive: true });
  return output;
}

const wanted = process.argv.slice(2);
for (const architecture of wanted.length > 0 ? wanted : Object.keys(architectures)) {
  console.log(await buildPackage(architecture));
}
