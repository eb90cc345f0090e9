/** Finds and compiles the BPF programs. */
import { execFileSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { resolve } from 'node:path';

const sources = resolve(import.meta.dirname, '../../packages/skein/src');
/** Paths without `.c`. */
export const programs = globSync('**/*.bpf.c', { cwd: sources }).map((file) => resolve(sources, file.slice(0, -2)));

/** The kernel's headers are for one machine type, under Debian's name of it. */
const headers = { x64: 'x86_64-linux-gnu', arm64: 'aarch64-linux-gnu' }[process.arch as string] ?? process.arch;
// Version 3 of the instructions (Linux 5.12): atomic additions that say what was there.
const options = ['-target', 'bpf', '-mcpu=v3', '-O2', '-Wall', '-Wextra', '-Werror', `-I/usr/include/${headers}`];

/** @returns clang's output. @throws Error if it fails. Its messages go to standard error. */
export const clang = (words: readonly string[], input = ''): Buffer =>
  execFileSync('clang', [...options, ...words, '-o', '-'], { input, stdio: ['pipe', 'pipe', 'inherit'] });

export const compile = (file: string): Buffer => clang(['-c', file]);
