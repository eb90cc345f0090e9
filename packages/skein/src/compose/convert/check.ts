import { CommandError, prefixErrors } from '../../base/command-error.ts';
import type { Stack } from '../read/load.ts';
import { serviceSpec } from './service.ts';

/** Finds the errors of a deployment that need no daemon to be found. @throws CommandError */
export function checkServices(stack: Stack): void {
  for (const [name, service] of Object.entries(stack.services))
    inService(name, () => {
      checkPortCount(serviceSpec(stack.name, name, stack).EndpointSpec?.Ports ?? []);
      for (const kind of ['secret', 'config'] as const)
        for (const { source } of service[`${kind}s`] ?? [])
          if (!Object.hasOwn(stack[`${kind}s`], source))
            throw new CommandError(`undefined ${kind} ${JSON.stringify(source)}`);
      for (const { source } of service.build?.secrets ?? [])
        if (!Object.hasOwn(stack.secrets, source))
          throw new CommandError(`undefined build secret ${JSON.stringify(source)}`);
    });
}

/** Values in the body of a request (docs/reference/limits.md). */
const maxValues = 100_000;

function checkPortCount(ports: readonly object[]): void {
  if (ports.reduce((sum: number, port) => sum + 1 + Object.keys(port).length, 0) > maxValues)
    throw new CommandError(
      `${ports.length} ports do not fit into one request: publish smaller ranges, or use the network of the host`,
    );
}

/** Runs `work`, and puts the name of a service before its errors. */
export const inService = <Result>(name: string, work: () => Result): Result => prefixErrors(`service ${name}: `, work);
