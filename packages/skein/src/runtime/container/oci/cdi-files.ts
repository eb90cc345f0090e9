/** Finds devices in the files of the Container Device Interface, which vendors' tools write (CDI specification 1.0). */
import { join } from 'node:path';
import { parse } from 'yaml';
import * as z from 'zod';
import { errorText, invalid, type SkeinError } from '../../../base/index.ts';
import { userFiles } from '../user-paths/index.ts';

const list = <T extends z.ZodType>(item: T) =>
  z
    .array(item)
    .nullish()
    .transform((items) => items ?? []);
const path = z.string().startsWith('/');
const number = z.int().min(0).optional();
const variables = list(z.string().regex(/^[^=]+=/));

const hookNames = ['prestart', 'createRuntime', 'createContainer', 'startContainer', 'poststart', 'poststop'] as const;

const editsShape = z.looseObject({
  env: variables,
  deviceNodes: list(
    z.object({
      path,
      hostPath: path.optional(),
      type: z.enum(['b', 'c']).optional(),
      major: number,
      minor: number,
      fileMode: number,
      permissions: z
        .string()
        .regex(/^(?:[rwm]*|none)$/)
        .optional(),
      uid: number,
      gid: number,
    }),
  ),
  mounts: list(
    z.object({ hostPath: z.string(), containerPath: path, type: z.string().optional(), options: list(z.string()) }),
  ),
  hooks: list(z.object({ hookName: z.enum(hookNames), path, args: list(z.string()), env: variables, timeout: number })),
  additionalGids: list(z.int().min(0)),
});

const fileShape = z.object({
  cdiVersion: z.string(),
  kind: z.string(),
  devices: z.array(z.object({ name: z.coerce.string(), containerEdits: editsShape })),
  containerEdits: editsShape.optional(),
});

/** The changes that a container needs in order to use a device. */
export type CdiEdits = z.output<typeof editsShape>;

interface Described {
  readonly path: string;
  /** Those that all devices of the file share, then the device's own. */
  readonly edits: readonly CdiEdits[];
  /** Another file of the same directory with this name. */
  readonly rival?: string;
}

/**
 * Reads the files anew, because devices come and go.
 * @param directories later ones take precedence.
 * @throws SkeinError InvalidArgument for a device that is unknown, ambiguous, or needs what Skein cannot do.
 */
export async function cdiEdits(names: readonly string[], directories: readonly string[]): Promise<CdiEdits[]> {
  const problems: string[] = [];
  const known = new Map<string, Described>();
  for (const directory of directories) for (const entry of await devicesIn(directory, problems)) known.set(...entry);
  const edits = names.flatMap((name) => {
    const refuse = (why: string): SkeinError => invalid(`CDI device ${name}: ${why}`);
    const found = known.get(name);
    if (!found) {
      const remedy = 'describe it with its vendor\'s tool, such as "nvidia-ctk cdi generate"';
      throw refuse([`no file in ${directories.join(' or ')} has it: ${remedy}`, ...problems].join('; '));
    }
    if (found.rival) throw refuse(`both ${found.rival} and ${found.path} have it: remove one`);
    const unknown = found.edits.flatMap(Object.keys).find((key) => !(key in editsShape.shape));
    if (unknown) throw refuse(`Skein cannot apply ${unknown}: remove it from ${found.path}`);
    return found.edits;
  });
  return [...new Set(edits)];
}

/** @param problems gets a sentence for each file that cannot be read. One vendor's damaged file must not stop the others. */
async function devicesIn(directory: string, problems: string[]): Promise<Map<string, Described>> {
  const found = new Map<string, Described>();
  for (const file of (await userFiles.list(directory)).filter((name) => /\.(?:json|yaml)$/.test(name)).sort()) {
    const path = join(directory, file);
    try {
      const { kind, devices, containerEdits: shared } = fileShape.parse(parse(String(await userFiles.read(path))));
      for (const { name, containerEdits } of devices) {
        const rival = found.get(`${kind}=${name}`)?.path;
        found.set(`${kind}=${name}`, {
          path,
          edits: shared ? [shared, containerEdits] : [containerEdits],
          ...(rival && { rival }),
        });
      }
    } catch (error) {
      const reason = error instanceof z.ZodError ? z.prettifyError(error) : errorText(error);
      problems.push(`${path} cannot be read: ${reason.replaceAll(/\s+/g, ' ')}`);
    }
  }
  return found;
}
