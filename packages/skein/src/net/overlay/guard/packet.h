/* Reads the headers of a frame for guard.bpf.c. */
#include "../../../base/bpf.h"

/* linux/if_ether.h, linux/in.h, linux/in6.h */
#define ETHERTYPE_ARP 0x0806
#define ETHERTYPE_IPV6 0x86dd
#define PROTOCOL_HOP_BY_HOP 0
#define PROTOCOL_ROUTING 43
#define PROTOCOL_FRAGMENT 44
#define PROTOCOL_ICMPV6 58
#define PROTOCOL_DESTINATION_OPTIONS 60
#define PROTOCOL_SCTP 132
/* RFC 791 and RFC 8200, section 4.5 */
#define IPV4_OFFSET 0x1fff
#define IPV4_MORE 0x2000
#define IPV6_OFFSET 0xfff8
#define IPV6_MORE 1

/* IPv6 or IPv4-mapped (RFC 4291, section 2.5.5.2). */
struct address {
	u32 words[4];
};

struct macs {
	u8 destination[6], source[6];
};

struct ipv4 {
	u8 version_and_length, service;
	u16 length, identification, fragment;
	u8 ttl, protocol;
	u16 checksum;
	u32 source, destination;
};

struct ipv6 {
	u32 version_and_flow;
	u16 length;
	u8 protocol, hop_limit;
	struct address source, destination;
};

struct ipv6_fragment {
	u8 protocol, reserved;
	u16 fragment;
	u32 identification;
};

/* RFC 826, up to the sender's addresses. */
struct arp {
	u16 hardware, protocol;
	u8 hardware_size, protocol_size;
	u16 operation;
	u8 mac[6];
	u32 address;
} __attribute__((packed));

/* The header of TCP. UDP, SCTP and ICMP have at least its first SHORT_HEADER bytes. */
struct transport {
	union {
		struct {
			u16 source, destination;
		};
		u8 icmp_type;
	};
	u32 sequence, acknowledgement;
	u8 offset, flags;
	u16 window, checksum, urgent;
};
#define SHORT_HEADER 8

enum piece { WHOLE, FIRST_FRAGMENT, LATER_FRAGMENT };

struct datagram {
	struct address source, destination;
	u32 identification;
	/* Bytes from the header of `protocol` on, according to the IP header, and where they begin in the frame. */
	int size;
	u8 offset, protocol, piece, is_ipv6;
};

/* Copies bytes of the frame. It avoids the helper, which is slow. @returns whether the frame has them. */
INLINE int read_at(struct __sk_buff *packet, u32 offset, void *to, u32 size)
{
	char *start = (char *)(long)packet->data + offset;
	if (start + size > (char *)(long)packet->data_end)
		return !load_bytes(packet, offset, to, size);
	__builtin_memcpy(to, __builtin_assume_aligned(start, 2), size);
	return 1;
}

INLINE struct address mapped(u32 ipv4)
{
	return (struct address){ { 0, 0, htonl(0xffff), ipv4 } };
}

INLINE int same_address(const struct address *left, const struct address *right)
{
	const u32 *a = left->words, *b = right->words;
	return !((a[0] ^ b[0]) | (a[1] ^ b[1]) | (a[2] ^ b[2]) | (a[3] ^ b[3]));
}

/* fe80::/10 */
INLINE int is_link_local(const struct address *address)
{
	return (address->words[0] & htonl(0xffc00000)) == htonl(0xfe800000);
}

INLINE u8 piece_of(u16 offset, u16 more)
{
	return offset ? LATER_FRAGMENT : more ? FIRST_FRAGMENT : WHOLE;
}

/* Refuses options, because they include source routes. */
INLINE int read_ipv4(struct __sk_buff *packet, struct datagram *datagram)
{
	struct ipv4 ip;
	if (!read_at(packet, ETHERNET_SIZE, &ip, sizeof(ip)) || ip.version_and_length != VERSION_AND_LENGTH)
		return 0;
	datagram->source = mapped(ip.source);
	datagram->destination = mapped(ip.destination);
	datagram->identification = ip.identification;
	datagram->offset = ETHERNET_SIZE + sizeof(ip);
	datagram->size = ntohs(ip.length) - sizeof(ip);
	datagram->protocol = ip.protocol;
	datagram->piece = piece_of(ip.fragment & htons(IPV4_OFFSET), ip.fragment & htons(IPV4_MORE));
	return 1;
}

/* Refuses extension headers except that of fragments, because they hide the ports or route the packet on. */
INLINE int read_ipv6(struct __sk_buff *packet, struct datagram *datagram)
{
	struct ipv6 ip;
	struct ipv6_fragment fragment;
	if (!read_at(packet, ETHERNET_SIZE, &ip, sizeof(ip)))
		return 0;
	/* Mapped addresses would pass for those of IPv4. */
	if ((!ip.source.words[0] && ip.source.words[2]) || !ip.destination.words[0])
		return 0;
	datagram->source = ip.source;
	datagram->destination = ip.destination;
	datagram->offset = ETHERNET_SIZE + sizeof(ip);
	datagram->size = ntohs(ip.length);
	datagram->protocol = ip.protocol;
	datagram->is_ipv6 = 1;
	if (ip.protocol == PROTOCOL_FRAGMENT) {
		if (load_bytes(packet, ETHERNET_SIZE + sizeof(ip), &fragment, sizeof(fragment)))
			return 0;
		datagram->identification = fragment.identification;
		datagram->offset += sizeof(fragment);
		datagram->size -= sizeof(fragment);
		datagram->protocol = fragment.protocol;
		datagram->piece = piece_of(fragment.fragment & htons(IPV6_OFFSET), fragment.fragment & htons(IPV6_MORE));
	}
	u8 next = datagram->protocol;
	return next != PROTOCOL_HOP_BY_HOP && next != PROTOCOL_ROUTING && next != PROTOCOL_FRAGMENT &&
	       next != PROTOCOL_DESTINATION_OPTIONS;
}

/* @returns whether the frame has an IP packet that the programs can judge. `datagram` must be zeroed. */
INLINE int read_datagram(struct __sk_buff *packet, struct datagram *datagram)
{
	if (packet->protocol == htons(ETHERTYPE_IPV4))
		return read_ipv4(packet, datagram);
	return packet->protocol == htons(ETHERTYPE_IPV6) && read_ipv6(packet, datagram);
}

/* @returns whether the packet has the whole header. A first fragment must not leave a part of it to the next one. */
INLINE int read_transport(struct __sk_buff *packet, const struct datagram *datagram, struct transport *header, int size)
{
	if (datagram->piece == FIRST_FRAGMENT && datagram->size < size)
		return 0;
	return read_at(packet, datagram->offset, header, size);
}

/* RFC 4861, sections 4.3 and 4.4, with the only option that these messages need. */
struct discovery {
	u8 type, code;
	u16 checksum;
	u32 flags;
	struct address target;
	u8 option, option_words, mac[6];
};
#define SOLICITATION 135
#define ADVERTISEMENT 136
#define BARE_DISCOVERY 24

/* @returns whether the packet is a neighbour solicitation or advertisement, with at most one option. */
INLINE int read_discovery(struct __sk_buff *packet, const struct datagram *datagram, struct discovery *message)
{
	if (!datagram->is_ipv6 || datagram->protocol != PROTOCOL_ICMPV6 || datagram->piece != WHOLE)
		return 0;
	if (datagram->size == sizeof(*message) ? load_bytes(packet, datagram->offset, message, sizeof(*message)) :
	    datagram->size != BARE_DISCOVERY || load_bytes(packet, datagram->offset, message, BARE_DISCOVERY))
		return 0;
	return message->type == SOLICITATION || message->type == ADVERTISEMENT;
}
