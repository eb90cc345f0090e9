/** Platforms such as `linux/arm64/v8`, parsed and compared by the rules of Docker's `--platform`. */
import { readFileSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { ifCode, invalid } from '../../base/index.ts';
import { type Descriptor, hostPlatform } from '../registry/manifest.ts';

export interface Platform {
  readonly os: string;
  readonly architecture: string;
  /** '' means the architecture's default. */
  readonly variant: string;
}

/** Other names of architectures, with the variant that they imply (containerd platforms: normalizeArch). */
const aliases: Readonly<Record<string, readonly [architecture: string, variant: string]>> = {
  x86_64: ['amd64', ''],
  'x86-64': ['amd64', ''],
  i386: ['386', ''],
  aarch64: ['arm64', ''],
  armhf: ['arm', 'v7'],
  armel: ['arm', 'v6'],
};
const defaultVariants: Readonly<Record<string, string>> = { arm64: 'v8', arm: 'v7', amd64: 'v1' };
const architectures =
  /^(386|amd64(p32)?|arm(64)?(be)?|ppc(64(le)?)?|loong64|mips(64(p32)?)?(le)?|riscv(64)?|s390x?|sparc(64)?|wasm)$/;
const systems = new Set(['linux', 'windows', 'darwin', 'freebsd']);

/** @throws SkeinError InvalidArgument. */
export function parsePlatform(text: string): Platform {
  const parts = text.toLowerCase().split('/');
  const [first = ''] = parts;
  if (parts.length > 3 || parts.some((part) => !/^[\w.-]+$/.test(part)))
    throw invalid(`"${text}" is an invalid platform: use OS/ARCHITECTURE, as in linux/amd64`);
  if (parts.length > 1) return normalPlatform(first, parts[1], parts[2]);
  if (systems.has(first)) return normalPlatform(first);
  const platform = normalPlatform('linux', first);
  if (architectures.test(platform.architecture)) return platform;
  throw invalid(
    `"${text}": unknown operating system or architecture: invalid argument: use OS/ARCHITECTURE, as in linux/amd64`,
  );
}

/** @param architecture '' means this machine's. */
export function normalPlatform(os: string, architecture = '', variant = ''): Platform {
  const given = architecture.toLowerCase() || hostPlatform().architecture;
  const [name, implied] = aliases[given] ?? [given, ''];
  const chosen = (variant.toLowerCase() || implied).replace(/^(?=\d)/, 'v').replace(/\.0$/, '');
  return {
    os: os.toLowerCase() || 'linux',
    architecture: name,
    variant: chosen === defaultVariants[name] ? '' : chosen,
  };
}

interface ImagePlatform {
  readonly os: string;
  readonly architecture: string;
  readonly variant?: string | undefined;
}

/** @returns whether an image's platform is the wanted one. */
export function isPlatform(image: ImagePlatform, wanted: Platform): boolean {
  const own = normalPlatform(image.os, image.architecture, image.variant);
  return own.os === wanted.os && own.architecture === wanted.architecture && own.variant === wanted.variant;
}

/** @returns whether an image will do for `--platform`. Many configs name no variant, although their index does. */
export function suitsPlatform(image: ImagePlatform, wanted: Platform): boolean {
  const own = { ...image, variant: image.variant || wanted.variant };
  return compatiblePlatforms(wanted).some((platform) => isPlatform(image, platform) || isPlatform(own, platform));
}

/** @returns `first` down to `last`. */
const down = (first: number, last: number): number[] =>
  Array.from({ length: Math.min(first - last + 1, 20) }, (_, step) => first - step);

/** @returns the platforms whose programs run on this one, the best first (containerd platforms: Only). */
function compatiblePlatforms(platform: Platform): Platform[] {
  const { os, architecture } = platform;
  const version = platform.variant || defaultVariants[architecture] || '';
  const [major = 0, minor = 0] = version.slice(1).split('.').map(Number);
  const of = (name: string, versions: readonly (number | string)[]): Platform[] =>
    versions.map((each) => normalPlatform(os, name, String(each)));
  const minors = (of: number, highest: number): string[] => down(highest, 0).map((each) => `${of}.${each}`);
  switch (architecture) {
    case 'amd64':
      return [platform, ...of('amd64', down(major - 1, 1)), ...of('386', [''])];
    case 'arm':
      return [platform, ...of('arm', down(major - 1, 5))];
    case 'arm64': {
      // Version 9.0 includes 8.5.
      const older = major === 9 ? minors(8, Math.min(minor + 5, 9)) : [];
      return [platform, ...of('arm64', [...minors(major, minor), ...older]), ...of('arm', down(8, 5))];
    }
    default:
      return [platform];
  }
}

/** The flags of /proc/cpuinfo that the levels 2, 3 and 4 of the x86-64 psABI add. */
const amd64Levels = [
  'cx16 lahf_lm popcnt pni sse4_1 sse4_2 ssse3',
  'avx avx2 bmi1 bmi2 f16c fma abm movbe xsave',
  'avx512f avx512bw avx512cd avx512dq avx512vl',
];

/** @returns the platforms that a machine runs, the best first. */
export function machinePlatforms(architecture: string, cpuinfo: string): Platform[] {
  const usual = compatiblePlatforms(normalPlatform('linux', architecture));
  if (architecture !== 'amd64') return usual;
  const flags = /^flags\s*:(.*)$/m.exec(cpuinfo)?.[1]?.split(' ') ?? [];
  const lacking = amd64Levels.findIndex((level) => level.split(' ').some((flag) => !flags.includes(flag)));
  const level = lacking < 0 ? amd64Levels.length + 1 : lacking + 1;
  // containerd takes the baseline. Without one, dockerd runs a higher level if the processor has it.
  return usual.toSpliced(1, 0, ...down(level, 2).map((each) => normalPlatform('linux', architecture, String(each))));
}

let ofHost: Platform[] | undefined;

/** @param wanted default: this machine. @returns the platforms to look for in an index, the best first. */
export function acceptedPlatforms(wanted?: Platform): readonly Platform[] {
  if (wanted) return compatiblePlatforms(wanted);
  ofHost ??= machinePlatforms(hostPlatform().architecture, readFileSync('/proc/cpuinfo', 'utf8'));
  return ofHost;
}

/** @param text '' for an image that names no platform. @returns whether this machine runs an image's programs. */
export function runsOnHost(text: string): boolean {
  const [os = '', architecture = '', variant] = text.split('/');
  return acceptedPlatforms().some((own) => suitsPlatform({ os, architecture, variant }, own));
}

/** @returns whether the kernel has an emulator for the programs of other processors. */
export async function mayEmulate(): Promise<boolean> {
  const formats = (await readdir('/proc/sys/fs/binfmt_misc').catch(ifCode('ENOENT'))) ?? [];
  return formats.some((name) => /qemu|rosetta|box(64|86)|fex/i.test(name));
}

/** @returns the best entry of an index. An entry without a platform is the last resort. */
export function selectPlatform(
  manifests: readonly Descriptor[],
  accepted: readonly Platform[],
): Descriptor | undefined {
  for (const wanted of accepted) {
    const entry = manifests.find(({ platform }) => platform?.architecture && isPlatform(platform, wanted));
    if (entry) return entry;
  }
  return manifests.find(({ platform }) => !platform?.architecture);
}

export const platformText = ({
  os,
  architecture,
  variant,
}: {
  os: string;
  architecture: string;
  variant?: string | undefined;
}): string => [os, architecture, variant].filter(Boolean).join('/');

/** @returns the platform among several that this machine runs best, else the first; '' if there is none. */
export function bestPlatform(texts: readonly string[]): string {
  const best = acceptedPlatforms().flatMap((own) => texts.filter((text) => isPlatform(parsePlatform(text), own)));
  return best[0] ?? texts[0] ?? '';
}
