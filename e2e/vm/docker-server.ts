/** A server with systemd, on which Debian's docker.service manages a swarm, and Skein's package is installed afterwards. */
import { join } from 'node:path';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { buildPackage } from '../support/package.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import type { Container } from './container.ts';
import type { Ethernet } from './ethernet.ts';

/** Each task appends the time to a file on the volume `data`, ten times a second. */
const clock = 'trap exit TERM; while :; do cut -d " " -f 1 /proc/uptime >>/data/$HOSTNAME; sleep 0.1; done';

export const apt = 'DEBIAN_FRONTEND=noninteractive apt-get -y --no-install-recommends';

/**
 * @param replicas of the service `clock`.
 * @param programs the `usr` of another dockerd and containerd, which replace the installed ones.
 */
export async function bootDockerServer(ethernet: Ethernet, replicas: number, programs?: string): Promise<Container> {
  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  const server = await ethernet.bootContainer();
  server.give(buildPackage(), 'skein.deb');
  server.give(image, 'ubuntu.tar');
  if (programs) await server.run(`cp -a --remove-destination '${programs}/bin' '${programs}/sbin' /usr`);
  await server.run(`set -e
    mkdir -p /etc/docker
    echo '{"labels": ["disk=ssd"], "log-opts": {"max-size": "1m"}, "metrics-addr": "127.0.0.1:9323", "experimental": true}' >/etc/docker/daemon.json
    systemctl enable --now docker.socket docker.service
    docker import /tmp/share/ubuntu.tar ubuntu
    docker swarm init --advertise-addr ${server.address}
    docker network create --driver overlay net
    docker service create --detach --no-resolve-image --name clock --network net --replicas ${replicas} \\
      --label skein.volumes=share --hostname '{{.Task.Slot}}' --mount source=data,target=/data ubuntu sh -c '${clock}'
    ${apt} install /tmp/share/skein.deb`);
  await untilClocksRun(server, replicas);
  return server;
}

export async function untilClocksRun(server: Container, replicas: number): Promise<void> {
  const count = async (): Promise<number> => Number(await server.run('docker ps --quiet --filter name=clock | wc -l'));
  try {
    await eventually(`${replicas} tasks run`, async () => (await count()) === replicas, 180_000);
  } catch (cause) {
    const state =
      'docker service ps --no-trunc clock; docker ps --all; journalctl -u skein -u docker -n 60 -o cat; true';
    throw new Error(`${replicas} tasks do not run:\n${await server.run(state)}`, { cause });
  }
}
