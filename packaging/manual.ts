/** The man page, from the help texts. */

import { flagTable } from '../packages/skein/src/cli/command/flags.ts';
import { groups } from '../packages/skein/src/cli/tree.ts';
import { daemonFlags } from '../packages/skein/src/daemon/configuration/index.ts';

/** Escapes what roff would read as a request or a hyphen. */
const plain = (text: string): string =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^([.'])/gm, '\\&$1');
const entry = (term: string, text: string): string => `.TP\n.B ${plain(term)}\n${plain(text)}`;

const files: readonly (readonly [string, string])[] = [
  ['/etc/skein/daemon.json', "The daemon's settings, with the keys of dockerd's file."],
  ['/etc/skein/certs.d/HOST:PORT', 'Certificates for registries: ca.crt, client.cert and client.key.'],
  ['/run/skein.sock', "The API's socket. Where no dockerd runs, /run/docker.sock leads to it."],
  ['/var/lib/skein', 'Images, containers, volumes and the state of the swarm.'],
  ['/var/lib/skein-migration', 'The journal of skein migrate.'],
];

export async function manualPage(version: string): Promise<string> {
  const commands = await Promise.all(
    groups.map(async (group) => {
      const names = (await group.load()).map(({ name }) => name).join(', ');
      return entry(`skein ${group.name}`, `${group.summary}: ${names}.`);
    }),
  );
  const flags = flagTable(daemonFlags())
    .sort((left, right) => left.name.localeCompare(right.name))
    .map(({ name, short, kind, summary }) => {
      const value = kind === 'bool' ? '' : ` ${kind}`;
      return entry(`${short ? `-${short}, ` : ''}--${name}${value}`, `${summary}.`);
    });
  return `.TH SKEIN 8 "" "Skein ${version}"
.SH NAME
skein \\- Docker Swarm's overlay network and the engine around it
.SH SYNOPSIS
.B skein
.RI [ OPTIONS ] " COMMAND " [ ARG ...]
.br
.B skein daemon
.RI [ OPTIONS ]
.SH DESCRIPTION
Skein runs containers on a few to a few hundred Linux hosts as if they shared one Ethernet. It has the commands, the API and
the wire protocols of Docker, so the
.B docker
command works as well.
.SH COMMANDS
Each command explains itself with
.BR \\-\\-help .
${commands.join('\n')}
${entry('skein migrate', "Replace this host's dockerd with Skein, as the same node: --dry-run, --undo, --finish.")}
.SH OPTIONS OF THE DAEMON
Each option is also a key of /etc/skein/daemon.json.
${entry('--config-file FILE', 'Configuration file.')}
${entry('--validate', 'Check the configuration and exit.')}
${entry('--remove-everything', 'Remove all containers, networks, images and volumes of Skein from this host, and exit.')}
${entry('--import FILE', "Print dockerd's configuration file as one for Skein, and exit.")}
${flags.join('\n')}
.SH SIGNALS
.TP
.B SIGHUP
Reads the configuration file again.
.TP
.B SIGTERM
Stops the daemon. Containers and their networks keep running.
.SH FILES
${files.map(([path, text]) => entry(path, text)).join('\n')}
.SH SEE ALSO
.BR docker (1),
.BR containerd (8)
`;
}
