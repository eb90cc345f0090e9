/** Sends packets between hosts that have no Skein yet. Every Debian and Ubuntu has Perl with these modules. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { Probe } from './network.ts';
import { allOf, type Server, type Session } from './server.ts';

const lifeSeconds = 300;
/** For the last packets that are on their way. */
const travelMs = 500;

/**
 * Reads the run's ID and the ports to listen on, then a line of probes, and listens until its input ends. The receiver
 * reports each probe, so an answer needs no way back, and another machine with the same address does not count.
 */
const prober = String.raw`
use strict; use IO::Socket::IP; use IO::Select;
$| = 1; alarm ${lifeSeconds};
my ($run, @ports) = split ' ', <STDIN>;
my ($sockets, %listens) = IO::Select->new;
for (@ports) {
  my ($port, $protocol) = split '/';
  my @options = (LocalPort => $port, Proto => $protocol, $protocol eq 'tcp' ? (Listen => 128, ReuseAddr => 1) : ());
  my $socket = IO::Socket::IP->new(@options, LocalHost => '::', V6Only => 0);
  $socket ||= IO::Socket::IP->new(@options, LocalHost => '0.0.0.0') unless $!{EADDRINUSE};
  unless ($socket) { print "busy $_\n"; next }
  $sockets->add($socket);
  $listens{$socket} = $protocol eq 'tcp';
}
my $listener = fork // die "cannot fork: $!";
unless ($listener) {
  alarm ${lifeSeconds};
  while (my @ready = $sockets->can_read) {
    for my $socket (@ready) {
      if ($listens{$socket}) { $sockets->add($socket->accept // next); next }
      sysread $socket, my $text, 100;
      print "received $1\n" if $text =~ /^\Q$run\E (\d+)$/;
      unless (exists $listens{$socket}) { $sockets->remove($socket); close $socket }
    }
  }
  exit;
}
print "listening\n";
my @senders;
for (split ' ', <STDIN>) {
  my ($number, $address, $port, $protocol, $isSilent) = split '/';
  my $sender = fork // die "cannot fork: $!";
  if ($sender) { push @senders, $sender; next }
  my $socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Proto => $protocol, Timeout => 5) or exit;
  if ($isSilent) { print "connected $number\n"; exit }
  for (1 .. ($protocol eq 'udp' ? 4 : 1)) { send $socket, "$run $number", 0; select undef, undef, undef, 0.25 }
  exit;
}
waitpid $_, 0 for @senders;
print "sent\n";
<STDIN>;
kill 'TERM', $listener;
__END__
`;

export interface Prober {
  readonly name: string;
  readonly server: Pick<Server, 'start'>;
  /** Such as `2377/tcp`. Empty if Skein has the ports: a probe to this host then only connects. */
  readonly listensOn: readonly string[];
}

export interface ProbeResults {
  readonly arrived: ReadonlySet<Probe>;
  /** Ports that other programs have. */
  readonly busy: readonly { readonly host: string; readonly port: string }[];
}

export async function sendProbes(hosts: readonly Prober[], probes: readonly Probe[]): Promise<ProbeResults> {
  const run = randomUUID();
  const sessions = hosts.map((host) => ({ ...host, ...host.server.start('perl', lifeSeconds * 1000) }));
  const isSilent = ({ to }: Probe): boolean =>
    !hosts.some(({ name, listensOn }) => name === to && listensOn.length > 0);
  const wordsFor = (sender: string): string[] =>
    probes.flatMap((probe, number) =>
      probe.from === sender ? [`${number}/${probe.address}/${probe.port}/${Number(isSilent(probe))}`] : [],
    );
  try {
    await allOf(sessions.map((each) => tell(each, `${prober}${run} ${each.listensOn.join(' ')}`, 'listening')));
    await allOf(sessions.map((each) => tell(each, wordsFor(each.name).join(' '), 'sent')));
    await sleep(travelMs);
  } finally {
    for (const { input } of sessions) input.end();
  }
  const outputs = await allOf(sessions.map(async ({ name, ended }) => [name, (await ended).split('\n')] as const));
  const lines = new Map(outputs);
  const hasArrived = (probe: Probe, number: number): boolean | undefined =>
    isSilent(probe)
      ? lines.get(probe.from)?.includes(`connected ${number}`)
      : lines.get(probe.to)?.includes(`received ${number}`);
  return {
    arrived: new Set(probes.filter(hasArrived)),
    busy: hosts.flatMap(({ name, listensOn }) =>
      listensOn.filter((port) => lines.get(name)?.includes(`busy ${port}`)).map((port) => ({ host: name, port })),
    ),
  };
}

/** Sends a line, and waits for the answer. */
function tell({ name, input, output, ended }: Session & Prober, line: string, answer: string): Promise<void> {
  return new Promise((resolve, reject) => {
    let said = '\n';
    output.on('data', (text: string) => {
      said = said.slice(-answer.length - 1) + text;
      if (said.includes(`\n${answer}\n`)) resolve();
    });
    ended.then(() => reject(new CommandError(`${name}: the check of the ports ended early`)), reject);
    input.write(`${line}\n`);
  });
}
