import { test } from 'node:test';
import { cutPowerInMoves } from './power.ts';

test('a move survives a power cut of its source or its target before the target is valid', (context) =>
  cutPowerInMoves(context, ['copying', 'stopping']));
