/*
 * Translates the port of the DNS server in a container, for packets that `lo` sends. Queries to port 53 of 127.0.0.11 go to
 * the server's own port, and answers come from port 53. Nothing is remembered between packets.
 *
 * While no name server runs, the kernel would refuse queries, and lookups would fail at once. These refusals are dropped, so
 * clients send their query again until the next one answers.
 */
#include "../../base/bpf.h"

/* TC_ACT_OK, linux/pkt_cls.h */
#define PASS 0
/* RFC 792 */
#define DESTINATION_UNREACHABLE 3

/* 127.0.0.11. files.ts and server-port.ts have the same address and ports. */
#define RESOLVER htonl(0x7f00000b)
#define DOMAIN_PORT htons(53)
#define SERVER_PORT htons(61053)

#define FRAGMENT_OFFSET htons(0x1fff)

/* RFC 791 */
struct ipv4 {
	u8 version_and_length, service;
	u16 length, id, fragment;
	u8 lifetime, protocol;
	u16 checksum;
	u32 source, destination;
};

/* The common beginning of UDP (RFC 768) and TCP (RFC 9293), and the fields of TCP up to its flags. */
struct ports {
	u16 source, destination;
};
struct tcp {
	struct ports ports;
	u32 sequence, acknowledgement;
	u8 length, flags;
};

#define TCP_CHECKSUM 16
#define UDP_CHECKSUM 6

static long (*store)(void *packet, u32 offset, const void *from, u32 size, u64 flags) =
	(void *)BPF_FUNC_skb_store_bytes;
static long (*update_checksum)(void *packet, u32 offset, u64 from, u64 to, u64 flags) = (void *)BPF_FUNC_l4_csum_replace;

SECTION("server_port") int skein_dns_port(struct __sk_buff *packet)
{
	struct ipv4 ip;
	struct ports ports;
	struct tcp tcp;
	u32 offset, checksum, at;
	u16 from, to;
	u64 flags = sizeof(u16);

	if (load_bytes(packet, ETHERNET_SIZE, &ip, sizeof(ip)) != 0)
		return PASS;
	if ((ip.destination != RESOLVER && ip.source != RESOLVER) || (ip.fragment & FRAGMENT_OFFSET))
		return PASS;
	offset = ETHERNET_SIZE + (ip.version_and_length & 0x0f) * 4;
	if (load_bytes(packet, offset, &ports, sizeof(ports)) != 0)
		return PASS;
	if (ip.protocol == PROTOCOL_ICMP)
		return ip.source == RESOLVER && (ports.source & 0xff) == DESTINATION_UNREACHABLE ? DROP : PASS;
	if (ip.protocol != PROTOCOL_TCP && ip.protocol != PROTOCOL_UDP)
		return PASS;

	if (ip.destination == RESOLVER && ports.destination == DOMAIN_PORT) {
		at = offset + 2;
		from = DOMAIN_PORT;
		to = SERVER_PORT;
	} else if (ip.source == RESOLVER && ports.source == SERVER_PORT) {
		/* The answer to a SYN for a closed port has the sequence number 0 (RFC 9293, 3.10.7.1). Other resets pass. */
		if (ip.protocol == PROTOCOL_TCP && load_bytes(packet, offset, &tcp, sizeof(tcp)) == 0 && (tcp.flags & RST) &&
		    tcp.sequence == 0)
			return DROP;
		at = offset;
		from = SERVER_PORT;
		to = DOMAIN_PORT;
	} else {
		return PASS;
	}
	if (ip.protocol == PROTOCOL_UDP)
		flags |= BPF_F_MARK_MANGLED_0;
	checksum = offset + (ip.protocol == PROTOCOL_TCP ? TCP_CHECKSUM : UDP_CHECKSUM);
	if (update_checksum(packet, checksum, from, to, flags) != 0)
		return PASS;
	store(packet, at, &to, sizeof(to), 0);
	return PASS;
}

char terms[] SECTION("license") = "GPL";
