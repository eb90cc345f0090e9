/** Format 1 kept a task's service and its open ports only in the agent's database. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { fromBinary } from '@bufbuild/protobuf';
import { errorText } from '../../../index.ts';
import { type Task, TaskSchema } from '../../../swarmkit/gen/objects_pb.js';
import { PortConfig_Protocol, PortConfig_PublishMode, TaskStatusSchema } from '../../../swarmkit/gen/types_pb.js';
import { DamagedState } from '../../damage.ts';

const protocolName = (protocol: PortConfig_Protocol): string => PortConfig_Protocol[protocol].toLowerCase();

/** @returns this host's tasks by ID. @throws DamagedState */
export function readTasks(dataRoot: string): Map<string, Task> {
  const path = join(dataRoot, 'swarm/agent/tasks.db');
  if (!existsSync(path)) return new Map();
  try {
    using database = new DatabaseSync(path, { readOnly: true });
    const rows = database.prepare('SELECT task, status FROM task').all();
    return new Map(
      rows.map((row) => {
        const task = fromBinary(TaskSchema, row.task as Uint8Array);
        return [task.id, { ...task, status: fromBinary(TaskStatusSchema, row.status as Uint8Array) }];
      }),
    );
  } catch (cause) {
    const remedy = 'remove it: a manager sends the tasks again';
    throw new DamagedState([{ path, problem: `is damaged (${errorText(cause)})`, remedy }], { cause });
  }
}

/** @returns the task's service, as a sandbox record of format 2 has it. */
export function serviceOf({ serviceId, serviceAnnotations, endpoint }: Task): object {
  return {
    id: serviceId,
    name: serviceAnnotations?.name ?? '',
    virtualIps: (endpoint?.virtualIps ?? []).map(({ networkId, addr }) => ({ networkId, address: addr })),
    ingressPorts: (endpoint?.ports ?? [])
      .filter(({ publishMode }) => publishMode === PortConfig_PublishMode.INGRESS)
      .map(({ name, protocol, targetPort, publishedPort }) => ({
        name,
        protocol: protocolName(protocol),
        targetPort,
        publishedPort,
      })),
    hidesClients: serviceAnnotations?.labels['skein.ingress.source'] === 'masquerade',
  };
}

/** @returns the task's open ports of mode `host`, with the numbers that this host chose. */
export function openPortsOf({ status }: Task): object[] {
  return (status?.portStatus?.ports ?? []).map(({ protocol, targetPort, publishedPort }) => ({
    protocol: protocolName(protocol),
    containerPort: targetPort,
    hostAddress: '0.0.0.0',
    hostPort: publishedPort,
  }));
}
