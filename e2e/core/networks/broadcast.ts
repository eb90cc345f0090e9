/** Debian's keepalived and Avahi on a network with `skein.broadcast=true`. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

const floating = { ipv4: '10.88.0.200', ipv6: 'fd00:88::ffff:200' } as const;
const patienceMs = 60_000;

const keepalivedConfig = (priority: number): string =>
  Object.values(floating)
    .map(
      (address, index) => `vrrp_instance v${index} {
  interface eth0
  virtual_router_id ${51 + index}
  priority ${priority}
  advert_int 1
  virtual_ipaddress {
    ${address}/${index === 0 ? 24 : 64}
  }
}`,
    )
    .join('\n');

const avahiConfig = (name: string): string =>
  `[server]\nhost-name=${name}\nenable-dbus=no\nallow-interfaces=eth0\n[publish]\npublish-aaaa-on-ipv4=no\n`;

/** Sends a one-shot query for `NAME.local` to a group (RFC 6762 section 5.1), and prints who answers. */
const mdnsQuery = `
const [group, name] = process.argv.slice(1);
const isIpv6 = group.includes(':');
const socket = require('node:dgram').createSocket(isIpv6 ? 'udp6' : 'udp4');
const labels = [name, 'local'].flatMap((label) => [label.length, ...Buffer.from(label)]);
socket.on('message', (answer, { address }) => { if (answer.readUInt16BE(6) > 0) console.log(address); process.exit(); });
socket.send(Buffer.from([0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, isIpv6 ? 28 : 1, 0, 1]), 5353, group);
setTimeout(() => process.exit(), 2000);
`;

export const broadcast = part(
  'a network with broadcast is one Ethernet across hosts',
  async ({ cluster, context, alone }) => {
    const subnets = '--subnet 10.88.0.0/24 --ip-range 10.88.0.0/25 --ipv6 --subnet fd00:88::/64';
    await cluster.mustAsync(
      'node1',
      `docker network create -d overlay --attachable --label skein.broadcast=true ${subnets} ether`,
    );
    const server = ['nc', '-ll', '-p', '80', '-e', 'hostname'];
    const run = async (host: string, name: string) => {
      const options = `--name ${name} --hostname ${name} --network ether --cap-add NET_ADMIN --stop-timeout 0`.split(
        ' ',
      );
      await cluster.mustAsync(host, ['docker', 'run', '-d', ...options, 'ubuntu', ...server]);
      const inspect = async (format: string) =>
        (await cluster.mustAsync(host, ['docker', 'inspect', '-f', format, name])).trim();
      // This machine's programs, in the container's network.
      const inside = ['nsenter', `--target=${await inspect('{{.State.Pid}}')}`, '--net'];
      return { host, inside, address: await inspect('{{.NetworkSettings.Networks.ether.IPAddress}}') };
    };
    const [near, far, client] = [await run('node1', 'near'), await run('node2', 'far'), await run('node1', 'client')];
    /** Starts a daemon with a /run of its own, and its configuration in /run/config. */
    const start = ({ host, inside }: { host: string; inside: string[] }, config: string, command: string) => {
      const script = `mount -t tmpfs none /run && printf '%s\\n' "$0" >/run/config && exec ${command}`;
      return cluster.start(host, [...inside, 'unshare', '--mount', 'sh', '-c', script, config]);
    };

    await context.test('Avahi answers queries from another host', async () => {
      const avahi = start(
        far,
        avahiConfig('printer'),
        'avahi-daemon --no-drop-root --no-chroot --no-rlimits -f /run/config',
      );
      const answerer = (group: string) =>
        eventually(
          `an answer from ${group}`,
          async () =>
            (
              await cluster.mustAsync('node1', [...client.inside, process.execPath, '-e', mdnsQuery, group, 'printer'])
            ).trim() || undefined,
          patienceMs,
        );
      assert.equal(await answerer('224.0.0.251'), far.address);
      assert.match(await answerer('ff02::fb%eth0'), /^(?:fe80|fd00:88):/);
      await avahi.stop();
    });

    await context.test('keepalived moves addresses of both families between hosts', async () => {
      const keepalived = 'keepalived --dont-fork --log-console --no-syslog --vrrp --use-file /run/config';
      const holders = async (): Promise<string> => {
        // The timeout ends nc, which hangs if the address moves during its connection.
        const ask = (address: string) =>
          cluster.runAsync('node1', [...client.inside, 'timeout', '5', 'busybox', 'nc', '-w', '1', address, '80']);
        return (await Promise.all(Object.values(floating).map(ask))).map(({ stdout }) => stdout.trim()).join();
      };
      const isAt = (name: string) =>
        eventually(`${name} holds the addresses`, async () => (await holders()) === `${name},${name}`, patienceMs);
      // It ends with the lab, so the doctor's checks at the end see the floating addresses.
      start(near, keepalivedConfig(100), keepalived);
      await isAt('near');
      const master = start(far, keepalivedConfig(200), keepalived);
      await isAt('far');
      await eventually('the backup has given the addresses up', async () => {
        const addresses = await cluster.mustAsync('node1', [...near.inside, 'ip', 'address']);
        return Object.values(floating).every((address) => !addresses.includes(address));
      });
      await alone();
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      await isAt('far');
      await cluster.lab.startDaemon('node2');
      await master.stop();
      await isAt('near');
    });
  },
);
