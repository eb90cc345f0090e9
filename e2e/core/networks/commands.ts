/** Commands for standalone containers on two hosts. */
import assert from 'node:assert/strict';
import { type Cluster, eventually } from '../../support/cluster.ts';

export type Host = 'node1' | 'node2';
export const hosts: readonly Host[] = ['node1', 'node2'];

export function commandsOn(cluster: Cluster) {
  const docker = async (host: Host, words: string): Promise<string> =>
    (await cluster.mustAsync(host, `docker ${words}`)).trim();
  const inspect = async (host: Host, words: string, format: string): Promise<string> =>
    (await cluster.mustAsync(host, ['docker', ...words.split(' '), '--format', format])).trim();
  const refused = async (words: string, message: RegExp): Promise<void> => {
    const { exitCode, stderr } = await cluster.runAsync('node1', words);
    assert.match(stderr, message, words);
    assert.notEqual(exitCode, 0, words);
  };
  const run = async (host: Host, name: string, network: string, options = ''): Promise<void> => {
    await docker(host, `run -d --name ${name} --network ${network} ${options}ubuntu sleep infinity`);
  };
  const reaches = (host: Host, name: string, target: string): Promise<true> =>
    eventually(`${name} on ${host} reaches ${target}`, async () => {
      await docker(host, `exec ${name} ping -c 1 -W 1 ${target}`);
      return true;
    });
  const addressOf = (host: Host, name: string, network: string): Promise<string> =>
    inspect(host, `inspect ${name}`, `{{(index .NetworkSettings.Networks "${network}").IPAddress}}`);

  return { docker, inspect, refused, run, reaches, addressOf };
}
