/** The engines that are measured. `bare` is the same work without any engine: the kernel alone. */
export const contestants = {
  skein: 'Skein',
  dockerd: 'dockerd',
  nomad: 'Nomad',
  bare: 'bare host',
  'skein-variant': 'Skein with flags',
  'skein-uncached': 'Skein without the flow cache',
  'bare-stateful': 'bare host with a firewall',
} as const;
export type Contestant = keyof typeof contestants;
