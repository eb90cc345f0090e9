/*
 * The fast path: it carries TCP and UDP between containers past the bridge and the VXLAN device.
 *
 *     c1 ── port ╌╌ gate0 ╌╌ gate ╌╌ underlay ══ VXLAN ══ underlay ╌╌ gate ╌╌ gate0 ╌╌ port ── c2
 *     └ container ┘└ overlay ┘└── host ──┘                └── host ──┘└ overlay ┘└ container ┘
 *
 * Each ╌╌ is a redirection within the same softirq. A program can redirect only to links in the packet's namespace, or to
 * their peers. So a veth pair, the gate, connects the two, but nothing is ever sent on it. The programs pass
 * unusual packets, and those without an entry in the maps, to the kernel. Addresses are in network order.
 */
#include "../../programs/frames.h"

/* RFC 3168 */
#define ECN_MASK 3
#define ECN_CONGESTION 3
#define ECN_CAPABLE 2
#define MAXIMUM_IP_LENGTH 65535
/* Length field of segments that exceed the maximum (iph_set_totlen, linux/ip.h). */
#define LARGE 0
/* RFC 7348: the flag I, and source ports from the dynamic range, 49152 to 65535. */
#define VXLAN_HAS_VNI 0x08000000
#define FIRST_SOURCE_PORT 49152
#define SOURCE_PORTS 16384
/* BPF_F_ADJ_ROOM_DECAP_L4_UDP: clears the packet's tunnel mark. Older kernels refuse it. */
#define ENDS_TUNNEL (1 << 10)
/* net.ipv4.ip_default_ttl, which VXLAN devices use, too */
#define TTL 64

struct udp {
	u16 source;
	u16 destination;
	u16 length;
	u16 checksum;
} __attribute__((packed));

struct vxlan {
	u32 flags;
	u32 vni;
} __attribute__((packed));

/* The headers that VXLAN inserts between a frame's Ethernet header and its packet. */
struct tunnel {
	struct ipv4 ip;
	struct udp udp;
	struct vxlan vxlan;
	struct ethernet inner;
} __attribute__((packed));

struct frame {
	struct ethernet ethernet;
	struct ipv4 ip;
} __attribute__((packed));

struct carried {
	struct ethernet ethernet;
	struct tunnel tunnel;
	struct ipv4 inner;
} __attribute__((packed));

/* Keys and values of the maps. records.ts writes them. */

struct address {
	u32 vni;
	u32 ip;
};

/* An endpoint on another host. */
struct peer {
	u32 vtep;
	u8 mac[6];
	/* Its host accepts tunnel packets of more than 64 KB, whose length fields are 0. */
	u16 takes_large;
};

/* An endpoint of this host, as the underlay sees it. */
struct endpoint {
	/* Link index of the gate in the host's namespace. */
	u32 gate;
	u8 mac[6];
	u16 padding;
};

/* An endpoint of this host, as its network sees it. */
struct resident {
	u32 vni;
	u32 ip;
	/* Link index of its port in the overlay's namespace. */
	u32 port;
	u8 mac[6];
	/* Of the routing mesh. */
	u16 is_entrance;
};

struct host {
	u32 vtep;
	/* Index of the underlay's link. */
	u32 device;
	/* UDP port of VXLAN, in network order. */
	u16 udp_port;
	/* The programs also carry the SYNs of the mesh's entrances. */
	u16 opens_mesh;
	/* The subnet whose hosts are reached on the link without a gateway. */
	u32 network;
	u32 mask;
};

struct sandbox {
	/* Link index of the gate in the overlay's namespace. */
	u32 gate;
	u32 mtu;
	/* 0, except on the ingress network. There, the maps count until this time of the monotonic clock (mesh-lease.ts). */
	u64 mesh_until;
};

/* The ingress network, as the underlay sees it. */
struct mesh {
	u32 vni;
	u32 padding;
	/* As `mesh_until`. */
	u64 until;
};

/* Shared by all networks of the host. */
struct map mesh ARRAY(struct mesh, 1);
struct map peers SECTION("maps") = {
	BPF_MAP_TYPE_HASH, sizeof(struct address), sizeof(struct peer), 1 << 17, BPF_F_NO_PREALLOC
};
struct map endpoints SECTION("maps") = {
	BPF_MAP_TYPE_HASH, sizeof(struct address), sizeof(struct endpoint), 1 << 14, BPF_F_NO_PREALLOC
};
struct map host SECTION("maps") = { BPF_MAP_TYPE_ARRAY, sizeof(u32), sizeof(struct host), 1, 0 };
/* Per network: its endpoints on this host, by port and by address. */
struct map ports SECTION("maps") = {
	BPF_MAP_TYPE_HASH, sizeof(u32), sizeof(struct resident), 1 << 14, BPF_F_NO_PREALLOC
};
struct map residents SECTION("maps") = {
	BPF_MAP_TYPE_HASH, sizeof(u32), sizeof(struct resident), 1 << 14, BPF_F_NO_PREALLOC
};
struct map sandbox SECTION("maps") = { BPF_MAP_TYPE_ARRAY, sizeof(u32), sizeof(struct sandbox), 1, 0 };

static u32 (*random)(void) = (void *)BPF_FUNC_get_prandom_u32;
static long (*pull_data)(struct __sk_buff *packet, u32 length) = (void *)BPF_FUNC_skb_pull_data;
static long (*adjust_room)(struct __sk_buff *packet, int difference, u32 mode, u64 flags) =
	(void *)BPF_FUNC_skb_adjust_room;
static u32 (*flow_hash)(struct __sk_buff *packet) = (void *)BPF_FUNC_get_hash_recalc;
static long (*redirect_neigh)(u32 index, void *neighbour, int length, u64 flags) = (void *)BPF_FUNC_redirect_neigh;

/* @returns the first `length` bytes of the packet as contiguous memory, or 0. */
INLINE void *head(struct __sk_buff *packet, u32 length)
{
	if ((void *)(long)packet->data + length > (void *)(long)packet->data_end && pull_data(packet, length))
		return 0;
	if ((void *)(long)packet->data + length > (void *)(long)packet->data_end)
		return 0;
	return (void *)(long)packet->data;
}

/* @returns whether the packet is unfragmented TCP or UDP without IP options. The kernel handles all others. */
INLINE int is_usual(const struct ipv4 *ip)
{
	return ip->version_and_length == VERSION_AND_LENGTH && !(ip->fragment & htons(FRAGMENT)) &&
	       (ip->protocol == PROTOCOL_TCP || ip->protocol == PROTOCOL_UDP);
}

/* @returns whether the packet, or each segment that it will be split into, fits the MTU. */
INLINE int fits(struct __sk_buff *packet, u8 protocol, u32 mtu)
{
	u32 size = packet->gso_size, header = sizeof(struct udp);
	u8 offset;
	if (size == 0)
		return packet->len - sizeof(struct ethernet) <= mtu;
	if (protocol == PROTOCOL_TCP) {
		/* RFC 9293: the upper half of byte 12 is the header length in words. */
		if (load_bytes(packet, sizeof(struct frame) + 12, &offset, sizeof(offset)))
			return 0;
		header = (offset >> 4) * 4;
	}
	return sizeof(struct ipv4) + header + size <= mtu;
}

/* @returns whether the packet is a TCP segment that continues a connection, or opens one if it may. */
INLINE int is_for_mesh(struct __sk_buff *packet, u8 protocol, u32 offset, int may_open)
{
	u8 flags;
	/* RFC 9293: byte 13 has the flags. */
	return protocol == PROTOCOL_TCP && !load_bytes(packet, offset + 13, &flags, sizeof(flags)) && !(flags & RST) &&
	       (may_open || (flags & ACK));
}

/* On the ingress network, packets have the addresses of clients. But a MAC address ends with the endpoint's address. */
INLINE u32 address_in(const u8 *mac)
{
	u32 address;
	__builtin_memcpy(&address, mac + 2, sizeof(address));
	return address;
}

/* RFC 1071, for a header without options whose checksum field is 0. */
INLINE u16 checksum(const struct ipv4 *ip)
{
	const u16 *words = (const u16 *)ip;
	u32 sum = 0;
#pragma unroll
	for (u32 word = 0; word < sizeof(*ip) / 2; word++)
		sum += words[word];
	sum = (sum & 0xffff) + (sum >> 16);
	sum = (sum & 0xffff) + (sum >> 16);
	return ~sum;
}

/* A frame from a container, at the host's end of its veth pair. */
SECTION("from_container") int skein_send(struct __sk_buff *packet)
{
	u32 zero = 0, index = packet->ifindex;
	u64 flags = BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP |
		   BPF_F_ADJ_ROOM_ENCAP_L2(sizeof(struct ethernet)) | BPF_F_ADJ_ROOM_ENCAP_L2_ETH;

	if (packet->protocol != htons(ETHERTYPE_IPV4) || packet->vlan_present)
		return NEXT;
	struct frame *frame = head(packet, sizeof(*frame));
	struct resident *own = lookup(&ports, &index);
	struct sandbox *here = lookup(&sandbox, &zero);
	struct host *us = lookup(&host, &zero);
	if (!frame || !own || !here || !us || !is_usual(&frame->ip))
		return NEXT;
	if (!same_mac(frame->ethernet.source, own->mac))
		return NEXT;

	u32 destination = frame->ip.destination;
	u8 protocol = frame->ip.protocol, congestion = frame->ip.service & ECN_MASK;
	if (here->mesh_until) {
		/* A task's SYN stays on the bridge, whose rules drop it (ingress/table.ts). */
		if (!is_for_mesh(packet, protocol, sizeof(*frame), us->opens_mesh && own->is_entrance) ||
		    roughly_now() > here->mesh_until)
			return NEXT;
		destination = address_in(frame->ethernet.destination);
	} else if (frame->ip.source != own->ip) {
		/* A container may use only its own addresses. */
		return NEXT;
	}
	struct tunnel tunnel = {};
	tunnel.inner = frame->ethernet;
	if (!fits(packet, protocol, here->mtu))
		return NEXT;

	struct resident *neighbour = lookup(&residents, &destination);
	if (neighbour) {
		if (neighbour->vni != own->vni || !same_mac(tunnel.inner.destination, neighbour->mac))
			return NEXT;
		change_type(packet, PACKET_HOST);
		return redirect_peer(neighbour->port, 0);
	}

	struct address key = { .vni = own->vni, .ip = destination };
	struct peer *peer = lookup(&peers, &key);
	u32 length = packet->len + sizeof(tunnel) - sizeof(struct ethernet);
	int is_large = length > MAXIMUM_IP_LENGTH;
	if (!peer || !same_mac(tunnel.inner.destination, peer->mac) || (is_large && !peer->takes_large) || !here->gate ||
	    !us->device)
		return NEXT;
	tunnel.ip.version_and_length = VERSION_AND_LENGTH;
	/* RFC 6040: the tunnel supports ECN, but does not report congestion itself. */
	tunnel.ip.service = congestion == ECN_CONGESTION ? ECN_CAPABLE : congestion;
	tunnel.ip.length = is_large ? LARGE : htons(length);
	tunnel.ip.identification = random();
	tunnel.ip.ttl = TTL;
	tunnel.ip.protocol = PROTOCOL_UDP;
	tunnel.ip.source = us->vtep;
	tunnel.ip.destination = peer->vtep;
	tunnel.ip.checksum = checksum(&tunnel.ip);
	tunnel.udp.source = htons(FIRST_SOURCE_PORT + flow_hash(packet) % SOURCE_PORTS);
	tunnel.udp.destination = us->udp_port;
	tunnel.udp.length = is_large ? LARGE : htons(length - sizeof(struct ipv4));
	tunnel.vxlan.flags = htonl(VXLAN_HAS_VNI);
	tunnel.vxlan.vni = htonl(own->vni << 8);
	u32 gate = here->gate;
	if (adjust_room(packet, sizeof(tunnel), BPF_ADJ_ROOM_MAC, flags))
		return NEXT;
	if (store_bytes(packet, sizeof(struct ethernet), &tunnel, sizeof(tunnel), 0))
		return DROP;
	return redirect_peer(gate, 0);
}

/* An encapsulated frame from an overlay's namespace, at the gate's end in the host's namespace. */
SECTION("from_sandbox") int skein_leave(struct __sk_buff *packet)
{
	u32 zero = 0;
	struct frame *frame = head(packet, sizeof(*frame));
	struct host *us = lookup(&host, &zero);
	if (!frame || !us || !us->device || packet->protocol != htons(ETHERTYPE_IPV4) ||
	    frame->ip.source != us->vtep || frame->ip.protocol != PROTOCOL_UDP)
		return DROP;
	/* Neighbours need no route lookup. */
	struct bpf_redir_neigh neighbour = { .nh_family = AF_INET, .ipv4_nh = frame->ip.destination };
	if ((neighbour.ipv4_nh & us->mask) == us->network)
		return redirect_neigh(us->device, &neighbour, sizeof(neighbour), 0);
	return redirect_neigh(us->device, 0, 0, 0);
}

/* A packet for this host, at the underlay's link. */
SECTION("from_underlay") int skein_receive(struct __sk_buff *packet)
{
	u32 zero = 0;
	struct ethernet inner;

	if (packet->protocol != htons(ETHERTYPE_IPV4) || packet->pkt_type != PACKET_HOST || packet->vlan_present)
		return NEXT;
	struct host *us = lookup(&host, &zero);
	struct carried *carried = (void *)(long)packet->data;
	if (!us)
		return NEXT;
	/* Let packets that are not from a tunnel pass as early as possible. */
	if ((void *)(&carried->tunnel.ip + 1) <= (void *)(long)packet->data_end &&
	    (carried->tunnel.ip.protocol != PROTOCOL_UDP || carried->tunnel.ip.destination != us->vtep))
		return NEXT;
	carried = head(packet, sizeof(*carried));
	if (!carried)
		return NEXT;
	struct ipv4 *outer = &carried->tunnel.ip;
	u32 length = packet->len - sizeof(struct ethernet);
	int is_large = length > MAXIMUM_IP_LENGTH && packet->gso_size;
	if (outer->version_and_length != VERSION_AND_LENGTH || (outer->fragment & htons(FRAGMENT)) ||
	    outer->protocol != PROTOCOL_UDP || outer->destination != us->vtep ||
	    (outer->service & ECN_MASK) == ECN_CONGESTION ||
	    ntohs(outer->length) != (is_large ? LARGE : length))
		return NEXT;
	if (carried->tunnel.udp.destination != us->udp_port || carried->tunnel.udp.checksum ||
	    carried->tunnel.vxlan.flags != htonl(VXLAN_HAS_VNI) || (carried->tunnel.vxlan.vni & htonl(0xff)))
		return NEXT;
	if (carried->tunnel.inner.type != htons(ETHERTYPE_IPV4) || !is_usual(&carried->inner))
		return NEXT;

	u32 vni = ntohl(carried->tunnel.vxlan.vni) >> 8;
	struct address to = { .vni = vni, .ip = carried->inner.destination };
	struct address from = { .vni = vni, .ip = carried->inner.source };
	struct mesh *ingress = lookup(&mesh, &zero);
	u64 flags = BPF_F_ADJ_ROOM_FIXED_GSO;
	if (ingress && ingress->vni == vni) {
		if (!is_for_mesh(packet, carried->inner.protocol, sizeof(*carried), us->opens_mesh) ||
		    roughly_now() > ingress->until)
			return NEXT;
		to.ip = address_in(carried->tunnel.inner.destination);
		from.ip = address_in(carried->tunnel.inner.source);
		/* An entrance forwards packets, which fails while they have the mark. Else the VXLAN device unpacks them. */
		flags |= ENDS_TUNNEL;
	}
	struct endpoint *endpoint = lookup(&endpoints, &to);
	if (!endpoint || !same_mac(carried->tunnel.inner.destination, endpoint->mac))
		return NEXT;
	/* The sender must be behind the VTEP that its record names. */
	struct peer *peer = lookup(&peers, &from);
	if (!peer || peer->vtep != outer->source || !same_mac(carried->tunnel.inner.source, peer->mac))
		return NEXT;

	inner = carried->tunnel.inner;
	u32 gate = endpoint->gate;
	if (adjust_room(packet, -(int)sizeof(struct tunnel), BPF_ADJ_ROOM_MAC, flags))
		return NEXT;
	if (store_bytes(packet, 0, &inner, sizeof(inner), 0))
		return DROP;
	return redirect_peer(gate, 0);
}

/* A decapsulated frame for a container, at the gate's end in the overlay's namespace. */
SECTION("from_host") int skein_enter(struct __sk_buff *packet)
{
	u32 zero = 0;
	struct frame *frame = head(packet, sizeof(*frame));
	struct sandbox *here = lookup(&sandbox, &zero);
	if (!frame || !here || packet->protocol != htons(ETHERTYPE_IPV4))
		return DROP;
	u32 destination = here->mesh_until ? address_in(frame->ethernet.destination) : frame->ip.destination;
	struct resident *resident = lookup(&residents, &destination);
	if (!resident || !same_mac(frame->ethernet.destination, resident->mac))
		return DROP;
	change_type(packet, PACKET_HOST);
	return redirect_peer(resident->port, 0);
}

char terms[] SECTION("license") = "GPL";
