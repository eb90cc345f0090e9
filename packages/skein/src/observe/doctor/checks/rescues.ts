/** Tasks that write their data beside their volume, and the volumes in which their nodes keep it. */
import { type RescueAdvice, rescueAdvice } from '../../../base/containers/rescue.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const common = { check: 'services', standsAlone: true } as const;

const texts = ({ service, seen, remedies }: RescueAdvice, node: string) => ({
  seen,
  remedy: remedies.join('; or '),
  about: { services: [service], nodes: [node] },
});

const atRisk = findingKind(
  {
    ...common,
    name: 'data-beside-volume',
    reports: 'a task whose volume is empty, while it has written a database or 10 MB elsewhere',
  },
  (advice: RescueAdvice, node: string) => ({
    severity: 'warn',
    subject: `${advice.slot} writes its data beside its volume`,
    affects: 'these files: backups of the volume lack them',
    ...texts(advice, node),
  }),
);

const rescued = findingKind(
  {
    ...common,
    name: 'data-rescued',
    reports: 'a volume with such files of a former task. It is a note if the service mounts another one, or is gone',
    isAdvice: true,
  },
  (advice: RescueAdvice, node: string, isUrgent: boolean) => ({
    severity: isUrgent ? 'warn' : 'note',
    subject: `a former task of ${advice.slot} wrote its data beside its volume`,
    affects: 'these files: no task sees them',
    ...texts(advice, node),
  }),
);

export function checkRescues(view: View): Finding[] {
  const isJob = (service: string): boolean => view.service(service) !== undefined && !view.service(service)?.replicas;
  const hasOneTask = (service: string): boolean =>
    !view.isRemoved(service) && (view.service(service)?.replicas?.wanted ?? 1) <= 1;
  return view.hosts.flatMap(({ node: { hostname }, rescues = [] }) =>
    rescueAdvice(rescues, hostname, hasOneTask)
      .filter(({ service }) => !view.skips(service, 'services') && !isJob(service))
      .map((advice) =>
        advice.state === 'at risk'
          ? atRisk(advice, hostname)
          : rescued(advice, hostname, advice.state === 'aside' && !view.isRemoved(advice.service)),
      ),
  );
}
