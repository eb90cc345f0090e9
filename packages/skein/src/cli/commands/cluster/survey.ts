/** What a host is and has. The survey changes nothing there. */
import { CommandError } from '../../../base/command-error.ts';
import { parseAnswer } from '../../../base/engine-api/common.ts';
import type { Info, SwarmInfo } from '../../../base/engine-api/index.ts';
import type { Context } from '../../command/command.ts';
import { installLock, installSeconds } from './install.ts';
import { installedProgram, type Server, socketPath, waitMark } from './server.ts';

export interface Facts {
  readonly hostname: string;
  readonly system: string;
  /** As dpkg names it. Empty without dpkg. */
  readonly architecture: string;
  readonly glibc: string;
  readonly kernel: string;
  /** Programs, and features of the kernel. */
  readonly lacks: readonly string[];
  readonly freeBytes: number;
  /** By how much its clock is ahead of this machine's, to half a second. */
  readonly clockMs: number;
  readonly addresses: readonly string[];
  /** The interface of each address. */
  readonly links: ReadonlyMap<string, string>;
  readonly docker: 'none' | 'installed' | 'swarm';
  /** Major and minor version of the installed etcd, or else of the one that apt offers. Empty if neither is known. */
  readonly etcd: string;
  /** The version of Skein's package. Empty if it is not installed completely. */
  readonly installed: string;
  /** Whether `apt-mark hold` keeps apt from changing that package. */
  readonly isHeld: boolean;
  /** Whether the daemon answers, and runs the installed program. */
  readonly isCurrent: boolean;
  /** Undefined if no daemon answers. */
  readonly swarm: SwarmInfo | undefined;
  readonly hasSwarmFiles: boolean;
}

export interface Surveyed {
  readonly server: Server;
  readonly facts: Facts;
}

/** An installation that an interrupted run has begun may still go on. */
const surveyMs = (installSeconds + 120) * 1000;

const script = `
[ ! -e ${installLock} ] || flock -w 5 ${installLock} true || {
  echo '${waitMark}waiting for an earlier installation to end'
  flock -w ${installSeconds} ${installLock} true
}
set +e
exec 2>/dev/null
has() { command -v "$1" >/dev/null; }
echo "hostname=$(uname -n)"
echo "kernel=$(uname -r)"
echo "system=$(uname -s)"
(. /etc/os-release && echo "system=$PRETTY_NAME")
echo "architecture=$(dpkg --print-architecture)"
echo "glibc=$(getconf GNU_LIBC_VERSION)"
echo "free=$(df -Pk /usr /var/lib /var/cache | awk 'NR > 1 { print $4 }' | sort -n | head -n 1)"
[ -d /run/systemd/system ] || echo lacks=systemd
for program in apt-get ip perl; do has $program || echo "lacks=$program"; done
# The links vanish with their namespace.
for kind in veth bridge wireguard 'vxlan id 1 dstport 4789'; do
  unshare --net ip link add test type $kind || echo "lacks=\${kind%% *}"
done
[ -d /sys/module/nf_tables ] || modprobe -qn nf_tables || grep -qw nft_do_chain /proc/kallsyms || nft list tables >/dev/null || echo lacks=nftables
# The addresses inside WireGuard are IPv6.
[ -e /proc/net/if_inet6 ] || echo lacks=wireguard
ip -o address show up scope global | sed 's/^/address=/'
if has dockerd || pidof dockerd >/dev/null; then
  echo docker=installed
  if pidof dockerd >/dev/null; then
    timeout 30 docker --host unix:///run/docker.sock info --format '{{.Swarm.LocalNodeState}}' | grep -qxE 'active|pending|locked|error'
  else [ -e /var/lib/docker/swarm/docker-state.json ]; fi && echo docker=swarm
fi
if has etcd; then ETCD_UNSUPPORTED_ARCH=$(dpkg --print-architecture) etcd --version | sed -n 's/^etcd Version: /etcd=/p'
else apt-cache policy etcd-server | sed -n 's/^ *Candidate: /etcd=/p'; fi
dpkg-query --show --showformat '\${db:Status-Status}=\${Version}\\n' skein | grep ^installed=
dpkg-query --show --showformat 'wanted=\${db:Status-Want}\\n' skein
[ -z "$(ls -A /var/lib/skein/swarm)" ] || echo swarmFiles=yes
if systemctl is-active --quiet skein; then
  echo "program=$(${installedProgram} --version)"
  printf 'info=%s\\n' "$(timeout 60 ${installedProgram} --host unix://${socketPath} info --format '{{json .}}')"
fi
# Whole seconds, because uutils' date ignores the width of %3N.
echo "time=$(date +%s)"`;

/** Links of containers and virtual machines, and Skein's tunnel. */
const ownLinks = /^(docker|skein|br-|veth|virbr|lxcbr|lxdbr|cni|podman|flannel)/;

/** @param now this machine's time when the output ended. @throws Error if the output is incomplete. */
export function parseFacts(output: string, now: number): Facts {
  const all = (key: string): string[] => [...output.matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].map(([, v = '']) => v);
  const one = (key: string): string => all(key).at(-1) ?? '';
  if (!one('time')) throw new Error(`the survey's output is incomplete: ${output.slice(-200)}`);
  const info = one('info') ? parseAnswer<Info>(one('info')) : undefined;
  const swarm = info?.Swarm?.LocalNodeState ? info.Swarm : undefined;
  const links = new Map(
    all('address').flatMap((line) => {
      const [, link = '', , address = ''] = line.split(/[\s/]+/);
      return ownLinks.test(link) || / (temporary|deprecated|tentative) /.test(line) ? [] : [[address, link] as const];
    }),
  );
  return {
    hostname: one('hostname'),
    system: one('system'),
    architecture: one('architecture'),
    glibc: one('glibc').replace('glibc ', ''),
    kernel: one('kernel'),
    lacks: all('lacks'),
    freeBytes: Number(one('free')) * 1024,
    clockMs: (Number(one('time')) + 0.5) * 1000 - now,
    addresses: [...links.keys()],
    links,
    docker: (['swarm', 'installed'] as const).find((state) => state === one('docker')) ?? 'none',
    etcd: /^(?:\d+:)?(\d+\.\d+)/.exec(one('etcd'))?.[1] ?? '',
    installed: one('installed'),
    isHeld: one('wanted') === 'hold',
    isCurrent: swarm !== undefined && one('program') === `Skein version ${info?.ServerVersion}`,
    swarm,
    hasSwarmFiles: one('swarmFiles') !== '',
  };
}

export async function survey(server: Server, onWait?: (text: string) => void): Promise<Surveyed> {
  return { server, facts: parseFacts(await server.run(script, surveyMs, onWait), Date.now()) };
}

/** One host after the other, because ssh may ask about each host's key. @throws CommandError that names all failures. */
export async function surveyAll({ out }: Context, servers: readonly Server[]): Promise<Surveyed[]> {
  const hosts: Surveyed[] = [];
  const failures: string[] = [];
  for (const server of servers) {
    try {
      out.write(`${server.name}: checking\n`);
      hosts.push(await survey(server, (text) => out.write(`${server.name}: ${text}\n`)));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      failures.push(error.message);
    }
  }
  if (failures.length > 0) throw new CommandError([...failures, 'Nothing was changed.'].join('\n'));
  return hosts;
}
