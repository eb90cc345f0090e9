/** The repairs of Skein's links on this host, and the links that are still damaged. */
import { type LinkIncident, type LinkReport, linkDeleted } from '../../net/links/index.ts';
import type { LinkFacts, LinkIncidentFacts } from '../model/link-facts.ts';

export function linkFacts({ repairs, faults }: LinkReport): LinkFacts {
  return {
    repairs: repairs.map(factsOf),
    faults: faults.map((fault) => ({
      ...factsOf(fault),
      error: fault.error ?? '',
      isDeleted: fault.damage.includes(linkDeleted),
    })),
  };
}

function factsOf({ link, alias, place, bridge, damage, time }: LinkIncident): LinkIncidentFacts {
  return { link, place, bridge, containerId: /:([0-9a-f]{64})$/.exec(alias)?.[1], damage, time };
}
