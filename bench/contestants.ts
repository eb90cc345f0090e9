/** The engines that are measured. `bare` is the same work without any engine: the kernel alone. */
export const contestants = {
  skein: 'Skein',
  dockerd: 'dockerd',
  bare: 'bare host',
  'skein-variant': 'Skein with flags',
} as const;
export type Contestant = keyof typeof contestants;
