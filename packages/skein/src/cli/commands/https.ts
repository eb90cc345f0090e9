/** `skein https`: the names of the label skein.https, and their certificates. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../base/command-error.ts';
import type { HttpsCertificate, HttpsRoute } from '../../base/engine-api/index.ts';
import { readHttps, readPatiently } from '../../base/engine-client/https.ts';
import { notListening, proxyFailures, takenPorts } from '../../base/engine-client/https-progress.ts';
import { domainOf } from '../../base/labels/index.ts';
import { jsonText } from '../../base/text/json-text.ts';
import { command } from '../command/command.ts';
import { type Listing, printList } from '../output/index.ts';
import { formatFlag } from './flags.ts';

const pollMs = 500;
const renewalMs = 300_000;

const toSeconds = (time: string): string => time.replace(/\.\d+Z$/, 'Z');

function stateOf({ Source, State, IsOrdering }: HttpsCertificate): string {
  if (Source === 'secret') return `${State} (own)`;
  if (!IsOrdering) return State;
  return State === 'valid' ? 'renewing' : 'ordering';
}

const listing: Listing<HttpsRoute> = {
  goType: 'httpsContext',
  table: ['Name', 'Service', 'Port', 'Certificate', 'Issuer', 'Expires', 'Error'],
  quiet: 'Name',
  columns: {
    Certificate: { header: 'CERTIFICATE', value: ({ Certificate }) => stateOf(Certificate) },
    Error: {
      header: 'ERROR',
      value: (route) => route.Problem || route.Certificate.Error || (route.Listening ? notListening(route) : ''),
    },
    Expires: { header: 'EXPIRES', value: ({ Certificate }) => toSeconds(Certificate.Expires) },
    Issuer: { header: 'ISSUER', value: ({ Certificate }) => Certificate.Issuer },
    Name: { header: 'NAME', value: ({ Name, Path }) => Name + Path },
    NextOrder: { header: 'NEXT ORDER', value: ({ Certificate }) => toSeconds(Certificate.NextOrder) },
    Port: { header: 'PORT', value: ({ Port }) => String(Port) },
    Service: { header: 'SERVICE', value: ({ Service }) => Service },
  },
};

const list = command(
  'ls [OPTIONS]',
  'List the names with their certificates',
  `${formatFlag}\n-q, --quiet  Only show names`,
  async ({ client, out, err }, flags) => {
    const { Routes, Nodes } = await readHttps(client);
    printList(out, listing, Routes, { format: flags.text('format'), quiet: flags.on('quiet') });
    for (const line of [...takenPorts(Nodes), ...proxyFailures(Nodes)]) err.write(`WARNING: ${line}\n`);
  },
  { aliases: ['list'] },
);

const inspect = command(
  'inspect',
  "Display the settings, the names, and the state of each node's proxy",
  '',
  async ({ client, out }) => {
    out.write(`${jsonText(await readHttps(client), true)}\n`);
  },
);

const renew = command(
  'renew [OPTIONS] NAME',
  "Order a name's certificate now",
  '-d, --detach  Exit immediately instead of waiting for the certificate',
  async ({ client, out, signal }, flags, [given = '']) => {
    const Name = domainOf(given) ?? given;
    await readHttps(client);
    await client.send('/skein/https/renew', { body: { Name } });
    if (flags.on('detach')) return;
    for (
      const end = performance.now() + renewalMs;
      performance.now() < end;
      await sleep(pollMs, undefined, { signal })
    ) {
      const { Routes, Nodes } = await readPatiently(client, signal);
      const certificate = Routes.find((route) => route.Name === Name)?.Certificate;
      if (certificate === undefined) throw new CommandError(`no service has the name ${Name} any longer`);
      if (certificate.IsOrdering || Nodes.some(({ State }) => State === 'outdated')) continue;
      if (certificate.Error) throw new CommandError(`${Name} got no new certificate, because ${certificate.Error}`);
      return void out.write(`${Name} has a certificate until ${toSeconds(certificate.Expires)}\n`);
    }
    throw new CommandError(`the order for ${Name} goes on, or waits for a proxy: see "skein https ls"`);
  },
);

export const httpsCommands = [inspect, list, renew];
