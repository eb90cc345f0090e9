/** Problems of a container's interface. Pure. */
import type { Side } from '../model/trace.ts';
import { type Finding, here, restartCommand } from './wording.ts';

/** @returns undefined if the container's interface is as it should be. */
export function wrongInterface({ node, endpoint, inside }: Side): Finding | undefined {
  if (endpoint === null || inside === null) return undefined;
  const { interfaceName: name, mac, address } = endpoint;
  const { link } = inside;
  const problem =
    link === null
      ? 'does not exist'
      : !link.up
        ? 'is down'
        : link.mac !== mac
          ? `has the MAC address ${link.mac}`
          : inside.hasAddress
            ? undefined
            : `does not have the address ${address}`;
  if (problem === undefined) return undefined;
  const details = link !== null && link.mac !== mac ? [`should be ${mac}`] : undefined;
  return {
    hop: here(node, name, `${name} ${problem}`, details),
    because: 'something in the container, or an administrator, has changed the interface',
    fix: restartCommand(endpoint.name),
  };
}
