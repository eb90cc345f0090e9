/**
 * connect-time: load-balances virtual IPs at the socket with BPF, so that the packets need no translation.
 *
 * It owns the BPF programs (connect-time.bpf.c) on a cgroup, and their maps. They handle the TCP connections and datagrams of
 * processes in that cgroup. Containers that need more than that have nft tables with the same services, and so do all if
 * BPF fails.
 */

export { type ConnectTime, type ConnectTimeMode, type ConnectTimeOptions, openConnectTime } from './connect-time.ts';
export { releasePrograms } from './programs.ts';
