/** Engines, a swarm and a web service on test machines that share this machine's files. */
import { eventually } from '../../packages/skein/src/base/testing.ts';
import type { Machine } from './machine.ts';

const commands = { skeind: 'skein daemon', dockerd: 'dockerd --host unix:///run/docker.sock' };
export const convergenceMs = 300_000;
/** Runs a command of busybox in the machine's task of `web`. */
export const inWeb = 'docker exec $(docker ps -q --filter name=^web) /bin/busybox';

/** Starts an engine, and gives it the image `busybox`, whose only file is `/bin/busybox`. */
export async function startEngine(machine: Machine, engine: keyof typeof commands = 'skeind'): Promise<void> {
  await machine.run(`${commands[engine]} >/tmp/share/engine.log 2>&1 &
    for second in $(seq 300); do curl -fs --unix-socket /run/docker.sock http://engine/_ping && exit; sleep 1; done
    cat /tmp/share/engine.log; exit 1`);
  await machine.run('tar -C / -c bin/busybox | docker import - busybox');
}

/** Creates a swarm. @param init the command for the manager, without its address. @returns the workers' token. */
export async function formSwarm(
  manager: Machine,
  workers: readonly Machine[],
  init = 'docker swarm init',
): Promise<string> {
  // An emulated machine may pause for longer than the usual heartbeats allow.
  const created = await manager.run(`${init} --dispatcher-heartbeat 30s --advertise-addr ${manager.address}`);
  const [token = ''] = /SWMTKN\S+/.exec(created) ?? [];
  for (const worker of workers) await worker.run(`docker swarm join --token ${token} ${manager.address}:2377`);
  return token;
}

/** Starts a web server on each machine, and waits until all run. @returns their addresses on the network `net`. */
export async function serveEverywhere(machines: readonly Machine[], flags = ''): Promise<string[]> {
  const [manager] = machines;
  const service = '--name web --mode global --stop-grace-period 1s busybox /bin/busybox httpd -f -h /bin';
  await manager?.run(`docker service create --detach --no-resolve-image --network net ${flags} ${service}`);
  return Promise.all(
    machines.map((machine) =>
      eventually(
        `a task runs on ${machine.name}`,
        async () => /(?<=inet )10\.0\.1\.\d+/.exec(await machine.run(`sleep 1; ${inWeb} ip address`))?.[0],
        convergenceMs,
      ),
    ),
  );
}

/**
 * Every task of `web` downloads a file from each other one.
 * @returns a line for each packet on the first machine's Ethernet meanwhile, and `plaintext` if a request was readable.
 */
export async function capture(machines: readonly Machine[], addresses: readonly string[]): Promise<string[]> {
  const [first] = machines;
  const file = '/tmp/capture.pcap';
  await first?.run(`rm -f ${file}
    tcpdump --immediate-mode -Z root -i eth0 -w ${file} >/dev/null 2>&1 & echo $! >/tmp/tcpdump
    until [ -e ${file} ]; do kill -0 $! || exit 1; sleep 0.2; done`);
  for (const [own, machine] of machines.entries())
    for (const address of addresses.toSpliced(own, 1))
      await machine.run(`${inWeb} wget -q -O /dev/null http://${address}/busybox`);
  const shown = await first?.run(`pid=$(cat /tmp/tcpdump); kill $pid
    while grep -qs '^State:.[RSD]' /proc/$pid/status; do sleep 0.2; done; tcpdump -Z root -nn -r ${file} 2>/dev/null
    ! grep -q 'GET /busybox' ${file} || echo plaintext`);
  return shown?.split('\n') ?? [];
}

/** @returns the captured packets that left a WireGuard swarm outside its tunnel and its managers' port. */
export const besideWireguard = (packets: readonly string[]): string[] =>
  packets.filter((line) => line === 'plaintext' || (/ IP6? \d/.test(line) && !/\.(2377|4789)[ :]/.test(line)));
