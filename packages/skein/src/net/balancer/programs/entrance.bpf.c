/*
 * The entrance of the routing mesh, for TCP over IPv4. The programs send the frames that its nft table and the kernel's
 * forwarding would send, straight to the other link's peer.
 *
 *     docker_gwbridge ── outside ╌╌ skein_request ╌╌▶ the entrance's port on the ingress network
 *     the entrance's port on docker_gwbridge ◀╌╌ skein_answer ╌╌ inside ── ingress network
 *
 * A connection belongs to the programs if they have taken its SYN. Everything else passes on to the kernel.
 */
#include "connections.h"

/* As in masqueraded-subnets.ts, and the two subnets of the entrance. */
#define SUBNETS 10
/* As in tables/rules.ts. */
#define STICKY_SEED 0x534b
/* The source of ICMP errors about clients, as in tables/entrance-mark.ts. */
#define DUMMY_ADDRESS 0xc0000008
/* RFC 791: every link carries this much. */
#define SMALL 576

struct entrance {
	/* The programs take new connections until this time of the monotonic clock (mesh-lease.ts). */
	u64 until;
	/* Its address on docker_gwbridge. */
	u32 address;
	/* Link indices. */
	u32 outside, inside;
	/* MAC addresses of these links. */
	u8 outside_mac[6];
	u16 padding;
	u8 inside_mac[6];
};

struct service {
	u32 list, tasks;
	/* The list has a task for each bucket of clients' addresses. */
	u32 is_sticky;
	u32 turn;
	/* The kernel takes these clients, because it has to masquerade them. Unused subnets are 0, and come last. */
	struct {
		u32 address, mask;
	} hidden[SUBNETS];
};

struct place {
	u32 list, index;
};

struct map entrance ARRAY(struct entrance, 1);
/* By published port. */
struct map services HASH(u16, struct service, 1 << 14);
struct map lists HASH(struct place, u32, 1 << 16);
/* A task's address → when its record was deleted. Earlier connections to it are over. */
struct map gone HASH(u32, u64, 1 << 16);

static long (*find_route)(struct __sk_buff *packet, struct bpf_fib_lookup *route, int size, u32 flags) =
	(void *)BPF_FUNC_fib_lookup;

/* nft's `jhash` of an address, which is the last step of Bob Jenkins' lookup3. */
INLINE u32 hash_of(u32 address)
{
	u32 start = 0xdeadbeef + sizeof(address) + STICKY_SEED, a = start + address, b = start, c = start;
#define MIX(x, y, bits) x = (x ^ y) - (y << bits | y >> (32 - bits))
	MIX(c, b, 14), MIX(a, c, 11), MIX(b, a, 25), MIX(c, b, 16), MIX(a, c, 4), MIX(b, a, 14), MIX(c, b, 24);
	return c;
}

/* @returns the task for a new connection, or 0. */
INLINE u32 choose(const struct tuple *tuple)
{
	u32 client = tuple->addresses[CLIENT];
	struct service *service = lookup(&services, &tuple->ports[SERVER]);
	if (!service || !service->tasks)
		return 0;
	for (int subnet = 0; subnet < SUBNETS && service->hidden[subnet].mask; subnet++) {
		if ((client & service->hidden[subnet].mask) == service->hidden[subnet].address)
			return 0;
	}
	struct place place = { service->list, 0 };
	if (service->is_sticky)
		place.index = (u64)hash_of(client) * service->tasks >> 32;
	else
		place.index = __sync_fetch_and_add(&service->turn, 1) % service->tasks;
	u32 *task = lookup(&lists, &place);
	return task ? *task : 0;
}

INLINE struct connection *find(const struct tuple *tuple)
{
	struct connection *connection = lookup(&connections, tuple);
	u64 *ended = connection ? lookup(&gone, &connection->entrance.task) : 0;
	if (!ended || *ended < connection->began)
		return connection;
	remove(&connections, tuple);
	return 0;
}

/* @returns whether the kernel would answer with an ICMP error instead of forwarding the packet. It needs no task for that. */
INLINE int is_refused(struct __sk_buff *packet, const struct parsed *it, u32 task)
{
	u32 size = segment_size(packet, it);
	if (it->ip.ttl <= 1)
		return 1;
	if (size <= SMALL || !(it->ip.fragment & htons(DONT_FRAGMENT)))
		return 0;
	struct bpf_fib_lookup route = { .family = AF_INET, .tot_len = size, .ifindex = packet->ifindex };
	route.ipv4_src = it->ip.source;
	route.ipv4_dst = task;
	return find_route(packet, &route, sizeof(route), BPF_FIB_LOOKUP_DIRECT) == BPF_FIB_LKUP_RET_FRAG_NEEDED;
}

INLINE int parse_tcp(struct __sk_buff *packet, struct parsed *it)
{
	return parse(packet, it) && !packet->vlan_present &&
	       (it->protocol == PROTOCOL_TCP || it->ip.protocol == PROTOCOL_TCP);
}

/* A packet from the host, whose firewall has passed it. */
SECTION("request") int skein_request(struct __sk_buff *packet)
{
	u32 zero = 0;
	struct parsed it = {};
	struct entrance *here = lookup(&entrance, &zero);
	if (!here || !parse_tcp(packet, &it) || it.ip.destination != here->address)
		return NEXT;
	struct tuple tuple = tuple_of(&it, CLIENT);
	struct connection *connection = find(&tuple);
	if (opens(&it) && !(connection && (is_open(connection) || connection->entrance.sequence == it.tcp.sequence))) {
		struct connection first = { .entrance = { roughly_now() < here->until ? choose(&tuple) : 0, it.tcp.sequence } };
		if (connection)
			remove(&connections, &tuple);
		/* Also without a task, so that a repeated SYN goes to the kernel, too. */
		connection = begin(&tuple, &first);
	}
	if (!connection || !connection->entrance.task || is_refused(packet, &it, connection->entrance.task))
		return NEXT;
	u32 task = connection->entrance.task;
	__builtin_memcpy(connection->neighbour, it.ethernet.source, sizeof(connection->neighbour));
	follow(&tuple, connection, &it, CLIENT);
	expect_fragments(&tuple, connection, &it);

	if (it.quoted)
		set_in_header(&it.ip, SOURCE, htonl(DUMMY_ADDRESS));
	/* MAC addresses on the ingress network differ in the endpoint's address, which is their end. */
	__builtin_memcpy(it.ethernet.source, here->inside_mac, sizeof(here->inside_mac));
	__builtin_memcpy(it.ethernet.destination, here->inside_mac, 2);
	__builtin_memcpy(it.ethernet.destination + 2, &task, sizeof(task));
	if (set_address(packet, &it, DESTINATION, task) || forward(packet, &it))
		return DROP;
	return redirect_peer(here->inside, 0);
}

/* A packet from the ingress network. */
SECTION("answer") int skein_answer(struct __sk_buff *packet)
{
	u32 zero = 0;
	struct parsed it = {};
	struct entrance *here = lookup(&entrance, &zero);
	if (!here || !parse_tcp(packet, &it) || !same_mac(it.ethernet.destination, here->inside_mac))
		return NEXT;
	struct tuple tuple = tuple_of(&it, SERVER);
	tuple.addresses[SERVER] = here->address;
	struct connection *connection = find(&tuple);
	if (!connection || !connection->entrance.task)
		return NEXT;
	if (connection->entrance.task != it.addresses[SOURCE] || it.ip.ttl <= 1)
		return DROP;
	follow(&tuple, connection, &it, SERVER);
	expect_fragments(&tuple, connection, &it);

	__builtin_memcpy(it.ethernet.source, here->outside_mac, sizeof(here->outside_mac));
	__builtin_memcpy(it.ethernet.destination, connection->neighbour, sizeof(connection->neighbour));
	if (set_address(packet, &it, SOURCE, here->address) || forward(packet, &it))
		return DROP;
	return redirect_peer(here->outside, 0);
}

char terms[] SECTION("license") = "GPL";
