import { CommandError } from '../../base/command-error.ts';
import { linksLabel } from '../../base/containers/compose-labels.ts';
import type { Labels } from '../../base/engine-api/index.ts';
import type { ComposeService } from '../read/schema.ts';
import { serviceName } from './scope.ts';

/**
 * An alias on the network would not do: two services may use one alias for different databases.
 * @returns the container label for the aliases in `links`. @throws CommandError
 */
export function linkLabels(stack: string, { links = [] }: ComposeService): Labels {
  const targets = new Map<string, string>();
  for (const link of links) {
    const [target = '', alias = target] = link.split(/:(.*)/s, 2);
    if (alias === target) continue;
    if (!/^[\w.-]+$/.test(alias))
      throw new CommandError(
        `invalid link ${JSON.stringify(link)}: write SERVICE:ALIAS, with a host name as the alias`,
      );
    const other = targets.get(alias) ?? target;
    if (other !== target)
      throw new CommandError(`links give ${other} and ${target} the alias ${alias}: keep one of them`);
    targets.set(alias, target);
  }
  const entries = [...targets].map(([alias, target]) => `${serviceName(stack, target)}:${alias}`);
  return entries.length > 0 ? { [linksLabel]: entries.sort().join(',') } : {};
}
