/** programs: what the BPF programs that forward packets share. `frames.h` and `translate.h` have their part in C. */
export { attachedProgram } from './attached.ts';
export { Bytes } from './bytes.ts';
export { MeshLease } from './mesh-lease.ts';
export { sweep } from './sweep.ts';
