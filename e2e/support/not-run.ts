/** The commands of the README and the guides that no test takes from their page, and why. */
export const notRun: ReadonlyArray<readonly [place: string, commands: RegExp, reason: string]> = [
  ['README.md#skein', /^npm (run demo|test)$/, 'They build the checkout. npm run test:fresh runs both'],
  ['README.md#install-a-cluster', /^npm run package/, 'It changes this machine. npm run test:fresh runs it'],
  ['docs/start/installation.md#by-hand', /^apt /, 'A lab has no systemd. The upgrade tests install the package'],
  ['docs/start/tutorial.md', /^skein trace /, 'It needs a fault. The demo injects it, and runs this trace'],
  ['docs/reference/client.md', /^npm /, 'They change this machine. The long run installs into a temporary prefix'],
  ['docs/guides/backups.md', /^apt install restic$/, 'It changes this machine. scripts/setup.sh installs restic'],
  ['docs/guides/building.md#a-builder-of-your-own', /./, "BuildKit's image needs the internet"],
  ['docs/guides/client.md', /^skein login /, 'It asks for the password on a terminal, and needs a registry'],
  ['docs/guides/dashboard.md', /^skein dashboard$/, "It runs until Ctrl-C. The dashboard's tests open its page"],
  ['docs/guides/encryption.md', /./, "This machine's kernel may lack WireGuard and ESP. A test machine has both"],
  ['docs/guides/lab.md', /^sh scripts\/setup/, 'It builds the checkout that is being tested'],
  ['docs/guides/plugins.md', /./, "It stands for any provider's plugin. The tests install rclone in this way"],
  [
    'docs/operations/managers.md',
    /^apt install etcd|^systemctl disable/,
    'They change this machine. scripts/setup.sh installs etcd',
  ],
  ['docs/operations/migration.md#finish', /./, 'It ends the way back, which the guide shows first. Other tests run it'],
  [
    'docs/operations/troubleshooting.md',
    /^skein (doctor$|trace )/,
    'Examples of findings. The tests of the doctor and of the trace inject such faults',
  ],
  ['docs/internals/simulation.md', /./, "A search takes minutes. The simulation's test plays a seed"],
  ['docs/internals/benchmarks.md', /./, 'Benchmarks need an idle machine'],
];
