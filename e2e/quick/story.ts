/**
 * The walk-through: the commands of the reference, in order, on two hosts. The demo prints them, and the end-to-end
 * test checks their output. Only the name of the command differs between docker and skein.
 */
import type { Client, Outcome } from '../support/cluster.ts';
import { eventually } from '../support/cluster.ts';

export interface Step extends Outcome {
  readonly host: string;
  readonly words: readonly string[];
}

/** Results for later steps and checks. */
export interface Story {
  readonly steps: readonly Step[];
  readonly containers: { readonly node1: string; readonly node2: string };
  readonly addresses: { readonly node1: string; readonly node2: string };
  /** The step whose joined words contain `text`. `nth` counts from 0. */
  find(host: string, text: string, nth?: number): Step;
}

/** node1 has the address 172.31.1.5, and a web server answers at 203.0.113.10. A lab's `Cluster` is such hosts. */
export interface Hosts {
  run(host: string, words: readonly string[]): Outcome | Promise<Outcome>;
}

const advertise = '172.31.1.5';

/**
 * Plays the story on `hosts` (two hosts that are not in a swarm, with the image `ubuntu`).
 *
 * @param onStep receives each command with its output.
 * @throws Error if a command fails.
 */
export async function playStory(hosts: Hosts, client: Client, onStep: (step: Step) => void): Promise<Story> {
  const steps: Step[] = [];
  const run = async (host: string, ...words: string[]): Promise<string> => {
    const step = { host, words: [client, ...words], ...(await hosts.run(host, [client, ...words])) };
    steps.push(step);
    onStep(step);
    if (step.exitCode !== 0)
      throw new Error(`${host}$ ${step.words.join(' ')}: exit code ${step.exitCode}\n${step.stdout}${step.stderr}`);
    return step.stdout.trim();
  };

  const init = await run('node1', 'swarm', 'init', `--advertise-addr=${advertise}`, `--listen-addr=${advertise}:2377`);
  const token = /--token (\S+)/.exec(init)?.[1];
  if (!token) throw new Error(`swarm init printed no token:\n${init}`);
  await run('node2', 'swarm', 'join', '--token', token, `${advertise}:2377`);
  await untilTwoReady(hosts, client);
  await run('node1', 'node', 'ls');
  await run('node1', 'network', 'create', '-d', 'overlay', 'uber-net');
  await run('node1', 'network', 'ls');
  await run('node2', 'network', 'ls');
  await run(
    'node1',
    'service',
    'create',
    '--name',
    'test',
    '--network',
    'uber-net',
    '--replicas',
    '2',
    'ubuntu',
    'sleep',
    'infinity',
  );
  await run('node1', 'service', 'ls');
  await run('node1', 'service', 'ps', 'test');
  await run('node2', 'network', 'ls');
  await run('node1', 'network', 'inspect', 'uber-net');
  await run('node1', 'service', 'inspect', '--pretty', 'test');
  await run('node1', 'container', 'ls');
  await run('node2', 'container', 'ls');
  const containers = {
    node1: await run('node1', 'container', 'ls', '-q'),
    node2: await run('node2', 'container', 'ls', '-q'),
  };
  const addressFormat = '--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  const addresses = {
    node1: await run('node1', 'container', 'inspect', addressFormat, containers.node1),
    node2: await run('node2', 'container', 'inspect', addressFormat, containers.node2),
  };
  const inside = (...words: string[]): Promise<string> => run('node1', 'exec', containers.node1, ...words);
  await inside('ping', '-c', '4', addresses.node2);
  await inside('traceroute', addresses.node2);
  await inside('nslookup', 'test');
  await inside('nslookup', 'tasks.test');
  await inside('nslookup', addresses.node2);
  await inside('wget', '-q', '-O', '-', 'http://203.0.113.10/');
  await inside('cat', '/etc/resolv.conf');
  await inside('cat', '/etc/hosts');
  await inside('ip', 'addr');
  await inside('ip', 'route');
  await run('node1', 'node', 'ps', 'self');
  await run('node1', 'swarm', 'join-token', 'worker');
  const find = (host: string, text: string, nth = 0): Step => {
    const found = steps.filter((step) => step.host === host && step.words.join(' ').includes(text))[nth];
    if (!found) throw new Error(`the story has no step "${text}" on ${host}`);
    return found;
  };
  return { steps, containers, addresses, find };
}

/** A user sees the new node as Ready within a moment. A script has to wait for it. */
async function untilTwoReady(hosts: Hosts, client: Client): Promise<void> {
  await eventually('two nodes ready', async () => {
    const { stdout } = await hosts.run('node1', [client, 'node', 'ls', '--format', '{{.Status}}']);
    return stdout.trim() === 'Ready\nReady';
  });
}
