/** A service with published ports on two hosts, and everything that its tasks and clients expect of the network. */
import assert from 'node:assert/strict';
import { type Cluster, eventually } from './cluster.ts';

/** Many full-size packets. */
const pageBytes = 200_000;
const server = `(hostname; head -c ${pageBytes} /dev/zero) > /tmp/index.html; exec httpd -f -p 80 -h /tmp`;
const patienceMs = 90_000;

/** Creates the service `web` on the network `app`, with the mesh port 8080 and the host port 8081. */
export function deployWeb(cluster: Cluster, ...flags: string[]): void {
  cluster.must('node1', [
    ...'docker service create -d --no-resolve-image --name web --mode global --network app'.split(' '),
    ...['-p', '8080:80', '-p', 'mode=host,published=8081,target=80', '--stop-grace-period', '1s', ...flags],
    ...['ubuntu', 'sh', '-c', server],
  ]);
}

/** @returns the short ID of the container of `web` on a host, which is its host name. */
export function webOn(cluster: Cluster, host: string): Promise<string> {
  const find = () => {
    const id = cluster.must(host, 'docker ps -q --filter name=^web.').trim();
    return id || assert.fail(cluster.must('node1', 'docker service ps --no-trunc web'));
  };
  return eventually(`a task runs on ${host}`, find, patienceMs);
}

/** Fetches a page until each of `tasks` has sent all of it. @param client runs a command where the client is. */
export async function assertServed(
  client: (words: string[]) => string,
  address: string,
  tasks: readonly string[],
): Promise<void> {
  const waiting = new Set(tasks);
  const fetchPage = () => {
    const [name = '', page = ''] = client(['timeout', '10', 'busybox', 'wget', '-qO-', `http://${address}/`]).split(
      '\n',
    );
    assert.equal(page.length, pageBytes);
    waiting.delete(name);
    return waiting.size === 0 || undefined;
  };
  await eventually(`${tasks.join(' and ')} answer at ${address}`, fetchPage, patienceMs);
}
