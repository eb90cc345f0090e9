/** Changes of nodes that return when they have taken effect. */
import { CommandError } from '../../../base/command-error.ts';
import type { NodeSpec } from '../../../base/engine-api/index.ts';
import { isConflict } from '../../../base/engine-client/conflicts.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import type { Daemon } from './daemon.ts';
import { problemOf } from './roles.ts';

/** Applies the change to the latest spec. A node's own reports also change its version, so a conflict is usual. */
export async function updateNode(manager: Daemon, id: string, change: (spec: NodeSpec) => NodeSpec): Promise<void> {
  let refusal: EngineError | undefined;
  await manager.until(`cannot update node ${id}`, async (client) => {
    const { Spec, Version } = await client.get(`/nodes/${id}`);
    try {
      await client.send(`/nodes/${id}/update`, {
        query: { version: Version?.Index ?? undefined },
        body: change(Spec ?? {}),
      });
    } catch (error) {
      if (!(error instanceof EngineError) || error.status >= 500 || isConflict(error)) throw error;
      refusal = error;
    }
    return undefined;
  });
  if (refusal) throw new CommandError(refusal.message, 1, { cause: refusal });
}

export function untilHealthy(manager: Daemon, id: string, failure: string): Promise<void> {
  return manager.until(failure, async (client) => problemOf(await client.get(`/nodes/${id}`)));
}

export async function setRole(manager: Daemon, id: string, role: 'manager' | 'worker'): Promise<void> {
  await updateNode(manager, id, (spec) => ({ ...spec, Role: role }));
  await manager.until(`node ${id} has not become a ${role}`, async (client) => {
    const node = await client.get(`/nodes/${id}`);
    // A manager that is down can be demoted, too.
    return role === 'manager' || node.ManagerStatus ? problemOf(node) : undefined;
  });
}

/** Waits until a new manager answers requests itself. */
export function untilManaging(daemon: Daemon): Promise<void> {
  return daemon.until(`${daemon.host.text} does not answer as a manager`, async (client) => {
    await client.list('/nodes');
    return undefined;
  });
}
