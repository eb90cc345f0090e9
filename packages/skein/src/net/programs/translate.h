/* Reads the addresses and ports of an IPv4 packet, and translates them. Everything is in network order. */
#include "frames.h"

#define PROTOCOL_SCTP 132
/* In place of the protocol of a later fragment, whose ports are its identification. */
#define LATER_FRAGMENT 44
/* RFC 791 */
#define FRAGMENT_OFFSET 0x1fff
#define DONT_FRAGMENT 0x4000
/* RFC 792 */
#define UNREACHABLE 3
#define TIME_EXCEEDED 11
#define PARAMETER_PROBLEM 12
#define ICMP_SIZE 8
#define ICMP_CHECKSUM 2
/* RFC 9293 */
#define FIN 0x01
#define TCP_CHECKSUM 16

enum end { SOURCE, DESTINATION };

struct tcp {
	/* By `enum end`. */
	u16 ports[2];
	u32 sequence, acknowledgement;
	u8 offset, flags;
};

struct parsed {
	/* Aligns the IP header. */
	u16 padding;
	struct ethernet ethernet;
	struct ipv4 ip;
	/* Other protocols, and ICMP errors, have only the ports. */
	struct tcp tcp;
	/* An ICMP error has the addresses, ports and protocol of an answer to the packet that it quotes. */
	u32 addresses[2];
	u32 protocol;
	/* Offsets in the frame: of the header after the IP header, of a quoted packet or 0, and of the ports. */
	u32 transport, quoted, ports;
} __attribute__((aligned(8)));

HELPER long (*remove)(void *map, const void *key) = (void *)BPF_FUNC_map_delete_elem;
HELPER long (*mend_ip)(struct __sk_buff *packet, u32 offset, u64 from, u64 to, u64 size) =
	(void *)BPF_FUNC_l3_csum_replace;
HELPER long (*mend_transport)(struct __sk_buff *packet, u32 offset, u64 from, u64 to, u64 flags) =
	(void *)BPF_FUNC_l4_csum_replace;

INLINE u32 header_size(const struct ipv4 *ip)
{
	return (ip->version_and_length & 0xf) * 4;
}

INLINE int parse_error(struct __sk_buff *packet, struct parsed *it)
{
	u8 type;
	u16 ports[2];
	struct ipv4 quoted __attribute__((aligned(4)));
	if (load_bytes(packet, it->transport, &type, sizeof(type)))
		return 0;
	if (type != UNREACHABLE && type != TIME_EXCEEDED && type != PARAMETER_PROBLEM)
		return 1;
	it->quoted = it->transport + ICMP_SIZE;
	if (load_bytes(packet, it->quoted, &quoted, sizeof(quoted)) || quoted.source != it->ip.destination ||
	    (quoted.fragment & htons(FRAGMENT_OFFSET)))
		return 0;
	it->ports = it->quoted + header_size(&quoted);
	if (load_bytes(packet, it->ports, ports, sizeof(ports)))
		return 0;
	it->protocol = quoted.protocol;
	it->addresses[SOURCE] = quoted.destination;
	it->tcp.ports[SOURCE] = ports[DESTINATION];
	it->tcp.ports[DESTINATION] = ports[SOURCE];
	return 1;
}

/* Reads the headers of a usual TCP packet without a helper, whose call costs more than the copy. */
INLINE int copy_usual(const struct __sk_buff *packet, struct parsed *it)
{
	/* From here on, the frame and `it` are aligned alike. */
	const u32 aligned = 6, length = sizeof(it->ethernet) + sizeof(it->ip) + sizeof(it->tcp);
	const u8 *from = (void *)(long)packet->data;
	const struct ipv4 *ip = (void *)from + ETHERNET_SIZE;
	u8 *to = (u8 *)&it->ethernet;
	if (from + length > (u8 *)(long)packet->data_end || ip->version_and_length != VERSION_AND_LENGTH ||
	    ip->protocol != PROTOCOL_TCP || (ip->fragment & htons(FRAGMENT_OFFSET)))
		return 0;
	__builtin_memcpy((u16 *)to, (const u16 *)from, aligned);
	__builtin_memcpy((u64 *)(to + aligned), (const u64 *)(from + aligned), length - aligned);
	return 1;
}

/* @param it is all zeros. @returns whether the frame is IPv4, and has the headers that it announces. */
INLINE int parse(struct __sk_buff *packet, struct parsed *it)
{
	if (packet->protocol != htons(ETHERTYPE_IPV4))
		return 0;
	int is_usual = copy_usual(packet, it);
	if (!is_usual && load_bytes(packet, 0, &it->ethernet, sizeof(it->ethernet) + sizeof(it->ip)))
		return 0;
	it->addresses[SOURCE] = it->ip.source;
	it->addresses[DESTINATION] = it->ip.destination;
	it->protocol = it->ip.protocol;
	it->ports = it->transport = ETHERNET_SIZE + header_size(&it->ip);
	if (is_usual)
		return 1;
	if (header_size(&it->ip) < sizeof(it->ip))
		return 0;
	if (it->ip.fragment & htons(FRAGMENT_OFFSET)) {
		it->protocol = LATER_FRAGMENT;
		it->tcp.ports[SOURCE] = it->tcp.ports[DESTINATION] = it->ip.identification;
		return 1;
	}
	if (it->protocol == PROTOCOL_TCP)
		return !load_bytes(packet, it->ports, &it->tcp, sizeof(it->tcp));
	if (it->protocol == PROTOCOL_UDP || it->protocol == PROTOCOL_SCTP)
		return !load_bytes(packet, it->ports, it->tcp.ports, sizeof(it->tcp.ports));
	return it->protocol != PROTOCOL_ICMP || parse_error(packet, it);
}

INLINE int opens(const struct parsed *it)
{
	return (it->tcp.flags & (SYN | ACK | RST)) == SYN;
}

/* @returns the size of a TCP packet, or of the segments that it will be cut into. */
INLINE u32 segment_size(const struct __sk_buff *packet, const struct parsed *it)
{
	u32 payload = packet->gso_size;
	return payload ? header_size(&it->ip) + (it->tcp.offset >> 4) * 4 + payload : ntohs(it->ip.length);
}

/* RFC 1624 */
INLINE void mend_header(struct ipv4 *ip, u32 from, u32 to)
{
	u32 sum = (u16)~ip->checksum + (u16)~from + (~from >> 16) + (u16)to + (to >> 16);
	sum = (sum & 0xffff) + (sum >> 16);
	ip->checksum = ~(sum + (sum >> 16));
}

/* Changes only the copy of the IP header. `forward` writes it. */
INLINE void set_in_header(struct ipv4 *ip, enum end end, u32 address)
{
	mend_header(ip, end == SOURCE ? ip->source : ip->destination, address);
	if (end == SOURCE)
		ip->source = address;
	else
		ip->destination = address;
}

/* The following functions are for TCP and its errors. They return 0, or an error after which the packet is damaged. */

INLINE long set_address(struct __sk_buff *packet, struct parsed *it, enum end end, u32 address)
{
	u32 before = it->addresses[end];
	if (before == address)
		return 0;
	set_in_header(&it->ip, end, address);
	if (it->protocol == LATER_FRAGMENT)
		return 0;
	if (!it->quoted)
		return mend_transport(packet, it->transport + TCP_CHECKSUM, before, address,
				      BPF_F_PSEUDO_HDR | sizeof(address));
	/* The two changes cancel each other in the checksum of ICMP. */
	u32 place = end == SOURCE ? __builtin_offsetof(struct ipv4, destination) : __builtin_offsetof(struct ipv4, source);
	return mend_ip(packet, it->quoted + __builtin_offsetof(struct ipv4, checksum), before, address, sizeof(address)) ?:
	       store_bytes(packet, it->quoted + place, &address, sizeof(address), 0);
}

INLINE long set_port(struct __sk_buff *packet, struct parsed *it, enum end end, u16 port)
{
	u16 before = it->tcp.ports[end];
	if (before == port)
		return 0;
	u32 checksum = it->transport + (it->quoted ? ICMP_CHECKSUM : TCP_CHECKSUM);
	u32 place = it->ports + (it->quoted ? !end : end) * sizeof(port);
	return mend_transport(packet, checksum, before, port, sizeof(port)) ?:
	       store_bytes(packet, place, &port, sizeof(port), 0);
}

/* Lowers the TTL, which must exceed 1, and writes the Ethernet and IP headers. */
INLINE long forward(struct __sk_buff *packet, struct parsed *it)
{
	mend_header(&it->ip, htons(1 << 8), 0);
	it->ip.ttl--;
	return store_bytes(packet, 0, &it->ethernet, sizeof(it->ethernet) + sizeof(it->ip), 0);
}
