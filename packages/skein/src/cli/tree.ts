import type { Command, CommandGroup } from './command/command.ts';
import { projectFlags } from './commands/project-flags.ts';

/** The command groups. Each is loaded when one of its commands is called, so that `skein --version` starts fast. */
export const groups: readonly (CommandGroup & { readonly section: 'management' | 'swarm' })[] = [
  { section: 'management', name: 'container', summary: 'Manage containers', load: () => container() },
  { section: 'management', name: 'context', summary: 'Manage contexts', load: () => context() },
  { section: 'management', name: 'image', summary: 'Manage images', load: () => image() },
  { section: 'management', name: 'network', summary: 'Manage networks', load: () => network() },
  { section: 'management', name: 'plugin', summary: 'Manage volume plugins', load: () => plugin() },
  { section: 'management', name: 'system', summary: 'Manage Skein', load: () => system() },
  { section: 'management', name: 'volume', summary: 'Manage volumes', load: () => volume() },
  { section: 'swarm', name: 'cluster', summary: 'Install and upgrade a swarm over ssh', load: () => cluster() },
  {
    section: 'swarm',
    name: 'compose',
    summary: "Compose's words for stacks: up, down, ps and logs",
    leadingFlags: projectFlags,
    load: () => compose(),
  },
  { section: 'swarm', name: 'config', summary: 'Manage Swarm configs', load: () => objects('config') },
  { section: 'swarm', name: 'https', summary: 'Manage the names and certificates of HTTPS', load: () => https() },
  { section: 'swarm', name: 'node', summary: 'Manage Swarm nodes', load: () => node() },
  { section: 'swarm', name: 'policy', summary: 'Explain the policy between services', load: () => policy() },
  { section: 'swarm', name: 'secret', summary: 'Manage Swarm secrets', load: () => objects('secret') },
  { section: 'swarm', name: 'service', summary: 'Manage Swarm services', load: () => service() },
  { section: 'swarm', name: 'stack', summary: 'Manage Swarm stacks', load: () => stack() },
  { section: 'swarm', name: 'swarm', summary: 'Manage Swarm', load: () => swarm() },
];

const cluster = async () => (await import('./commands/cluster/index.ts')).clusterCommands;
const compose = async () => (await import('./commands/compose.ts')).composeCommands;
const container = async () => (await import('./commands/container/index.ts')).containerCommands;
const context = async () => (await import('./commands/context.ts')).contextCommands;
const https = async () => (await import('./commands/https.ts')).httpsCommands;
const image = async () => {
  const [{ build }, { imageCommands }] = await Promise.all([
    import('./commands/build.ts'),
    import('./commands/image.ts'),
  ]);
  return [build, ...imageCommands];
};
const network = async () => (await import('./commands/network.ts')).networkCommands;
const system = async () => {
  const [{ systemCommands }, { capture }, { dashboard }, { dialStdio }, { login, logout }, { flows }, { trace }] =
    await Promise.all([
      import('./commands/system.ts'),
      import('./commands/capture.ts'),
      import('./commands/dashboard/index.ts'),
      import('./commands/dial-stdio.ts'),
      import('./commands/login.ts'),
      import('./commands/flows.ts'),
      import('./commands/trace.ts'),
    ]);
  return [...systemCommands, capture, dashboard, dialStdio, flows, login, logout, trace];
};
const node = async () => (await import('./commands/node.ts')).nodeCommands;
const policy = async () => (await import('./commands/policy.ts')).policyCommands;
const service = async () => (await import('./commands/service/index.ts')).serviceCommands;
const stack = async () => (await import('./commands/stack/index.ts')).stackCommands;
const swarm = async () => (await import('./commands/swarm/index.ts')).swarmCommands;
const plugin = async () => (await import('./commands/plugin.ts')).pluginCommands;
const volume = async () => (await import('./commands/volume.ts')).volumeCommands;
const objects = async (kind: 'config' | 'secret') => (await import('./commands/objects.ts')).objectCommands(kind);

/** A top-level command, and the grouped command that it stands for. */
export interface Shortcut {
  readonly name: string;
  readonly group: string;
  /** Its name within the group. */
  readonly command: string;
  readonly summary: string;
  readonly common?: boolean;
  /** Docker does not have it. */
  readonly own?: boolean;
}

const shortcutTable = `
run       container run      Create and run a new container from an image
exec      container exec     Execute a command in a running container
ps        container ls       List containers
build     image build        Build an image from a Dockerfile
pull      image pull         Download an image from a registry
images    image ls           List images
version   system version     Show the Skein version information
info      system info        Display system-wide information
attach    container attach   Attach local standard input, output, and error streams to a running container
capture   system capture     Capture the packets of a service's tasks on any node, as pcapng
commit    container commit     Create a new image from a container's changes
cp        container cp       Copy files/folders between a container and the local filesystem
create    container create   Create a new container
dashboard system dashboard  Show the cluster in a browser: a map of its traffic, hosts, networks, findings and timeline
diff      container diff     Inspect changes to files or directories on a container's filesystem
doctor    system doctor      Check services, connections and nodes, and say what to do
events    system events      Get real time events from the server
export    container export     Export a container's filesystem as a tar archive
flows     system flows      Show which services talk to each other, worst first
history   image history      Show the history of an image
import    image import       Import the contents from a tarball to create a filesystem image
inspect   system inspect     Return low-level information on Skein objects
kill      container kill     Kill one or more running containers
load      image load         Load an image from a tar archive or STDIN
login     system login       Authenticate to a registry
logout    system logout      Log out from a registry
logs      container logs     Fetch the logs of a container
pause     container pause    Pause all processes within one or more containers
port      container port     List port mappings or a specific mapping for the container
push      image push         Upload an image to a registry
rename    container rename   Rename a container
restart   container restart  Restart one or more containers
rm        container rm       Remove one or more containers
rmi       image rm           Remove one or more images
save      image save         Save one or more images to a tar archive (streamed to STDOUT by default)
start     container start    Start one or more stopped containers
stats     container stats    Display a live stream of container(s) resource usage statistics
stop      container stop     Stop one or more running containers
tag       image tag          Create a tag TARGET_IMAGE that refers to SOURCE_IMAGE
timeline  system timeline   Show the findings, deployments, failed tasks and lost nodes of the last week
trace     system trace      Find out why a container cannot reach another one
top       container top      Display the running processes of a container, or the traffic of the cluster
unpause   container unpause  Unpause all processes within one or more containers
update    container update   Update configuration of one or more containers
wait      container wait     Block until one or more containers stop, then print their exit codes
`;

/** Commands that Docker does not have. */
const ownShortcuts = new Set(['capture', 'dashboard', 'doctor', 'flows', 'timeline', 'trace']);
const commonShortcuts = new Set(['run', 'exec', 'ps', 'build', 'pull', 'images', 'version', 'info']);

/** The top-level commands. */
export const shortcuts: readonly Shortcut[] = shortcutTable
  .trim()
  .split('\n')
  .map((line) => {
    const [name = '', group = '', command = '', ...words] = line.split(/\s+/);
    return {
      name,
      group,
      command,
      summary: words.join(' '),
      common: commonShortcuts.has(name),
      own: ownShortcuts.has(name),
    };
  });

/** Top-level commands that cannot be called through their group. */
export const shortcutOnly = new Set([
  'system version',
  'system inspect',
  'system capture',
  'system dashboard',
  'system doctor',
  'system flows',
  'system login',
  'system logout',
  'system timeline',
  'system trace',
]);

/** The README's commands, with which the help begins. */
export const firstSteps: readonly { readonly name: string; readonly summary: string }[] = [
  { name: 'cluster create', summary: 'Install Skein on servers, and make them a swarm' },
  { name: 'cluster connect', summary: 'Use an existing cluster from this machine' },
  { name: 'stack deploy', summary: 'Deploy a Compose file' },
  { name: 'service ls', summary: 'List services' },
  { name: 'service logs', summary: 'Fetch the logs of a service' },
  { name: 'doctor', summary: 'Check services, connections and nodes, and say what to do' },
];

/** @returns whether every manager does the same for this command. The others must never reach a node that nobody named. */
export function suitsAnyManager(group: string, command: string): boolean {
  if (group === 'system') return ownShortcuts.has(command);
  if (group === 'swarm') return ['ca', 'join-token', 'test-alert', 'unlock-key', 'update'].includes(command);
  if (['cluster connect', 'cluster create', 'stack config'].includes(`${group} ${command}`)) return false;
  return groups.some(({ name, section }) => name === group && section === 'swarm');
}

/** @returns the command with this name or alias. */
export function findCommand(commands: readonly Command[], name: string): Command | undefined {
  return commands.find((command) => command.name === name || command.aliases.includes(name));
}
