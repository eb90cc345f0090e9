/** The driver options of macvlan and ipvlan networks. */
import type { IpvlanFlag, IpvlanMode, MacvlanMode } from '@skein/netlink';
import { invalid } from '../../../base/index.ts';
import { checkCommonOptions } from '../bridge/options.ts';

type Options = Readonly<Record<string, string>>;
export type ParentDriverName = 'macvlan' | 'ipvlan';

const macvlanModes = ['bridge', 'private', 'vepa', 'passthru'] as const satisfies MacvlanMode[];
const ipvlanModes = ['l2', 'l3', 'l3s'] as const satisfies IpvlanMode[];
const ipvlanFlags = ['bridge', 'private', 'vepa'] as const satisfies IpvlanFlag[];
const commonOptions = ['parent', 'com.docker.network.driver.mtu', 'com.docker.network.container_iface_prefix'];
const ownOptions: Readonly<Record<ParentDriverName, readonly string[]>> = {
  macvlan: ['macvlan_mode'],
  ipvlan: ['ipvlan_mode', 'ipvlan_flag'],
};

/** @returns the names of the options that the driver does not have. */
export function unknownParentOptions(driver: ParentDriverName, options: Options): string[] {
  return Object.keys(options).filter((name) => ![...commonOptions, ...ownOptions[driver]].includes(name));
}

/** @throws SkeinError InvalidArgument for invalid values of the options that both drivers have. */
export function checkParentOptions(options: Options): void {
  // The kernel would end the name there, and so find another link.
  if (options.parent?.includes('\0')) throw invalid(`invalid interface name: ${JSON.stringify(options.parent)}`);
  checkCommonOptions(options);
}

/** @throws SkeinError InvalidArgument in Docker's words. */
export function macvlanMode({ macvlan_mode: mode }: Options): MacvlanMode {
  return choose(macvlanModes, mode, 'macvlan mode', "'bridge' mode is the macvlan driver default");
}

/** @throws SkeinError InvalidArgument in Docker's words. */
export function ipvlanSettings({ ipvlan_mode: mode, ipvlan_flag: flag }: Options) {
  return {
    mode: choose(ipvlanModes, mode, 'ipvlan mode', "'l2' mode is the ipvlan driver default"),
    flag: choose(ipvlanFlags, flag, 'ipvlan flag', "'bridge' is the ipvlan driver default"),
  };
}

/** The first of `choices` is the default. */
function choose<Choice extends string>(
  choices: readonly [Choice, ...Choice[]],
  wanted: string | undefined,
  what: string,
  hint: string,
): Choice {
  if (!wanted) return choices[0];
  const found = choices.find((choice) => choice === wanted);
  if (found !== undefined) return found;
  throw invalid(`requested ${what} '${wanted}' is not valid, ${hint}`);
}
