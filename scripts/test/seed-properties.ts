/** Loaded before each test file, so that property tests draw the same values in every run. */
import * as fc from 'fast-check';
import { testSeed } from '../../packages/skein/src/base/testing.ts';

fc.configureGlobal({ seed: testSeed() });
