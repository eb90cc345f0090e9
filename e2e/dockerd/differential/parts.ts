import { combinations } from './combinations.ts';
import type { Part } from './part.ts';
import { processes } from './processes.ts';
import { userChain } from './user-chain.ts';

export const parts: readonly Part[] = [processes, userChain, combinations];
