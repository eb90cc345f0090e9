/** Puts Skein's package on a host, and installs it. Both steps may be interrupted and repeated. */
import { hash } from 'node:crypto';
import { posix } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { shellWord } from '../../../base/text/shell-word.ts';
import { type Package, readPackage } from './deb.ts';
import { installedProgram, type Server, socketPath, waitMark } from './server.ts';

export const installLock = '/run/skein-install.lock';
export const installSeconds = 30 * 60;
/** Has the last two packages, so that a failed upgrade has a way back. */
export const packageDirectory = '/var/cache/skein';
const log = `${packageDirectory}/install.log`;
const uploadMs = 2 * 60 * 60_000;
const checkMs = 120_000;
const chunkBytes = 256 * 1024;

const pathOf = ({ version, architecture }: Pick<Package, 'version' | 'architecture'>): string =>
  `${packageDirectory}/skein_${version}_${architecture}.deb`;

/** Copies the package to the host, unless it is there. */
export async function upload(server: Server, deb: Package, onProgress: (percent: number) => void): Promise<void> {
  const path = shellWord(pathOf(deb));
  const part = `${packageDirectory}/upload.part`;
  const matches = (file: string): string =>
    `echo ${hash('sha256', deb.bytes)}\\ \\ ${file} | sha256sum --check --status`;
  const found = await server.run(
    `install -d ${packageDirectory}; if ${matches(path)}; then echo complete; fi`,
    checkMs,
  );
  if (/^complete$/m.test(found)) return;
  function* chunks(): Iterable<Buffer> {
    for (let at = 0; at < deb.bytes.length; at += chunkBytes) {
      onProgress(Math.floor((100 * at) / deb.bytes.length));
      yield deb.bytes.subarray(at, at + chunkBytes);
    }
  }
  const { input, ended } = server.start(`dd of=${part} bs=64k status=none`, uploadMs);
  // If a write fails, ssh tells why.
  await Promise.all([ended, pipeline(chunks(), input).catch(() => ended)]);
  const damaged = 'echo the package was damaged on its way >&2; exit 1';
  await server.run(`${matches(part)} || { ${damaged}; }\nchmod 644 ${part}\nmv ${part} ${path}`, checkMs);
}

/** @returns the package that `upload` has left on a host, or undefined if it is missing or dpkg cannot unpack it. */
export async function packageOn(
  server: Server,
  wanted: Pick<Package, 'version' | 'architecture'>,
): Promise<Package | undefined> {
  const path = pathOf(wanted);
  const { input, output, ended } = server.start('sh -s', uploadMs);
  const file = shellWord(path);
  input.end(`if dpkg-deb --fsys-tarfile ${file} >/dev/null 2>&1; then echo begin; base64 ${file}; fi`);
  // A login shell may print something first.
  const [, [, encoded]] = await Promise.all([ended, text(output).then((all) => all.split(/^begin$/m))]);
  return encoded ? await readPackage(`${server.name}:${path}`, Buffer.from(encoded, 'base64')) : undefined;
}

/**
 * Lets an uploaded package's daemon check the host's configuration, with the flags of the running one. The package's postinst
 * does so, too, but only when other hosts may have the new version already.
 */
export async function checkConfiguration(server: Server, deb: Package): Promise<void> {
  // /var and /tmp may be mounted with noexec.
  const unpacked = '/usr/lib/skein-check';
  const script = `
rm -rf ${unpacked}
trap 'rm -rf ${unpacked}' EXIT
dpkg-deb --extract ${shellWord(pathOf(deb))} ${unpacked}
pid=$(systemctl show --property MainPID --value skein.service)
{ [ "$pid" = 0 ] || sed -z '1,/^daemon$/d' "/proc/$pid/cmdline"; } | xargs -0 ${unpacked}/usr/lib/skein/bin/skein daemon --validate`;
  await server.run(script, installSeconds * 1000);
}

/** A new server runs apt by itself at first. `apt-get update` does not wait for it. If a source fails, the installation decides. */
const updateLists = `
if command -v cloud-init; then
  printf 'waiting for cloud-init '
  timeout 600 cloud-init status --wait || true
fi
for attempt in $(seq 120); do
  [ $attempt != 1 ] || echo 'running apt-get update'
  said=$(apt-get update 2>&1) || true
  echo "$said"
  echo "$said" | grep 'Could not get lock' || break
  sleep 5
done`;

const etcdPreset = '/run/systemd/system-preset/00-skein.preset';

/** The daemon starts its own etcd, so the package's service must not run. Older systems ignore the preset, and start it. */
const withEtcd = `
if ! command -v etcd; then
  mkdir -p ${posix.dirname(etcdPreset)}
  echo 'disable etcd.service' >${etcdPreset}
  trap 'rm ${etcdPreset}; ! command -v etcd >/dev/null || systemctl disable --quiet --now etcd.service || exit 1' EXIT
  set -- "$@" etcd-server
fi`;

/** A user who logs in without being root needs the API's socket. */
const admitUser = `
if [ -n "$SUDO_USER" ] && [ "$SUDO_USER" != root ]; then
  groupadd --force --system docker
  usermod --append --groups docker "$SUDO_USER"
  for socket in ${socketPath} /run/docker.sock; do [ ! -e $socket ] || chgrp docker $socket; done
fi`;

/** @returns a script that shows a log's last line every five seconds, until its shell ends. apt names there who has its lock. */
export const reportingOn = (file: string): string => `
while sleep 5 >/dev/null; do
  printf '${waitMark}%s\\n' "$(tail -c 2000 ${file} | tr '\\r' '\\n' | grep . | tail -n 1 | cut -c -160)"
done 2>/dev/null &
trap "kill $! || true" EXIT`;

/** Installs an uploaded package. When this returns, the daemon runs that version. */
export async function install(
  server: Server,
  deb: Package,
  { needsEtcd, onWait }: { needsEtcd: boolean; onWait: (text: string) => void },
): Promise<void> {
  const steps = `
set -e
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
set -- ${shellWord(pathOf(deb))}
${needsEtcd ? withEtcd : ''}
${admitUser}
if ! planned=$(apt-get install --simulate "$@") || echo "$planned" | grep ^Inst | grep -v '^Inst skein '; then
  ${updateLists}
fi
[ -z "$(ls /var/lib/dpkg/updates)" ] || dpkg --force-confold --configure --pending || true
apt-get install --yes --no-remove -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold "$@"
systemctl enable skein
# policy-rc.d may have kept the package from starting the daemon.
runs() {
  systemctl is-active --quiet skein &&
    [ "$(${installedProgram} --version)" = "$(timeout 90 ${installedProgram} --host unix://${socketPath} version --format 'Skein version {{.Server.Version}}')" ]
}
runs || { systemctl restart skein && runs; } || { journalctl _SYSTEMD_UNIT=skein.service --lines 8 --output cat --no-pager; exit 1; }
touch "$1"
ls -t ${packageDirectory}/skein_*.deb | tail -n +3 | xargs rm -f`;
  // The output goes to a file, so that dpkg completes its work if the connection ends.
  const script = `
${reportingOn(log)}
flock --close -w ${installSeconds} ${installLock} sh -c ${shellWord(`exec >${log} 2>&1${steps}`)} && exit
echo 'the installation failed. ${log} ends with:' >&2
tail -n 15 ${log} >&2
exit 1`;
  await server.run(script, 2 * installSeconds * 1000, onWait);
  await server.endSharing(checkMs);
}
