/** The sections in the order in which they run. To add one, add it here. */
import type { Section } from '../types.ts';
import { api } from './api.ts';
import { cli } from './cli.ts';
import { cluster } from './cluster.ts';
import { dns } from './dns.ts';
import { doctor } from './doctor.ts';
import { everyday } from './everyday.ts';
import { growth } from './growth.ts';
import { http } from './http.ts';
import { managers } from './managers.ts';
import { many } from './many.ts';
import { ordinary } from './ordinary.ts';
import { policy } from './policy.ts';
import { pulls } from './pulls.ts';
import { scale } from './scale.ts';
import { start } from './start.ts';
import { successor } from './successor.ts';
import { traffic } from './traffic.ts';
import { vip } from './vip.ts';

export const sections: readonly Section[] = [
  traffic,
  policy,
  http,
  dns,
  everyday,
  cli,
  api,
  start,
  many,
  vip,
  ordinary,
  pulls,
  successor,
  managers,
  cluster,
  doctor,
  growth,
  scale,
];
