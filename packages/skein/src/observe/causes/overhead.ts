/**
 * @param vtep address of either end of the tunnel.
 * @param encrypted ESP adds 26 bytes (RFC 4303).
 * @returns how many bytes the tunnel adds to an IP packet: outer IP, UDP and VXLAN headers, and the inner Ethernet header
 * (RFC 7348).
 */
export const tunnelOverhead = (vtep: string, encrypted = false): number =>
  (vtep.includes(':') ? 70 : 50) + (encrypted ? 26 : 0);

/**
 * @param endpoint address of either host outside of the tunnel. Undefined without WireGuard.
 * @returns how many bytes WireGuard adds: outer IP and UDP headers, its own header and the authentication tag.
 */
export function wireguardOverhead(endpoint: string | undefined): number {
  if (endpoint === undefined) return 0;
  return endpoint.includes(':') ? 80 : 60;
}
