/** Finds what a user can paste into a shell in a remedy. */

const program = /^(docker|skein|systemctl|journalctl|nft|ip|sysctl|firewall-cmd|ss|ps|dig|ping|vmstat|dmesg|mkdir) /;

/** @returns the command with which the remedy ends, or undefined if it ends with prose. */
export function commandIn(remedy: string): string | undefined {
  const parts = remedy.split(': ');
  const tails = parts.map((_, index) => parts.slice(index).join(': '));
  return tails.find((tail) => tail.split('; ').every((step) => program.test(step) && !/[.,] [A-Za-z]| \(/.test(step)));
}
