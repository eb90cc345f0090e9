/** The commands of the README and the guides that no test takes from their page, and why. */
export const notRun: ReadonlyArray<readonly [place: string, commands: RegExp, reason: string]> = [
  ['README.md#skein', /^npm (test|run package)$/, 'They build or test the checkout that is being tested'],
  ['README.md#skein', /^npm run demo$/, 'It builds the checkout. e2e/quick/walkthrough.test.ts plays its story'],
  ['docs/guides/lab.md', /^sh scripts\/setup/, 'It builds the checkout that is being tested'],
  ['README.md#install-a-cluster', /^apt /, 'A lab has no systemd. e2e/upgrade/package.test.ts installs the package'],
  ['docs/start/tutorial.md#the-story', /^skein trace /, 'It needs a fault. e2e/core/bad-input.test.ts traces each one'],
  ['docs/start/tutorial.md#when-something-does-not-connect', /^skein doctor$/, 'An example of a finding'],
  ['docs/internals/benchmarks.md', /./, 'Benchmarks need an idle machine'],
  [
    'docs/guides/building.md#docker-buildx',
    /./,
    "BuildKit's image needs the internet. e2e/core/build.test.ts uses a stand-in",
  ],
  ['docs/guides/client.md', /^skein login /, 'It asks for the password on a terminal, and needs a registry'],
  [
    'docs/guides/dashboard.md',
    /^skein dashboard$/,
    'It runs until Ctrl-C. e2e/core/dashboard/lab.test.ts opens its page',
  ],
  [
    'docs/guides/encryption.md',
    /./,
    "This machine's kernel may lack WireGuard and ESP. e2e/vm/daemons.test.ts boots one with both",
  ],
  [
    'docs/start/installation.md',
    /^npm /,
    'They change this machine. npm run test:packages installs into a temporary prefix',
  ],
  [
    'docs/operations/managers.md',
    /^apt install etcd|^systemctl disable/,
    'They change this machine. scripts/setup.sh installs etcd',
  ],
  [
    'docs/operations/migration.md#finish',
    /./,
    'It ends the way back, which the guide shows first. e2e/dockerd/migrate-kills.test.ts runs it',
  ],
  [
    'docs/operations/troubleshooting.md',
    /^skein (doctor$|trace )/,
    'Examples of findings. e2e/core/bad-input.test.ts injects such faults',
  ],
];
