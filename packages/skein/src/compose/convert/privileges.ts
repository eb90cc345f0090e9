/** Converts a service's access to its node: devices, GPUs, `privileged` and `security_opt`. */

import { CommandError } from '../../base/command-error.ts';
import type { Privileges } from '../../base/engine-api/index.ts';
import { devicesLabel, errorText, privilegedLabel, requestedCdiNames } from '../../base/index.ts';
import { inputLimits, readLimited } from '../../base/input/limited.ts';
import { parseBoolean } from '../../base/input/words.ts';
import { decodeText } from '../../base/text/text-file.ts';
import type { ComposeService, DeviceRequest } from '../read/schema.ts';

/** @returns the container labels that ask for devices and privileges. */
export function deviceLabels({ devices = [], gpus = [], deploy, privileged }: ComposeService): Record<string, string> {
  const requests = [
    ...gpus.map((request) => ({ ...request, capabilities: ['gpu'] })),
    ...(deploy?.resources?.reservations?.devices ?? []),
  ];
  const entries = [...new Set([...devices, ...requests.flatMap(cdiNames)])];
  const unfit = entries.find((entry) => entry.includes(','));
  if (unfit) throw new CommandError(`invalid device ${unfit}: use a path without a comma, such as a link to it`);
  return {
    ...(entries.length > 0 && { [devicesLabel]: entries.join(',') }),
    ...(privileged && { [privilegedLabel]: 'true' }),
  };
}

function cdiNames({ driver = '', capabilities = [], count = 'all', device_ids: ids = [] }: DeviceRequest): string[] {
  const Count = count === 'all' ? -1 : count;
  try {
    return requestedCdiNames({ Driver: driver, Count, DeviceIDs: ids, Capabilities: [capabilities] });
  } catch (cause) {
    throw new CommandError(errorText(cause), 1, { cause });
  }
}

const selinuxParts = new Map(Object.entries({ user: 'User', role: 'Role', type: 'Type', level: 'Level' } as const));

/** @returns the members of `Privileges` for `security_opt`. @throws CommandError */
export function securityOptions(options: readonly string[]): Privileges {
  const privileges: Privileges = {};
  const selinux: Privileges['SELinuxContext'] = {};
  for (const option of options) {
    const [key, value = ''] = option.split(/[=:](.*)/s, 2);
    const [part = '', label = ''] = value.split(/:(.*)/s, 2);
    const selinuxPart = selinuxParts.get(part);
    const isOn = parseBoolean(value || 'true');
    if (key === 'no-new-privileges' && isOn !== undefined) privileges.NoNewPrivileges = isOn;
    else if (key === 'seccomp' && value) privileges.Seccomp = seccomp(value);
    else if (key === 'apparmor' && value === 'unconfined') privileges.AppArmor = { Mode: 'disabled' };
    else if (key === 'apparmor' && value === 'docker-default') privileges.AppArmor = { Mode: 'default' };
    else if (key === 'label' && value === 'disable') selinux.Disable = true;
    else if (key === 'label' && selinuxPart) selinux[selinuxPart] = label;
    else
      throw new CommandError(
        `security_opt ${option} is not supported: services have no-new-privileges, seccomp, label and apparmor=unconfined`,
      );
  }
  return Object.keys(selinux).length > 0 ? { ...privileges, SELinuxContext: selinux } : privileges;
}

function seccomp(value: string): Privileges['Seccomp'] {
  if (value === 'unconfined') return { Mode: 'unconfined' };
  if (value === 'builtin') return { Mode: 'default' };
  try {
    const profile = decodeText(readLimited(value, inputLimits.settings));
    return { Mode: 'custom', Profile: Buffer.from(profile).toString('base64') };
  } catch (cause) {
    throw new CommandError(`opening seccomp profile (${value}) failed: ${errorText(cause)}`, 1, { cause });
  }
}
