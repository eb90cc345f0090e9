/** Paths that Skein builds differently than Docker lead to the same places. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { eventually } from '../../support/cluster.ts';
import type { Seen } from '../../support/recorded.ts';
import type { Engine } from './engine.ts';

const node1 = '172.31.1.5';
const who = [process.execPath, join(import.meta.dirname, '../../support/who.ts')];
const sleeper = 'ubuntu sleep 100000';
const patienceMs = 90_000;

/** @returns the container of the service's task. */
async function startService(engine: Engine, name: string, options: string): Promise<string> {
  await engine.docker(
    `service create --detach --no-resolve-image --stop-grace-period 1s --name ${name} ${options} ${sleeper}`,
  );
  return eventually(
    `${name} runs`,
    async () => (await engine.docker(`ps -q --filter name=^${name}.1`)) || undefined,
    patienceMs,
  );
}

/** The order of names, interfaces, gateways, /etc/hosts and inspect. */
export async function networkOrder(engine: Engine): Promise<Seen> {
  const networks = {
    zoo: '-d overlay --attachable --subnet 10.61.0.0/24',
    app: '-d overlay --attachable --subnet 10.62.0.0/24',
    aa: '-d overlay --attachable --internal --subnet 10.63.0.0/24',
    b2: '--subnet 10.64.0.0/24',
    a1: '--subnet 10.65.0.0/24',
    six: '--subnet 10.66.0.0/24 --ipv6 --subnet fd00:66::/64',
  };
  const script =
    'ip -o -4 address | cut -d: -f2- | cut -d/ -f1 | sort; ip route | grep default; grep ^10 /etc/hosts | cut -f1; nslookup -type=a db | grep 10.6';
  const seen: Seen = {};
  const look = async (label: string, container: string): Promise<void> => {
    const [{ NetworkSettings }] = JSON.parse(await engine.docker(`inspect ${container}`));
    const shown = await engine.docker(`exec ${container} sh -c`, script);
    // Only the networks matter, not the hosts' numbers, nor which pool docker_gwbridge has.
    const plain = shown
      .replace(/(\d+\.\d+\.\d+)\.\d+/g, '$1')
      .replace(/172\.\d+\.0/g, 'GATEWAY')
      .replace(/ +/g, ' ')
      .split('\n');
    // dockerd sometimes adds a second address of the same network. Skein has to answer with one.
    const isRepeated = (line: string, index: number): boolean =>
      engine.name === 'dockerd' && line.startsWith('Address: ') && line === plain[index - 1];
    seen[label] = [...plain.filter((line, index) => !isRepeated(line, index)), Object.keys(NetworkSettings.Networks)];
  };
  for (const [name, options] of Object.entries(networks)) await engine.docker(`network create ${options} ${name}`);
  for (const name of ['zoo', 'app', 'aa', 'b2', 'a1'])
    await engine.docker(`run -d --network ${name} --network-alias db ${sleeper}`);
  await look(
    'task',
    await startService(engine, 'ordered', '--network zoo --network aa --network app --publish 8080:80'),
  );
  for (const [name, others] of Object.entries({ mixed: ['zoo', 'a1'], bridges: ['a1'], dual: ['six'] })) {
    await engine.docker(`create --name ${name} --network b2 ${sleeper}`);
    for (const other of others) await engine.docker(`network connect ${other} ${name}`);
    await engine.docker(`start ${name}`);
    await look(name, name);
  }
  await engine.docker(`run -d --name late --network b2 ${sleeper}`);
  await engine.docker('network connect a1 late');
  await look('connected while it runs', 'late');
  assert.match(`${seen.task}`, /eth0 inet 10\.62\.0,.*Address: 10\.62\.0,/s);
  return seen;
}

/** Client addresses, virtual IPs at the socket and IPv6 break nothing that works on Docker. */
export async function checkPaths(context: TestContext, skein: Engine): Promise<void> {
  const { cluster } = skein;
  const docker = (command: string): string => cluster.must('node1', `docker ${command}`).trim();
  const shell = (host: string, script: string): string => cluster.must(host, ['sh', '-ec', script]).trim();
  const service = (name: string, options: string): Promise<string> => startService(skein, name, options);
  const pidOf = (container: string): string => docker(`inspect --format {{.State.Pid}} ${container}`);
  const inside = (container: string): string[] => ['nsenter', '--net', `--target=${pidOf(container)}`];
  const shellIn = (container: string, script: string) =>
    cluster.must('node1', [...inside(container), 'sh', '-ec', script]);
  const serve = (container: string, address = '0.0.0.0') =>
    cluster.lab
      .host('node1')
      .start([...inside(container), ...who, 'serve', '80', address], cluster.lab.host('outside').paths.log);
  /** Waits until the server at `target` sees such a client, over TCP and UDP. */
  const assertSeen = (host: string, enter: readonly string[], target: string, client: RegExp) =>
    eventually(
      `${target} sees ${client}`,
      () => {
        const { tcp, udp } = JSON.parse(cluster.must(host, [...enter, ...who, 'ask', ...target.split(' ')]));
        assert.ok(client.test(tcp) && client.test(udp), `TCP: ${tcp}, UDP: ${udp}`);
        return true;
      },
      patienceMs,
    );
  const assertPublished = (port: number, client: RegExp) => assertSeen('outside', [], `${node1} ${port}`, client);
  const [itself, entrance] = [/^172\.31\.1\.1$/, /^10\.0\.0\.\d+$/];

  docker('network create -d overlay --attachable --ipv6 --subnet 10.70.0.0/24 --subnet fd00:70::/64 net');
  const web = await service('web', '--network net --publish 8081:80 --publish 8081:80/udp');
  await serve(web);
  const { IPAddress: webAddress } = JSON.parse(docker(`inspect ${web}`))[0].NetworkSettings.Networks.net;
  const lastAddressOf = (command: string): string => docker(command).split(' ').at(-1) ?? '';
  const virtualIp = lastAddressOf('service inspect --format={{.Endpoint.VirtualIPs}} web').split('/')[0];

  await context.test('the last addresses of a task and of a service, which Traefik takes, are IPv4', () => {
    const [{ NetworksAttachments }] = JSON.parse(docker(`inspect ${docker('service ps -q web')}`));
    const { Addresses, IPv6Addresses } = NetworksAttachments.at(-1);
    assert.deepEqual(Addresses, [`${webAddress}/24`]);
    assert.match(`${IPv6Addresses}`, /^fd00:70::\w+\/64$/);
    assert.match(`${virtualIp}`, /^10\.70\.0\.\d+$/);
  });

  await context.test(
    "clients with addresses of the task's networks or of the ingress network are masqueraded",
    async () => {
      await assertPublished(8081, itself);
      for (const client of ['10.70.0.77', webAddress, '10.0.0.177', '10.0.0.2']) {
        shell('outside', `ip address add ${client} dev lo; ip route add ${node1} dev eth0 src ${client}`);
        await assertPublished(8081, entrance);
        shell('outside', `ip route delete ${node1}; ip address delete ${client}/32 dev lo`);
      }
    },
  );

  await context.test("a task's VPN and kill switch leave its published port open", async () => {
    const options = '--network net --cap-add NET_ADMIN';
    const vpn = await service('tunnel', `${options} --publish 8082:80 --publish 8082:80/udp`);
    const chosen = await service(
      'chosen',
      `${options} --label skein.ingress.source=client --publish 8083:80 --publish 8083:80/udp`,
    );
    // The rules of wg-quick, and a firewall that only lets packets out to local subnets.
    shellIn(
      vpn,
      `ip tuntap add wg0 mode tun; ip link set wg0 up; ip route add default dev wg0 table 51820
      ip rule add not fwmark 51820 table 51820; ip rule add table main suppress_prefixlength 0
      nft 'table ip vpn { chain out { type filter hook output priority 0; ip daddr != { 10.0.0.0/8, 127.0.0.0/8 } drop; }; }'`,
    );
    await Promise.all([serve(vpn), serve(chosen)]);
    await assertPublished(8082, entrance);
    await assertPublished(8083, itself);
  });

  await context.test("a VPN's clients reach virtual IPs, also if it runs in another container's network", async () => {
    docker(`run -d --name server --network net --cap-add NET_ADMIN --sysctl net.ipv4.ip_forward=1 ${sleeper}`);
    docker(`run -d --name shared --network net --sysctl net.ipv4.ip_forward=1 ${sleeper}`);
    docker(`run -d --network container:shared --cap-add NET_ADMIN ${sleeper}`);
    docker(`run -d --name laptop --network none ${sleeper}`);
    for (const router of ['server', 'shared']) {
      // A veth pair stands for the tunnel.
      shellIn(
        router,
        `ip link add tun0 type veth peer name tun0 netns ${pidOf('laptop')}
        ip address add 192.168.255.1/24 dev tun0; ip link set tun0 up
        nft 'table ip vpn { chain out { type nat hook postrouting priority 100; ip saddr 192.168.255.0/24 masquerade; }; }'`,
      );
      shellIn(
        'laptop',
        'ip address add 192.168.255.2/24 dev tun0; ip link set tun0 up; ip route add default via 192.168.255.1',
      );
      await assertSeen('node1', inside('laptop'), `${virtualIp} 80`, /^10\.70\.0\.\d+$/);
      shellIn(router, 'ip link delete tun0');
    }
  });
}
