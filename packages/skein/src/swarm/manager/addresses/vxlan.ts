/**
 * Driver option with a network's VXLAN IDs: one per subnet, decimal, separated by commas (libnetwork overlay driver).
 */
export const vxlanIdsOption = 'com.docker.network.driver.overlay.vxlanid_list';

/** @returns the IDs in the value of that option. */
export function parseVxlanIds(list: string | undefined): number[] {
  return (list ?? '')
    .split(',')
    .filter((text) => text.trim() !== '')
    .map((text) => Number(text));
}
