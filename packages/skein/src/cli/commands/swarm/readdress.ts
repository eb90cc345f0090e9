import { command } from '../../command/command.ts';

export const readdress = command(
  'readdress [OPTIONS]',
  "Change this node's addresses without leaving the swarm",
  `
  --advertise-addr string   Advertised address (format: "<ip|interface>[:port]")
  --allow-plaintext         Accept a public address although the swarm has no WireGuard
  --data-path-addr string   Address or interface to use for data path traffic (format: "<ip|interface>")
  --manager-addr string     New address of a manager, if none has its former one (format: "<ip>[:port]")`,
  async ({ client, out }, flags) => {
    const body = {
      AdvertiseAddr: flags.text('advertise-addr'),
      DataPathAddr: flags.text('data-path-addr'),
      ManagerAddr: flags.text('manager-addr'),
      AllowPlaintext: flags.on('allow-plaintext'),
    };
    await client.text('POST', '/skein/swarm/address', { body });
    out.write('This node uses the new addresses.\n');
  },
);
