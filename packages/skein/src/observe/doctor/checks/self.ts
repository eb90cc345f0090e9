/** The doctor itself. */

import type { CheckName } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';

export const doctorFails = findingKind(
  { name: 'doctor-fails', check: 'host', reports: 'a run of the doctor in the background that has failed (a note)' },
  (unchecked: readonly CheckName[], seen: string) => ({
    severity: 'note',
    unchecked,
    subject: 'the doctor cannot run its checks',
    seen,
    remedy: 'skein doctor',
  }),
);
