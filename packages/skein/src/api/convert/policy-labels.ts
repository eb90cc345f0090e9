import { printable } from '../../base/index.ts';
import { egressLabel, isPolicyLabel } from '../../base/policy/index.ts';
import { invalid } from '../errors.ts';

/** An ignored policy label would leave its author believing in protection. @throws SkeinError InvalidArgument */
export function refusePolicyLabels(labels: object, what: string): void {
  const key = Object.keys(labels).find(isPolicyLabel);
  if (key !== undefined)
    throw invalid(
      `the label ${printable(key)} has no effect on ${what}: set it on a service${key === egressLabel ? '' : ' or an overlay network'}`,
    );
}
