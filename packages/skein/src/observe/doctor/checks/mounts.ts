/** Mounts to which a running container cannot write. */
import { printable } from '../../../base/text/printable.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { bytesSize } from '../../../base/text/size.ts';
import { renewCommand } from '../../causes/remedies.ts';
import type { Finding } from '../../model/findings.ts';
import type { MountFacts, MountFault } from '../../model/task-facts.ts';
import { findingKind } from '../kind.ts';
import { mebibytes, type Owner, recreate, sufferer } from './task-advice.ts';

const unwritable = (owner: Owner, { target }: MountFacts) =>
  ({ severity: 'fail', ...sufferer(owner, `cannot write to ${printable(target)}`) }) as const;

const notChecked = findingKind(
  { name: 'mount-unchecked', check: 'programs', reports: 'a mount that does not answer in time (a note)' },
  (owner: Owner, { target }: MountFacts) => ({
    severity: 'note',
    unchecked: ['programs'],
    ...sufferer(owner, 'has mounts that were not checked'),
    seen: `${printable(target)} did not answer in time`,
    remedy: 'run skein doctor again',
  }),
);

const lost = findingKind(
  { name: 'mount-lost', check: 'programs', reports: 'a mount that its plugin has lost' },
  (owner: Owner, mount: MountFacts, reason: string) => ({
    ...unwritable(owner, mount),
    because: printable(`plugin ${mount.plugin} has lost the mount, as it does when it restarts: ${reason}`),
    remedy: `restart the container${owner.service === '' ? ` on ${owner.hostname}` : ''}: ${renewCommand(owner)}`,
  }),
);

const broken = findingKind(
  { name: 'mount-broken', check: 'programs', reports: 'a mount whose server or device fails' },
  (owner: Owner, mount: MountFacts, device: string, reason: string) => ({
    ...unwritable(owner, mount),
    seen: printable(`${device} fails: ${reason}`),
    remedy: printable(`check the server of ${device}, and its way to ${owner.hostname}`),
  }),
);

const readOnly = findingKind(
  { name: 'mount-read-only', check: 'programs', reports: 'a mount that has become read-only' },
  (owner: Owner, mount: MountFacts, device: string) => ({
    ...unwritable(owner, mount),
    seen: printable(`its file system on ${device} has become read-only`),
    remedy: printable(
      `on ${owner.hostname}, look for errors of the disk with dmesg. Repair them before you mount ${mount.source || mount.target} writable again`,
    ),
  }),
);

const full = findingKind(
  {
    name: 'mount-full',
    check: 'programs',
    reports: 'a mount that has less than 2 % and 100 MB free, or is out of inodes',
  },
  (owner: Owner, facts: MountFacts, fault: Extract<MountFault, { kind: 'full' }>) => {
    const [{ hostname }, { target, source }] = [owner, facts];
    const { size, free, inodes, freeInodes } = fault.space;
    const [du, left, seen] =
      fault.lacks === 'space'
        ? ['du -ahx', free, `its file system is full: ${bytesSize(free)} of ${bytesSize(size)} are free`]
        : ['du -hx --inodes', freeInodes, `its file system is out of inodes: ${freeInodes} of ${inodes} are free`];
    const larger = mebibytes(Math.max(2 * size, 2 ** 26));
    const mount = shellWord(`type=tmpfs,target=${target},tmpfs-size=${larger}`);
    const inside = `docker exec ${owner.name} du -a ${shellWord(target)}`;
    const clear = `on ${hostname}, grow the file system or remove files. The largest: ${source ? `${du} ${shellWord(source)}` : inside} | sort -h | tail`;
    const isOwnTmpfs = source === '' && fault.lacks === 'space' && fault.isTmpfs;
    const remedy = isOwnTmpfs
      ? recreate(owner, `--mount-add ${mount}`, target === '/dev/shm' ? `--shm-size ${larger}` : `--mount ${mount}`)
      : clear;
    return {
      ...unwritable(owner, facts),
      ...(left > 0 && { severity: 'warn' }),
      seen,
      remedy: printable(remedy),
    };
  },
);

export function mountFinding(owner: Owner, mount: MountFacts): Finding {
  const { plugin, fault } = mount;
  if (fault.kind === 'unknown') return notChecked(owner, mount);
  if (fault.kind === 'read-only') return readOnly(owner, mount, fault.device);
  if (fault.kind === 'full') return full(owner, mount, fault);
  // A FUSE mount ends with its program, and a new one never reaches a running container.
  if (plugin && fault.reason === 'Transport endpoint is not connected') return lost(owner, mount, fault.reason);
  return broken(owner, mount, fault.device, fault.reason);
}
