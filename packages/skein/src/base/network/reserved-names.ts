/** @returns the name of the auxiliary address with which a network sets a service's virtual IP. */
export const reservationFor = (service: string): string => `skein.virtual-ip.${service}`;
