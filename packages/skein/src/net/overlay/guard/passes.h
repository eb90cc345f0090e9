/*
 * Remembers which TCP segments over IPv4 have passed, because three lookups in hash maps cost more than all the rest of the
 * guard. An entry holds every byte on which its verdict depends, so it can only repeat that verdict.
 */
#define PASS_BITS 9

/* The segments that one port lets pass, whatever their other port is. */
enum ground { OPENING_TO, FOLLOWING_TO, FOLLOWING_FROM };

struct pass {
	u64 generation;
	u32 link, source, destination;
	u16 macs[6];
	u16 port;
	u16 ground;
};

/* The daemon writes a new number after each change of the other maps. That voids all passes. */
struct map generation ARRAY(u64, 1);
/* Each program has its own entries on each CPU, so none is read while it is written. A new one displaces an older one. */
struct map passes SECTION("maps") = { BPF_MAP_TYPE_PERCPU_ARRAY, sizeof(u32), sizeof(struct pass), 1 << PASS_BITS, 0 };

struct segment {
	const u16 *macs;
	const struct ipv4 *ip;
	const struct transport *tcp;
	u64 generation;
	u32 link;
};

/* Call it before any other lookup: a verdict from old entries must not get a new generation. @returns whether it may get a pass. */
INLINE int read_segment(struct __sk_buff *packet, struct segment *segment)
{
	u32 zero = 0;
	u64 *current = lookup(&generation, &zero);
	const u16 *macs = (void *)(long)packet->data;
	const struct ipv4 *ip = (void *)macs + ETHERNET_SIZE;
	const struct transport *tcp = (void *)(ip + 1);
	if (!current || (void *)(tcp + 1) > (void *)(long)packet->data_end)
		return 0;
	*segment = (struct segment){ macs, ip, tcp, *(volatile u64 *)current, packet->ifindex };
	return packet->protocol == htons(ETHERTYPE_IPV4) && !packet->vlan_present &&
	       ip->version_and_length == VERSION_AND_LENGTH && ip->protocol == PROTOCOL_TCP &&
	       !(ip->fragment & htons(IPV4_OFFSET | IPV4_MORE));
}

INLINE int is_opening(const struct transport *header)
{
	return (header->flags & (SYN | ACK)) == SYN;
}

INLINE u16 port_of(const struct segment *segment, u8 ground)
{
	return ground == FOLLOWING_FROM ? segment->tcp->source : segment->tcp->destination;
}

/* Multiplicative hashing (Knuth, volume 3, section 6.4). */
INLINE struct pass *place_of(const struct segment *segment, u8 ground)
{
	const u32 golden = 0x9e3779b1;
	u32 sum = (ntohl(segment->ip->source) * golden + ntohl(segment->ip->destination)) * golden;
	u32 place = (sum + (port_of(segment, ground) << 2 | ground)) * golden >> (32 - PASS_BITS);
	return lookup(&passes, &place);
}

INLINE int has_pass_on(const struct segment *segment, u8 ground)
{
	const struct pass *pass = place_of(segment, ground);
	if (!pass || pass->generation != segment->generation)
		return 0;
	u32 difference = (pass->link ^ segment->link) | (pass->ground ^ ground) |
			 (pass->source ^ segment->ip->source) | (pass->destination ^ segment->ip->destination) |
			 (pass->port ^ port_of(segment, ground));
#pragma unroll
	for (int word = 0; word < 6; word++)
		difference |= pass->macs[word] ^ segment->macs[word];
	return !difference;
}

INLINE int has_pass(const struct segment *segment)
{
	if (is_opening(segment->tcp))
		return has_pass_on(segment, OPENING_TO);
	return has_pass_on(segment, FOLLOWING_TO) || has_pass_on(segment, FOLLOWING_FROM);
}

INLINE void give_pass(const struct segment *segment, u8 ground)
{
	struct pass *pass = place_of(segment, ground);
	if (!pass)
		return;
	pass->link = segment->link;
	pass->source = segment->ip->source;
	pass->destination = segment->ip->destination;
	__builtin_memcpy(pass->macs, segment->macs, sizeof(pass->macs));
	pass->port = port_of(segment, ground);
	pass->ground = ground;
	pass->generation = segment->generation;
}
