/** The job that stands for a swarm's service. Everything that it leaves out has Nomad's default. */
import { sleeper } from '../swarm.ts';

/** Nomad pulls the tag `latest` for each task, and the lab has no registry. */
export const image = 'ubuntu:bench';

export interface JobWish {
  readonly name: string;
  /** undefined means one task on each host. */
  readonly replicas?: number;
  /** By default, it only waits for the stop signal. */
  readonly command?: readonly string[];
  readonly host?: { readonly is: '=' | '!='; readonly name: string };
  /** A port of the task's host, which leads to the task's port 80. */
  readonly port?: number;
  /** A new one replaces the tasks, like `docker service update --force`. */
  readonly revision?: number;
}

export function jobOf({ name, replicas, command = sleeper, host, port, revision = 0 }: JobWish): object {
  const task = {
    Name: name,
    Driver: 'docker',
    Config: { image, args: command, ...(port !== undefined && { ports: ['http'] }) },
    Env: { REVISION: String(revision) },
  };
  const networks = port === undefined ? [] : [{ ReservedPorts: [{ Label: 'http', Value: port, To: 80 }] }];
  return {
    ID: name,
    Type: replicas === undefined ? 'system' : 'service',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: Nomad interpolates it.
    Constraints: host ? [{ LTarget: '${node.unique.name}', Operand: host.is, RTarget: host.name }] : [],
    TaskGroups: [{ Name: name, Count: replicas ?? 1, Networks: networks, Tasks: [task] }],
  };
}
