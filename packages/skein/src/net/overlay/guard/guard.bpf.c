/*
 * Enforces `skein.policy.from` wherever frames enter a network's namespace: at containers' ports, at the VXLAN devices and at
 * the gate. The programs run before those of the fast path, and only pass or drop. docs/adr/0023-policy-in-the-kernel.md has
 * the reasons.
 */
#include "packet.h"
#include "passes.h"

#define FLOW_LIFETIME_NS (120 * 1000000000ull)
/* The identity of load balancers, and of endpoints on hosts that publish no names. */
#define NAMELESS 0
#define PAGE_PORTS 256

/*
 * Keys and values of the maps, which entries.ts writes. The next daemon adopts the maps if their names and sizes are its own.
 * So a change that keeps all sizes needs a new name for its map.
 */

enum verdict { DENY, AUDIT, ALLOW };
enum kind { TCP, UDP, SCTP, PING, OTHER, KINDS };
/* Why a frame was dropped before any rule was asked. */
enum refusal { FORGED_SOURCE, UNKNOWN_SOURCE, UNKNOWN_DESTINATION, UNSUPPORTED, REFUSALS };

/* The verdicts for one kind of packets: one for a range of ports, and one for the ports that are in no page either. */
struct verdicts {
	u16 first, last;
	u8 inside, outside;
	u16 has_pages;
};

struct access {
	/* Names the pages by their content, so that replacing an access changes all its verdicts at once. */
	u64 table;
	struct verdicts kinds[KINDS];
};

struct page_key {
	u64 table;
	u32 kind, number;
};

struct page {
	u8 verdicts[PAGE_PORTS];
};

struct pair {
	u64 server, client;
};

struct member {
	u64 identity;
	u8 mac[6];
	/* It accepts everything from everybody. */
	u8 is_open;
	u8 is_local;
	/* For clients without an entry in `pairs`. */
	struct access others;
};

/* The link to a container. */
struct port {
	struct member member;
	/* An endpoint without IPv6 has its IPv4 address twice. */
	struct address ipv4, ipv6;
	u8 bridge_mac[6];
	u16 padding;
};

/* Only daemons read it. */
struct name {
	u8 text[512];
};

struct settings {
	/* Until then, requests may have passed before the programs were attached. CLOCK_MONOTONIC, in ns. */
	u64 unseen_until;
	/* The network's rules are all audited. */
	u64 drops_nothing;
};

/* Requests of a client, or the fragments of a packet. */
struct flow {
	struct address source, destination;
	/* Both ports, or the packet's identification. */
	u32 number;
	u16 protocol, is_fragments;
};

struct attempt {
	struct pair pair;
	u32 port;
	u16 kind, verdict;
};

struct map ports HASH(u32, struct port, 1 << 12);
struct map members HASH(struct address, struct member, 1 << 16);
struct map pairs HASH(struct pair, struct access, 1 << 17);
struct map pages HASH(struct page_key, struct page, 1 << 15);
struct map names HASH(u64, struct name, 1 << 15);
struct map settings HASH(u32, struct settings, 1);
/* The value is the time at which the flow ends. */
struct map flows RECENT(struct flow, u64, 1 << 14);
struct map attempts HASH(struct attempt, u64, 1 << 13);
struct map refusals ARRAY(u64, REFUSALS);

static u64 (*now)(void) = (void *)BPF_FUNC_ktime_get_ns;

INLINE struct settings *read_settings(void)
{
	u32 zero = 0;
	return lookup(&settings, &zero);
}

INLINE int drop_unless_audited(void)
{
	struct settings *here = read_settings();
	return here && here->drops_nothing ? NEXT : DROP;
}

INLINE int refuse(u32 reason)
{
	u64 *count = lookup(&refusals, &reason);
	if (count)
		__sync_fetch_and_add(count, 1);
	return drop_unless_audited();
}

INLINE u8 verdict_of(const struct member *server, const struct member *client, u32 kind, u16 port)
{
	if (server->is_open)
		return ALLOW;
	struct pair pair = { server->identity, client->identity };
	const struct access *access = lookup(&pairs, &pair) ?: &server->others;
	const struct verdicts *verdicts = &access->kinds[kind];
	if (verdicts->first <= port && port <= verdicts->last)
		return verdicts->inside;
	if (!verdicts->has_pages)
		return verdicts->outside;
	struct page_key key = { access->table, kind, port / PAGE_PORTS };
	struct page *page = lookup(&pages, &key);
	return page ? page->verdicts[port % PAGE_PORTS] : verdicts->outside;
}

/* Decides and counts an attempt to connect. */
INLINE int admit(const struct member *server, const struct member *client, u32 kind, u16 port)
{
	u8 verdict = verdict_of(server, client, kind, port);
	if (verdict == ALLOW)
		return NEXT;
	/* The client's host has counted it, unless that host has no programs. */
	if (verdict == AUDIT && !client->is_local && client->identity != NAMELESS)
		return NEXT;
	struct attempt key = { { server->identity, client->identity }, port, kind, verdict };
	u64 one = 1, *count = lookup(&attempts, &key);
	if (count)
		__sync_fetch_and_add(count, 1);
	else
		update(&attempts, &key, &one, BPF_NOEXIST);
	return verdict == AUDIT ? NEXT : DROP;
}

/* For packets that open nothing: a connection must be possible in one of the two directions. */
INLINE int accompany(const struct member *from, const struct member *to, u32 kind, u16 source, u16 destination)
{
	if (from->is_open || verdict_of(to, from, kind, destination) != DENY)
		return NEXT;
	return verdict_of(from, to, kind, source) != DENY ? NEXT : DROP;
}

INLINE int judge_tcp(const struct member *from, const struct member *to, const struct transport *header)
{
	u16 source = ntohs(header->source), destination = ntohs(header->destination);
	if (is_opening(header))
		return admit(to, from, TCP, destination);
	if (accompany(from, to, TCP, source, destination) == NEXT)
		return NEXT;
	/* The doctor probes the tunnels with ACKs to and from load balancers. */
	if (from->identity != NAMELESS && to->identity != NAMELESS)
		return DROP;
	int is_probe = source == PROBING_PORT && destination == PROBED_PORT;
	return is_probe || (source == PROBED_PORT && destination == PROBING_PORT) ? NEXT : DROP;
}

/* RFC 792 and RFC 4443. Redirects and router advertisements are among the unsupported types. */
INLINE int judge_icmp(const struct member *from, const struct member *to, u8 type, int is_ipv6)
{
	if (type == (is_ipv6 ? 128 : 8))
		return admit(to, from, PING, 0);
	int is_echo_reply = type == (is_ipv6 ? 129 : 0);
	int is_error = is_ipv6 ? type >= 1 && type <= 4 : type == 3 || type == 11 || type == 12;
	return is_echo_reply || is_error ? accompany(from, to, PING, 0, 0) : refuse(UNSUPPORTED);
}

INLINE void remember(const struct flow *flow, u64 time)
{
	u64 end = time + FLOW_LIFETIME_NS, *known = lookup(&flows, flow);
	if (known)
		*known = end;
	else
		update(&flows, flow, &end, BPF_ANY);
}

INLINE int is_remembered(const struct flow *flow, u64 time)
{
	u64 *end = lookup(&flows, flow);
	return end && *end > time;
}

/* For protocols whose packets do not tell requests from replies. Those without ports have the ports 0. */
INLINE int judge_flow(const struct member *from, const struct member *to, const struct datagram *datagram, u32 kind,
		      u16 source, u16 destination)
{
	u64 time = now();
	struct flow flow = { datagram->destination, datagram->source, (u32)destination << 16 | source, datagram->protocol, 0 };
	int is_reply = is_remembered(&flow, time);
	/* If the request may have passed unseen, the lower port is taken for the server's. */
	struct settings *here = !is_reply && source < destination ? read_settings() : 0;
	int may_be_reply = is_reply || (here && time < here->unseen_until);
	if (may_be_reply && verdict_of(from, to, kind, source) != DENY) {
		if (is_reply)
			remember(&flow, time);
		return NEXT;
	}
	if (admit(to, from, kind, destination) == DROP)
		return DROP;
	/* A reply must not count as a request. A client that has lost its permission could go on as the replying side. */
	if (may_be_reply)
		return NEXT;
	flow = (struct flow){ datagram->source, datagram->destination, (u32)source << 16 | destination, datagram->protocol, 0 };
	remember(&flow, time);
	return NEXT;
}

/* Judges a packet that has the header of its protocol. */
INLINE int judge_start(struct __sk_buff *packet, const struct member *from, const struct member *to,
		       const struct datagram *datagram)
{
	struct transport header = {};
	u8 protocol = datagram->protocol;
	if (protocol == PROTOCOL_TCP)
		return read_transport(packet, datagram, &header, sizeof(header)) ? judge_tcp(from, to, &header) :
										   refuse(UNSUPPORTED);
	int is_icmp = protocol == (datagram->is_ipv6 ? PROTOCOL_ICMPV6 : PROTOCOL_ICMP);
	if (!is_icmp && protocol != PROTOCOL_UDP && protocol != PROTOCOL_SCTP)
		return judge_flow(from, to, datagram, OTHER, 0, 0);
	if (!read_transport(packet, datagram, &header, SHORT_HEADER))
		return refuse(UNSUPPORTED);
	if (is_icmp)
		return judge_icmp(from, to, header.icmp_type, datagram->is_ipv6);
	if (protocol == PROTOCOL_UDP)
		return judge_flow(from, to, datagram, UDP, ntohs(header.source), ntohs(header.destination));
	return judge_flow(from, to, datagram, SCTP, ntohs(header.source), ntohs(header.destination));
}

/* Later fragments follow their first one. */
INLINE int judge(struct __sk_buff *packet, const struct member *from, const struct member *to,
		 const struct datagram *datagram)
{
	if (datagram->piece != LATER_FRAGMENT && judge_start(packet, from, to, datagram) == DROP)
		return DROP;
	if (datagram->piece == WHOLE)
		return NEXT;
	struct flow flow = { datagram->source, datagram->destination, datagram->identification, datagram->protocol, 1 };
	if (datagram->piece == LATER_FRAGMENT)
		return is_remembered(&flow, now()) ? NEXT : drop_unless_audited();
	remember(&flow, now());
	return NEXT;
}

/* Gives a pass if `judge_tcp` would let the segment pass uncounted because of one port alone. @returns whether it did. */
INLINE int earn_pass(const struct segment *segment, const struct member *from, const struct member *to)
{
	u16 source = ntohs(segment->tcp->source), destination = ntohs(segment->tcp->destination);
	u8 ground;
	if (is_opening(segment->tcp)) {
		if (verdict_of(to, from, TCP, destination) != ALLOW)
			return 0;
		ground = OPENING_TO;
	} else if (from->is_open || to->is_open) {
		/* Either port will do. The lower one is usually the server's, which the next connection has, too. */
		ground = source < destination ? FOLLOWING_FROM : FOLLOWING_TO;
	} else if (verdict_of(to, from, TCP, destination) != DENY) {
		ground = FOLLOWING_TO;
	} else if (verdict_of(from, to, TCP, source) != DENY) {
		ground = FOLLOWING_FROM;
	} else {
		return 0;
	}
	give_pass(segment, ground);
	return 1;
}

INLINE int is_own(const struct port *port, const struct address *address)
{
	return same_address(address, &port->ipv4) || same_address(address, &port->ipv6);
}

/* Results of the source check besides the refusals. */
#define OWN_DATAGRAM REFUSALS
#define OWN_DISCOVERY (REFUSALS + 1)
#define UNNEEDED (REFUSALS + 2)

/* Checks that a container uses its own addresses, also inside ARP and neighbour discovery. */
INLINE int check_source(struct __sk_buff *packet, const struct port *port, struct macs *macs, struct datagram *datagram)
{
	if (packet->vlan_present || !read_at(packet, 0, macs, sizeof(*macs)))
		return UNSUPPORTED;
	if (!same_mac(macs->source, port->member.mac))
		return FORGED_SOURCE;
	if (packet->protocol == htons(ETHERTYPE_ARP)) {
		struct arp arp;
		if (load_bytes(packet, ETHERNET_SIZE, &arp, sizeof(arp)))
			return UNSUPPORTED;
		return same_mac(arp.mac, port->member.mac) && arp.address == port->ipv4.words[3] ? OWN_DISCOVERY : FORGED_SOURCE;
	}
	/* The kernel reports its multicast groups by itself. That is not worth counting. */
	int is_multicast = macs->destination[0] & 1;
	if (!read_datagram(packet, datagram))
		return is_multicast ? UNNEEDED : UNSUPPORTED;
	struct discovery message = {};
	if (!read_discovery(packet, datagram, &message))
		return is_own(port, &datagram->source) ? OWN_DATAGRAM : is_multicast ? UNNEEDED : FORGED_SOURCE;
	if (!datagram->source.words[0])
		return UNNEEDED;
	/* The kernel confirms its neighbours from its link-local address. */
	if (!is_own(port, &datagram->source) && !is_link_local(&datagram->source))
		return FORGED_SOURCE;
	if (message.type == ADVERTISEMENT && !is_own(port, &message.target) && !is_link_local(&message.target))
		return FORGED_SOURCE;
	return !message.option || same_mac(message.mac, port->member.mac) ? OWN_DISCOVERY : FORGED_SOURCE;
}

/* A frame from a container, at the host's end of its veth pair. */
SECTION("from_container") int skein_policy(struct __sk_buff *packet)
{
	struct segment segment = {};
	int is_segment = read_segment(packet, &segment);
	if (is_segment && has_pass(&segment))
		return NEXT;

	struct macs macs;
	struct datagram datagram = {};
	u32 index = packet->ifindex;

	/* The next daemon finds the maps through this program, which must therefore refer to all of them. */
	asm volatile("" ::"r"(&names));
	struct port *port = lookup(&ports, &index);
	if (!port)
		return refuse(UNKNOWN_SOURCE);
	int result = check_source(packet, port, &macs, &datagram);
	if (result == OWN_DISCOVERY)
		return NEXT;
	if (result == UNNEEDED)
		return drop_unless_audited();
	if (result != OWN_DATAGRAM)
		return refuse(result);
	struct member *to = lookup(&members, &datagram.destination);
	if (!(to && same_mac(macs.destination, to->mac)) && !same_mac(macs.destination, port->bridge_mac))
		return refuse(UNKNOWN_DESTINATION);
	/* The bridge routes between subnets. Its own addresses, the gateway and the virtual IPs, only answer ping. */
	if (!to || (is_segment && earn_pass(&segment, &port->member, to)))
		return NEXT;
	return judge(packet, &port->member, to, &datagram);
}

/* The source check alone, for a container's port on a bridge whose rules go by source addresses. */
SECTION("from_source") int skein_source(struct __sk_buff *packet)
{
	struct macs macs;
	struct datagram datagram = {};
	u32 index = packet->ifindex;

	struct port *port = lookup(&ports, &index);
	if (!port)
		return DROP;
	int result = check_source(packet, port, &macs, &datagram);
	return result == OWN_DATAGRAM || result == OWN_DISCOVERY ? NEXT : DROP;
}

/* A frame from another host, at a VXLAN device or at the gate. Its source MAC may be that of a bridge that routed it. */
SECTION("from_tunnel") int skein_policy_in(struct __sk_buff *packet)
{
	struct segment segment = {};
	int is_segment = read_segment(packet, &segment);
	if (is_segment && has_pass(&segment))
		return NEXT;

	struct macs macs;
	struct datagram datagram = {};
	struct discovery message = {};

	if (packet->vlan_present || !read_at(packet, 0, &macs, sizeof(macs)))
		return refuse(UNSUPPORTED);
	/* The VXLAN device itself answers ARP and neighbour discovery for remote members. */
	int is_discovery = packet->protocol == htons(ETHERTYPE_ARP);
	if (is_discovery) {
		struct arp arp;
		if (load_bytes(packet, ETHERNET_SIZE, &arp, sizeof(arp)))
			return refuse(UNSUPPORTED);
		datagram.source = mapped(arp.address);
		__builtin_memcpy(message.mac, arp.mac, sizeof(arp.mac));
	} else if (!read_datagram(packet, &datagram)) {
		return refuse(UNSUPPORTED);
	} else if (read_discovery(packet, &datagram, &message)) {
		if (message.type != ADVERTISEMENT)
			return refuse(UNSUPPORTED);
		is_discovery = 1;
		datagram.source = message.target;
	}
	struct member *from = lookup(&members, &datagram.source);
	if (!from)
		return refuse(UNKNOWN_SOURCE);
	if (from->is_local)
		return refuse(FORGED_SOURCE);
	if (is_discovery)
		return same_mac(message.mac, from->mac) ? NEXT : refuse(FORGED_SOURCE);
	struct member *to = lookup(&members, &datagram.destination);
	if (!to || !to->is_local || !same_mac(macs.destination, to->mac))
		return refuse(UNKNOWN_DESTINATION);
	return is_segment && earn_pass(&segment, from, to) ? NEXT : judge(packet, from, to, &datagram);
}

char terms[] SECTION("license") = "GPL";
