/*
 * The flow cache: it takes TCP packets of published ports past the host's firewall, for 100 ms after one has passed it.
 *
 *     uplink ── skein_arrive ── firewall, NAT, routing ── skein_depart ── container's port     and the other way
 *                    ╰╌╌╌╌╌╌╌╌╌╌╌╌╌ while the lease lasts ╌╌╌╌╌╌╌╌╌╌╌╌╌╌╯
 *
 * The programs know no rule and no port. `skein_depart` compares a packet with how it arrived, and `skein_arrive` repeats
 * that for later ones. Conntrack misses those, so the daemon admits each connection first (admission.ts).
 */
#include "../programs/translate.h"

#define SECOND 1000000000ull
#define LEASE_NS (SECOND / 10)
/* An admission costs the daemon as much as the firewall takes for this many packets. */
#define WORTH_PACKETS 32
/* So the daemon spends at most about a tenth of a CPU on admissions. */
#define ADMISSION_NS (SECOND / 1000)
#define CPUS 1024
#define CANDIDATE_BITS 16
/* A ring buffer without its size, which is the daemon's choice. */
#define RING_BUFFER SECTION("maps") = { BPF_MAP_TYPE_RINGBUF, 0, 0, 0, 0 }

/* By `enum end`. As in struct bpf_sock_tuple. */
struct ends {
	u32 addresses[2];
	u16 ports[2];
};

/* One direction of an admitted connection. The daemon writes `translated`, and zeros. */
struct flow {
	struct ends translated;
	/* The rest is of the last packet that has passed the firewall. */
	u32 sequence;
	u64 passed, until;
	u32 link_in, link_out, mark, priority;
	/* Only the kernel knows the route's MTU. So larger segments than this go there. */
	u32 largest;
	/* Rounded up for each packet. */
	u32 bypassed_kb;
	struct ethernet out;
	u8 mac_in[6];
	u8 is_to_entrance;
};

/* The packet that this CPU is passing through the firewall. */
struct arrival {
	struct ends ends;
	u32 sequence, acknowledgement, link, size;
	u16 identification;
	u8 mac[6];
	u8 ttl, service, is_valid, is_decrypted;
	/* A cache line for each CPU. */
	u8 padding[24];
};

struct settings {
	/* If not, the programs only look after the connections that they have. */
	u32 is_on;
	/* Whether the program is on a container's port. Connections to other destinations are not Skein's. */
	u32 is_at_port;
	/* Timeouts of conntrack: for an established connection, and for one that repeats a segment. */
	u32 idle_ms, repeating_ms;
	/* Link index of the port of the mesh's entrance, or 0. */
	u32 entrance;
};

/* By the packet as it arrives. No entry is evicted, because conntrack depends on `keep_tracked`. */
struct map flows HASH(struct ends, struct flow, 1 << 16);
/* The packets of connections that are not admitted, by a hash of their ends. A shared count only moves an admission. */
struct map candidates ARRAY(u32, 1 << CANDIDATE_BITS);
struct map arrivals ARRAY(struct arrival, CPUS);
struct map settings ARRAY(struct settings, 1);
struct map last_request ARRAY(u64, 1);
struct map requests RING_BUFFER;

static u32 (*cpu)(void) = (void *)BPF_FUNC_get_smp_processor_id;
static long (*redirect)(u32 index, u64 flags) = (void *)BPF_FUNC_redirect;
static long (*send_copy)(struct __sk_buff *packet, u32 index, u64 flags) = (void *)BPF_FUNC_clone_redirect;
static long (*output)(void *ring, const void *record, u64 size, u64 flags) = (void *)BPF_FUNC_ringbuf_output;
static long (*ipsec_state)(struct __sk_buff *packet, u32 index, struct bpf_xfrm_state *state, u32 size, u64 flags) =
	(void *)BPF_FUNC_skb_get_xfrm_state;

/* net/netfilter/nf_conntrack_bpf.c, since Linux 6.0 */
struct bpf_ct_opts {
	int netns_id, error;
	u8 l4proto, dir, reserved[2];
};
extern void *bpf_skb_ct_lookup(struct __sk_buff *packet, struct ends *tuple, u32 size, struct bpf_ct_opts *options,
			       u32 options_size);
extern int bpf_ct_change_timeout(void *entry, u32 milliseconds);
extern void bpf_ct_release(void *entry);

/* Reads the usual packets, and looks at no others. All of the host's traffic pays for this. */
INLINE int parse_usual(struct __sk_buff *packet, struct parsed *it)
{
	struct ipv4 *ip = (void *)(long)packet->data + ETHERNET_SIZE;
	if ((void *)(ip + 1) <= (void *)(long)packet->data_end && ip->protocol != PROTOCOL_TCP)
		return 0;
	return parse(packet, it) && !packet->vlan_present && it->ip.protocol == PROTOCOL_TCP &&
	       it->ip.version_and_length == VERSION_AND_LENGTH && !(it->ip.fragment & htons(FRAGMENT));
}

INLINE struct ends ends_of(const struct parsed *it)
{
	struct ends ends = { { it->addresses[SOURCE], it->addresses[DESTINATION] },
			     { it->tcp.ports[SOURCE], it->tcp.ports[DESTINATION] } };
	return ends;
}

INLINE struct ends reversed(const struct ends *ends)
{
	struct ends other = { { ends->addresses[DESTINATION], ends->addresses[SOURCE] },
			      { ends->ports[DESTINATION], ends->ports[SOURCE] } };
	return other;
}

INLINE int same_end(const struct ends *left, const struct ends *right, enum end end)
{
	return left->addresses[end] == right->addresses[end] && left->ports[end] == right->ports[end];
}

INLINE struct arrival *this_arrival(void)
{
	u32 index = cpu() % CPUS;
	return lookup(&arrivals, &index);
}

INLINE u32 *count_of(const struct ends *ends)
{
	/* Knuth's multiplicative hash. */
	const u32 factor = 2654435761;
	u32 addresses = (ntohl(ends->addresses[SOURCE]) * factor ^ ends->addresses[DESTINATION]) * factor;
	u32 index = (addresses ^ ends->ports[DESTINATION] << 16 ^ ends->ports[SOURCE]) * factor >> (32 - CANDIDATE_BITS);
	return lookup(&candidates, &index);
}

INLINE void reset_count(const struct ends *ends)
{
	u32 *count = count_of(ends);
	if (count)
		*count = 0;
}

INLINE long translate(struct __sk_buff *packet, struct parsed *it, const struct flow *flow)
{
	it->ethernet = flow->out;
	return set_address(packet, it, SOURCE, flow->translated.addresses[SOURCE]) ?:
	       set_address(packet, it, DESTINATION, flow->translated.addresses[DESTINATION]) ?:
	       set_port(packet, it, SOURCE, flow->translated.ports[SOURCE]) ?:
	       set_port(packet, it, DESTINATION, flow->translated.ports[DESTINATION]) ?: forward(packet, it);
}

/* Only the entrance's port is skipped. That of a container may have a queue, and has programs that count its traffic. */
INLINE long send_on(struct __sk_buff *packet, const struct flow *flow)
{
	if (!flow->is_to_entrance) {
		packet->mark = flow->mark;
		return redirect(flow->link_out, 0);
	}
	/* The veth pair would do both. */
	packet->mark = 0;
	change_type(packet, PACKET_HOST);
	return redirect_peer(flow->link_out, 0);
}

/* Conntrack takes a reset for forged if it has missed 2 GB. So the other end gets a copy, and judges it itself. */
INLINE long copy_reset(struct __sk_buff *packet, struct parsed *it, const struct flow *flow)
{
	u8 headers[ETHERNET_SIZE + sizeof(struct ipv4)];
	struct parsed before = *it;
	if (flow->bypassed_kb < 1 << 20 || load_bytes(packet, 0, headers, sizeof(headers)))
		return 0;
	if (translate(packet, it, flow))
		return -1;
	send_copy(packet, flow->link_out, 0);
	__builtin_memcpy(it->addresses, flow->translated.addresses, sizeof(it->addresses));
	__builtin_memcpy(it->tcp.ports, flow->translated.ports, sizeof(it->tcp.ports));
	return set_address(packet, it, SOURCE, before.addresses[SOURCE]) ?:
	       set_address(packet, it, DESTINATION, before.addresses[DESTINATION]) ?:
	       set_port(packet, it, SOURCE, before.tcp.ports[SOURCE]) ?:
	       set_port(packet, it, DESTINATION, before.tcp.ports[DESTINATION]) ?:
	       store_bytes(packet, 0, headers, sizeof(headers), 0);
}

/* A packet that an uplink or a container's port has received. */
SECTION("arrive") int skein_arrive(struct __sk_buff *packet)
{
	struct parsed it = {};
	if (!parse_usual(packet, &it))
		return NEXT;
	struct arrival *arrival = this_arrival();
	if (!arrival)
		return NEXT;
	arrival->is_valid = 0;
	struct ends ends = ends_of(&it);
	struct flow *flow = lookup(&flows, &ends);
	int is_as_before = flow && flow->link_in == packet->ifindex && same_mac(flow->mac_in, it.ethernet.destination) &&
			   it.ip.ttl > 1;
	if ((it.tcp.flags & (SYN | FIN | RST | ACK)) != ACK) {
		/* The firewall sees a connection begin and end, and conntrack has its own timeouts then. */
		if (opens(&it))
			reset_count(&ends);
		if (!flow)
			return NEXT;
		struct ends back = reversed(&flow->translated);
		long error = is_as_before && (it.tcp.flags & RST) ? copy_reset(packet, &it, flow) : 0;
		/* If the packet was forged, the connection can be admitted again. */
		reset_count(&back);
		reset_count(&ends);
		remove(&flows, &back);
		remove(&flows, &ends);
		return error ? DROP : NEXT;
	}
	u32 size = segment_size(packet, &it);
	if (is_as_before && size <= flow->largest && roughly_now() < flow->until) {
		if (flow->bypassed_kb < 1 << 20)
			flow->bypassed_kb += packet->len / 1024 + 1;
		packet->priority = flow->priority;
		return translate(packet, &it, flow) ? DROP : send_on(packet, flow);
	}
	/* The cache could not tell a packet that IPsec has decrypted from a forged one. */
	struct bpf_xfrm_state state;
	arrival->is_decrypted = flow && !ipsec_state(packet, 0, &state, sizeof(state), 0);
	arrival->is_valid = 1;
	arrival->ends = ends;
	arrival->sequence = it.tcp.sequence;
	arrival->acknowledgement = it.tcp.acknowledgement;
	arrival->identification = it.ip.identification;
	arrival->link = packet->ifindex;
	arrival->size = size;
	arrival->ttl = it.ip.ttl;
	arrival->service = it.ip.service;
	__builtin_memcpy(arrival->mac, it.ethernet.destination, sizeof(arrival->mac));
	return NEXT;
}

/* Asks the daemon to admit a busy connection. If it declines, the next request comes after eight times as many packets. */
INLINE void count_candidate(const struct ends *ends)
{
	u32 zero = 0, *count = count_of(ends);
	if (!count)
		return;
	u32 packets = *count + 1;
	/* A power of 8. */
	u32 multiple = packets / WORTH_PACKETS;
	if (packets % WORTH_PACKETS == 0 && !(multiple & (multiple - 1)) && (multiple & 0x49249249)) {
		u64 now = nanoseconds(), *last = lookup(&last_request, &zero);
		if (!last || now < *last + ADMISSION_NS || output(&requests, ends, sizeof(*ends), 0))
			return;
		*last = now;
	}
	*count = packets;
}

/*
 * Conntrack shortens its timeout to minutes when data seems unacknowledged, which it cannot judge from a sample. An idle
 * connection would lose its translation. So this sets the timeout after each packet that conntrack has seen.
 */
INLINE void keep_tracked(struct __sk_buff *packet, struct ends ends, u32 milliseconds)
{
	struct bpf_ct_opts options = { .netns_id = BPF_F_CURRENT_NETNS, .l4proto = PROTOCOL_TCP };
	void *entry = bpf_skb_ct_lookup(packet, &ends, sizeof(ends), &options, sizeof(options));
	if (!entry)
		return;
	bpf_ct_change_timeout(entry, milliseconds);
	bpf_ct_release(entry);
}

/* A packet that is about to leave on such a link. If it is the last arrival, the firewall has passed it. */
SECTION("depart") int skein_depart(struct __sk_buff *packet)
{
	u32 zero = 0;
	struct arrival *arrival = this_arrival();
	struct parsed it = {};
	if (!arrival || !arrival->is_valid || !parse_usual(packet, &it) || it.tcp.sequence != arrival->sequence ||
	    it.tcp.acknowledgement != arrival->acknowledgement || it.ip.identification != arrival->identification)
		return NEXT;
	arrival->is_valid = 0;
	struct ends ends = ends_of(&it);
	struct settings *here = lookup(&settings, &zero);
	struct flow *flow = lookup(&flows, &arrival->ends);
	if (!here)
		return NEXT;
	if (!flow) {
		if (here->is_on && here->is_at_port && same_end(&ends, &arrival->ends, SOURCE) &&
		    !same_end(&ends, &arrival->ends, DESTINATION))
			count_candidate(&arrival->ends);
		return NEXT;
	}
	if (!same_end(&ends, &flow->translated, SOURCE) || !same_end(&ends, &flow->translated, DESTINATION))
		return NEXT;

	u64 now = roughly_now();
	int has_data = ntohs(it.ip.length) > sizeof(it.ip) + (it.tcp.offset >> 4) * 4;
	int is_repeated = has_data && it.tcp.sequence == flow->sequence && now > flow->passed + SECOND;
	keep_tracked(packet, arrival->ends, is_repeated ? here->repeating_ms : here->idle_ms);
	struct ends back = reversed(&ends);
	struct flow *answers = lookup(&flows, &back);
	/* The receiver may be gone. If it answers, this program has to see that. */
	if (answers && is_repeated)
		answers->until = 0;
	/* An empty packet has the sequence number of the next data, which repeats nothing. */
	flow->sequence = it.tcp.sequence - !has_data;
	flow->passed = now;
	/* The answers may take a way without these programs. Then conntrack sees them all, and needs both directions. */
	if (!answers || now > answers->passed + 2 * LEASE_NS)
		return NEXT;
	if (!here->is_on || arrival->is_decrypted || it.ip.ttl != arrival->ttl - 1 || it.ip.service != arrival->service)
		return NEXT;
	if (now >= flow->until || arrival->size > flow->largest)
		flow->largest = arrival->size;
	flow->link_in = arrival->link;
	flow->link_out = packet->ifindex;
	flow->is_to_entrance = packet->ifindex == here->entrance;
	flow->mark = packet->mark;
	flow->priority = packet->priority;
	flow->out = it.ethernet;
	__builtin_memcpy(flow->mac_in, arrival->mac, sizeof(flow->mac_in));
	flow->until = now + LEASE_NS;
	return NEXT;
}

char terms[] SECTION("license") = "GPL";
