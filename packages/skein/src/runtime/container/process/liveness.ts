import { readFileSync } from 'node:fs';

/** The kernel sets this flag before a process loses its files and namespaces (linux/sched.h: PF_EXITING). */
const exitingFlag = 0x4;

/** @returns how far a process has come in exiting (proc_pid_stat(5)). A zombie is gone. */
export function livenessOf(pid: number): 'alive' | 'exiting' | 'gone' {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return 'gone';
  }
  const [state, , , , , , flags] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  if (state === 'Z' || state === 'X') return 'gone';
  return Number(flags) & exitingFlag ? 'exiting' : 'alive';
}
