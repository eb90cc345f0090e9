/** The stored networks of this host. */
import { join } from 'node:path';
import * as z from 'zod';

const strings = z.record(z.string(), z.string());
export const configNetworkShape = z.looseObject({
  id: z.string(),
  name: z.string(),
  labels: strings,
  options: strings,
});
const networkShape = configNetworkShape.extend({ subnet: z.string(), gateway: z.string() });

export const nodeNetworkRecords = (directory: string) => ({
  networks: { directory, shape: networkShape },
  configs: { directory: join(directory, 'configs'), shape: configNetworkShape },
});
