import { type Holder, type Labels, warningLines } from '../../base/labels/index.ts';
import type { Context } from '../command/command.ts';

/** For the requests whose answers have no field for warnings. */
export function warnOfLabels({ err }: Context, holder: Holder, name: string, labels: Labels | null | undefined): void {
  for (const line of warningLines(holder, name, labels)) err.write(`${line}\n`);
}
