/** Starts Nomad's agent on a lab host. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../../../e2e/support/cluster.ts';
import { condaProgram } from '../../../e2e/support/conda.ts';
import { dockerdSocket } from '../../../e2e/support/dockerd.ts';

export const nomadProgram = condaProgram('nomad').path;
/** The only server. It also runs tasks, as a swarm's manager does. */
export const serverHost = 'node1';
/** They would ask the metadata addresses of cloud providers. */
const cloudFingerprinters = ['env_aws', 'env_gce', 'env_azure', 'env_digitalocean'];

/** The agent ends with the lab. Its log is `nomad.log` in the host's directory. */
export async function startAgent({ lab }: Cluster, name: string): Promise<void> {
  if (!existsSync(nomadProgram))
    throw new Error('Nomad is missing: put micromamba on the PATH, and run "sh scripts/setup.sh --bench"');
  const host = lab.host(name);
  const addressOf = (wanted: string) => lab.hosts().find((each) => each.name === wanted)?.address;
  const address = addressOf(name);
  const file = join(host.paths.data, 'nomad.hcl');
  writeFileSync(
    file,
    `data_dir = "${join(host.paths.data, 'nomad')}"
disable_update_check = true
advertise {
  http = "${address}"
  rpc = "${address}"
  serf = "${address}"
}
server {
  enabled = ${name === serverHost}
  bootstrap_expect = 1
}
client {
  enabled = true
  servers = ["${addressOf(serverHost)}"]
  options = { "fingerprint.denylist" = "${cloudFingerprinters.join(',')}" }
}
`,
  );
  const command = ['env', `DOCKER_HOST=${dockerdSocket}`, nomadProgram, 'agent', `-config=${file}`];
  await host.start(command, join(lab.paths.run, name, 'nomad.log'));
}
