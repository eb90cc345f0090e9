/** Containers for tests. */
import { newHexId } from '../../../base/index.ts';
import { defaultHostConfig } from '../defaults.ts';
import type { ContainerConfig, ContainerCreate, ContainerFile, HostConfig } from '../types.ts';

export { defaultHostConfig };

/** Settings of a test container besides its command. */
export interface TestSettings {
  readonly config?: Partial<ContainerConfig>;
  readonly host?: Partial<HostConfig>;
  readonly files?: ContainerFile[];
}

/** @returns a container with a new ID and name. */
export function containerOf(
  command: string[],
  { image, networkNamespace, config, host, files }: TestSettings & { image: string; networkNamespace: string },
): ContainerCreate {
  const id = newHexId();
  return {
    id,
    name: `c-${id.slice(0, 8)}`,
    config: {
      Hostname: '',
      User: '',
      Cmd: command,
      Entrypoint: null,
      Env: [],
      WorkingDir: '',
      Image: image,
      Labels: { purpose: 'test' },
      Tty: false,
      OpenStdin: false,
      ...config,
    },
    hostConfig: { ...defaultHostConfig, ...host },
    networkNamespace,
    hosts: '127.0.0.1\tlocalhost\n10.0.9.3\tthe-host\n',
    resolvConf: 'nameserver 127.0.0.11\n',
    ...(files && { files }),
  };
}
