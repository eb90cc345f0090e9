/** A step of the build: fails if a struct in a BPF map and its TypeScript code disagree. */
import { basename } from 'node:path';
import { programs } from './compile.ts';
import { layoutProblems } from './layouts.ts';
import { layouts } from './samples.ts';

for (const program of programs) {
  for (const problem of layoutProblems(`${program}.c`, layouts[basename(program, '.bpf')] ?? { samples: [] })) {
    console.error(`${program}.c: ${problem}`);
    process.exitCode = 1;
  }
}
