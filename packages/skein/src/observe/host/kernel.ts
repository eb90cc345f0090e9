/** What the kernel has only so much of. The tables of the network are in `facts/host.ts`. */

import { closeSync, readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import type { NetworkNamespace } from '@skein/netlink';
import { descriptorLimit, openDescriptors } from '../../base/host/descriptor-limit.ts';
import { ignoring } from '../../base/index.ts';
import { bytesSize } from '../../base/text/size.ts';
import { watchDirectory } from '../../runtime/container/index.ts';
import type { HostProblem, HostUsage } from '../model/host.ts';

const warningShare = 0.8;
/** The start of a container needs fewer threads and files than this. */
const needed = 50;
/** Memory is short below the share, on large hosts below `bytes`. No task starts with less than `least`. */
const memoryLimits = { share: 0.05, bytes: 512 * 2 ** 20, least: 32 * 2 ** 20 } as const;
/** Busy processors alone are no problem. They are if programs have waited for them during this share of the last minute. */
const processorLimits = { busy: 0.9, waiting: 0.5 } as const;

/** ENOENT and ENOTSUP: the kernel lacks the feature, or has it turned off. */
const textOf = (file: string): string => ignoring(['ENOENT', 'ENOTSUP'], () => readFileSync(file, 'utf8')) ?? '';
const sysctl = (name: string): number => Number.parseInt(textOf(`/proc/sys/${name.replaceAll('.', '/')}`), 10);
const raise = (setting: string): string => `sysctl -w ${setting}=${2 * sysctl(setting)}`;

const restart =
  'systemctl restart skein # containers keep running. If it happens again, raise LimitNOFILE of that unit';

interface Limit {
  readonly name: string;
  readonly used: number;
  readonly limit: number;
  readonly remedy: string;
  /** What needs it, if tasks do not. */
  readonly affects?: string;
  readonly resource?: 'threads';
}

function limits(): Limit[] {
  const limited = (name: string, used: number, setting: string) => ({
    name,
    used,
    limit: sysctl(setting),
    remedy: raise(setting),
  });
  const threads = Number(/\/(\d+)/.exec(textOf('/proc/loadavg'))?.[1]);
  return [
    {
      ...limited(
        'threads',
        threads,
        sysctl('kernel.pid_max') < sysctl('kernel.threads-max') ? 'kernel.pid_max' : 'kernel.threads-max',
      ),
      resource: 'threads',
    },
    limited('open files', sysctl('fs.file-nr'), 'fs.file-max'),
    {
      ...limited('terminals', sysctl('kernel.pty.nr'), 'kernel.pty.max'),
      affects: 'logins, and containers with a terminal',
    },
    { ...limited('slots for asynchronous I/O', sysctl('fs.aio-nr'), 'fs.aio-max-nr'), affects: 'databases that start' },
    {
      name: 'file descriptors for skeind',
      used: openDescriptors(),
      limit: descriptorLimit(),
      remedy: restart,
    },
  ];
}

/** Without a descriptor, the daemon cannot even read its limit. */
export const noDescriptor = (): HostProblem => ({
  level: 'unfit',
  subject: 'it has no file descriptors for skeind left',
  cause: 'skeind cannot open a file (EMFILE)',
  remedy: restart,
});

export function limitProblem({ name, used, limit, remedy, ...rest }: Limit): HostProblem | undefined {
  const isOut = limit - used < needed;
  if (!isOut && !(used > warningShare * limit)) return undefined;
  const level = isOut && !rest.affects ? 'unfit' : 'risk';
  return {
    level,
    subject: `it has ${isOut ? 'no' : 'few'} ${name} left`,
    cause: `${used} of ${limit} are in use`,
    remedy,
    ...rest,
  };
}

export const limitProblems = (): HostProblem[] => limits().flatMap((limit) => limitProblem(limit) ?? []);

/** The kernel does not say how many are in use, so this tries to get one. */
export function inotifyProblems(): HostProblem[] {
  const lack = (what: string): HostProblem => ({
    level: 'risk',
    subject: `it has no inotify ${what} left`,
    affects: 'programs of root that watch files fail with "too many open files" or "no space left"',
    cause: `root has all ${sysctl(`fs.inotify.max_user_${what}`)} that a user may have`,
    remedy: raise(`fs.inotify.max_user_${what}`),
  });
  try {
    closeSync(watchDirectory('/'));
    return [];
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EMFILE' && code !== 'ENOSPC') throw error;
    return [lack(code === 'EMFILE' ? 'instances' : 'watches')];
  }
}

export function memoryOf(): HostUsage['memory'] & { readonly freeSwap: number } {
  const text = textOf('/proc/meminfo');
  const bytes = (name: string): number => Number(new RegExp(`^${name}: +(\\d+)`, 'm').exec(text)?.[1]) * 1024;
  return { total: bytes('MemTotal'), available: bytes('MemAvailable'), freeSwap: bytes('SwapFree') };
}

export function memoryProblems({ total, available, freeSwap }: ReturnType<typeof memoryOf>): HostProblem[] {
  const isOut = available + freeSwap < memoryLimits.least;
  if (!isOut && available >= Math.min(memoryLimits.share * total, memoryLimits.bytes)) return [];
  return [
    {
      level: isOut ? 'unfit' : 'risk',
      subject: `it has ${isOut ? 'no' : 'little'} memory left`,
      affects: 'the kernel kills programs when the memory ends',
      cause: `${bytesSize(available)} of ${bytesSize(total)} are available`,
      remedy: 'stop or limit the programs that take most: top -o RES',
      resource: 'memory',
    },
  ];
}

/** @returns the share of the last minute in which programs waited for a processor. Without PSI, the load average tells. */
export function waitingShare(processors: number): number {
  const percent = /^some .*avg60=(\S+)/.exec(textOf('/proc/pressure/cpu'))?.[1];
  return percent === undefined ? 1 - processors / Math.max(processors, loadavg()[0] ?? 0) : Number(percent) / 100;
}

export function processorProblems({ count, busy }: HostUsage['cpu'], waitingOf = waitingShare): HostProblem[] {
  if (busy === null || busy < processorLimits.busy) return [];
  const waiting = waitingOf(count);
  if (waiting < processorLimits.waiting) return [];
  const percent = (share: number): string => `${Math.round(share * 100)} %`;
  return [
    {
      level: 'risk',
      subject: 'its processors are overloaded',
      affects: 'all programs on it are slow',
      cause: `they are ${percent(busy)} busy, and programs waited for them during ${percent(waiting)} of the last minute`,
      remedy: 'stop or limit the programs that take most: top',
      resource: 'processors',
    },
  ];
}

/** @returns how many packets rp_filter has dropped, as `nstat -a TcpExtIPReversePathFilter` shows. */
export function reversePathDrops(host: NetworkNamespace): number {
  const text = host.run(() => readFileSync('/proc/thread-self/net/netstat', 'utf8'));
  const [names = [], values = []] = text.split('\n').map((line) => line.split(' '));
  return Number(values[names.indexOf('IPReversePathFilter')] ?? 0);
}
