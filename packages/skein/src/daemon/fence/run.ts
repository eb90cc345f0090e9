/** `skein keeper-fence`: stops the host's writers when it is cut off. It is a process of its own, because the daemon may be dead then. */
import { writeSync } from 'node:fs';
import { nameProcess } from '../../base/host/processes.ts';
import { createLogger, ignoring } from '../../base/index.ts';
import { anyAnswers, untilIsolated } from '../../base/network/isolation.ts';
import { hostClock, readLease, readyDescriptor } from './lease.ts';
import { hostProbe } from './probe.ts';
import { isPresent, stopWriters } from './stop.ts';

export async function runFence([execRoot = '']: readonly string[]): Promise<never> {
  nameProcess('skein-fence');
  const [logger, probe] = [createLogger('info'), hostProbe(execRoot)];
  const read = () => {
    const lease = readLease(execRoot);
    return lease?.pid === process.pid && lease.writers.some(isPresent) ? lease : undefined;
  };
  // The daemon may be gone already.
  ignoring(['EPIPE'], () => writeSync(readyDescriptor, '\n'));
  const lease = await untilIsolated(read, probe, hostClock);
  if (lease) {
    const { witnesses, writers } = lease;
    logger.warn({ witnesses, writers }, 'this host is cut off: killing its writers of shared storage');
    await stopWriters(writers, async () => !(await anyAnswers(probe, witnesses)), logger);
  }
  process.exit(0);
}
