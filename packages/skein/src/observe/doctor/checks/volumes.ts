/** Whether a slot runs without the data that it had, or that its user may expect, or beside another writer. */
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

export const checkVolumes = (view: View): Finding[] => [
  ...leftVolumes(view),
  ...doubtfulVolumes(view),
  ...undeclaredWriters(view),
];

function leftVolumes(view: View): Finding[] {
  return (view.snapshot.cluster?.leftVolumes ?? [])
    .filter(({ service }) => !view.skips(service, 'services'))
    .map(({ slot, volume, old, now }) => ({
      check: 'services',
      severity: 'warn',
      subject: `${slot} runs on a new volume ${volume}`,
      affects: `what ${slot} wrote on ${old}: it is still there, but not on ${now}`,
      cause: `${old} could not run the task, so it started on ${now}`,
      remedy: `return to the old data: skein volume assign --from ${now} ${volume} ${old}; or keep the new: skein volume assign --from ${now} ${volume} ${now}`,
    }));
}

function doubtfulVolumes(view: View): Finding[] {
  return (view.snapshot.cluster?.doubtfulVolumes ?? [])
    .filter(({ service }) => !view.skips(service, 'services'))
    .map(({ slot, volume, node, other, why }) => {
      const assign = `skein volume assign --from ${node} ${volume}`;
      return why === 'newer'
        ? {
            check: 'services',
            severity: 'fail',
            subject: `${slot} has an outdated copy of volume ${volume}`,
            affects: `what was written on ${other}: it is still there, but not on ${node}. No new task starts meanwhile`,
            cause: `${other} has a newer copy that the managers did not know of, as after the restore of their backup`,
            remedy: `use the newer copy: ${assign} ${other}; or keep the older one: ${assign} ${node}`,
          }
        : {
            check: 'services',
            severity: 'warn',
            subject: `${slot} has got a new volume ${volume} on ${node}`,
            affects: `what volume ${volume} has on ${other}: ${slot} does not see it`,
            cause: `${other} could not be asked, could not run the task, or has the copy of another writer`,
            remedy: `use that copy: ${assign} ${other}; or keep both: ${assign} ${node}`,
          };
    });
}

function undeclaredWriters(view: View): Finding[] {
  return (view.snapshot.cluster?.undeclaredWriters ?? [])
    .filter(({ service }) => !view.skips(service, 'services'))
    .map(({ slots, where, remedy }) => ({
      check: 'services',
      severity: 'warn',
      subject: `${slots.join(' and ')} both write to ${where}`,
      affects: 'the files there: two writers destroy a database',
      cause: 'Skein has no record of a stack file that declares both, and their labels do not ask to share',
      remedy,
    }));
}
