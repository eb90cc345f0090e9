import type { ContainerFacts } from '../model/facts.ts';

export const renewCommand = ({ service, name }: Pick<ContainerFacts, 'service' | 'name'>): string =>
  service === '' ? `docker restart ${name}` : `docker service update --force ${service}`;
