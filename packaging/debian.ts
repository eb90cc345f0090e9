/** Builds a Debian package: the program, a systemd unit, shell completions and a man page. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { commandTable, completions } from './completions.ts';
import { manualPage } from './manual.ts';
import { build, type Origin, putProgram, root, Tree } from './program.ts';

const debian = join(import.meta.dirname, 'debian');
const home = 'usr/lib/skein';

function debianChangelog(): string {
  const [, maintainer] = /^Maintainer: (.*)$/m.exec(readFileSync(join(debian, 'control'), 'utf8')) ?? [];
  const date = new Date(build.buildTime).toUTCString().replace('GMT', '+0000');
  return `skein (${build.debianVersion}) unstable; urgency=medium\n\n  * See CHANGELOG.md.gz.\n\n -- ${maintainer}  ${date}\n`;
}

export async function buildDebianPackage(architecture: 'amd64' | 'arm64', origin: Origin, file: string): Promise<void> {
  using tree = new Tree();
  const licences = putProgram(tree, home, architecture === 'amd64' ? 'linux-x64' : 'linux-arm64', origin);
  tree.put(`${home}/bin/skeind`, readFileSync(join(debian, 'skeind')), 0o755);
  mkdirSync(join(tree.path, 'usr/bin'), { recursive: true });
  symlinkSync('../lib/skein/bin/skein', join(tree.path, 'usr/bin/skein'));

  const table = await commandTable();
  const { bash, zsh } = completions(table);
  tree.put('usr/share/bash-completion/completions/skein', bash);
  tree.put('usr/share/zsh/vendor-completions/_skein', zsh);
  tree.put('usr/share/man/man8/skein.8.gz', gzipSync(await manualPage(build.version), { level: 9 }));
  tree.put('usr/lib/systemd/system/skein.service', readFileSync(join(debian, 'skein.service')));
  for (const file of ['alerts.yml', 'grafana-dashboard.json'])
    tree.put(`usr/share/skein/monitoring/${file}`, readFileSync(join(root, 'packaging/monitoring', file)));
  tree.put('usr/share/doc/skein/copyright', readFileSync(join(debian, 'copyright')));
  const documents = {
    'THIRD-PARTY-LICENSES': licences,
    'CHANGELOG.md': readFileSync(join(root, 'CHANGELOG.md')),
    changelog: debianChangelog(),
  };
  for (const [name, text] of Object.entries(documents))
    tree.put(`usr/share/doc/skein/${name}.gz`, gzipSync(text, { level: 9 }));
  tree.put('usr/share/lintian/overrides/skein', readFileSync(join(debian, 'lintian-overrides')));
  const needrestart = '/etc/needrestart/conf.d/skein.conf';
  tree.put(needrestart, readFileSync(join(debian, 'needrestart.conf')));
  tree.put('DEBIAN/conffiles', `${needrestart}\n`);
  mkdirSync(join(tree.path, 'etc/skein'), { recursive: true });
  const kilobytes = execFileSync('du', ['-sk', tree.path], { encoding: 'utf8' }).split('\t')[0] ?? '';
  const fields = { VERSION: build.debianVersion, ARCHITECTURE: architecture, SIZE: kilobytes };
  const control = readFileSync(join(debian, 'control'), 'utf8').replace(
    /@(\w+)@/g,
    (_, name: keyof typeof fields) => fields[name],
  );
  tree.put('DEBIAN/control', control);
  for (const script of ['postinst', 'prerm', 'postrm'])
    tree.put(`DEBIAN/${script}`, readFileSync(join(debian, script)), 0o755);

  const compression = { DPKG_DEB_COMPRESSOR_TYPE: 'zstd', DPKG_DEB_COMPRESSOR_LEVEL: '9' };
  const env = { ...compression, ...process.env };
  execFileSync('dpkg-deb', ['--root-owner-group', '--build', tree.path, file], { stdio: 'pipe', env });
}
