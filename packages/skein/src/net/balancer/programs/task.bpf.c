/*
 * A task's link to the ingress network, in place of its nft table for IPv4. The programs translate published ports to target
 * ports, send answers to the entrance that forwarded the request, and close all other ports. So the task needs no conntrack.
 *
 * The table has each connection as the task's sockets see it. The task is its server, even if the task has opened it.
 */
#include "connections.h"

/* As in task-programs.ts. */
#define PORTS 16
/* A client whose port is taken gets one of so many others. */
#define TRIES 16
#define FIRST_UNPRIVILEGED 1024
/* Twice as long as a socket stays in TIME_WAIT. */
#define LINGER_NS 120000000000ull

struct task {
	/* Unused pairs are 0, and come last. */
	struct {
		u16 published, target;
	} ports[PORTS];
};

/* By address on the ingress network. */
struct map tasks HASH(u32, struct task, 1 << 14);

/* By a client's own port: the highest attempt that has ever given it another one. */
struct attempts {
	u8 highest[1 << 16];
};

struct map attempts ARRAY(struct attempts, 1);

/* @returns the port to which packets for this one go, or 0 if it is closed. */
INLINE u16 target_of(const struct task *task, u16 port)
{
	u16 itself = 0;
	for (int index = 0; index < PORTS && task->ports[index].target; index++) {
		if (task->ports[index].published == port)
			return task->ports[index].target;
		if (task->ports[index].target == port)
			itself = port;
	}
	return itself;
}

INLINE u16 other_port(u16 port, u32 attempt)
{
	/* A prime, so that clients with consecutive ports do not meet. */
	u32 step = 7919;
	return attempt ? htons(FIRST_UNPRIVILEGED + (ntohs(port) + attempt * step) % (65536 - FIRST_UNPRIVILEGED)) : port;
}

/*
 * A client may use one port for two entrances, or for two published ports. The task can tell such connections apart only
 * if the second gets another port.
 * @param tuple gets the client's port of the connection, or else a free one, or else 0.
 */
INLINE struct connection *find(struct tuple *tuple, const struct parsed *it)
{
	u16 port = it->tcp.ports[SOURCE], free = 0, closed = 0;
	u32 zero = 0;
	u64 now = roughly_now();
	struct attempts *made = lookup(&attempts, &zero);
	for (u32 attempt = 0; made && attempt < TRIES; attempt++) {
		/* Otherwise each new connection would look in all places. */
		if (free && opens(it) && attempt > made->highest[port])
			break;
		tuple->ports[CLIENT] = other_port(port, attempt);
		struct connection *known = lookup(&connections, tuple);
		if (known && known->task.ports[CLIENT] == port && known->task.ports[SERVER] == it->tcp.ports[DESTINATION] &&
		    same_mac(known->neighbour, it->ethernet.source))
			return known;
		if (free || (known && is_open(known)))
			continue;
		if (known && known->seen + LINGER_NS > now)
			closed = tuple->ports[CLIENT];
		else
			free = tuple->ports[CLIENT];
		if (attempt > made->highest[port])
			made->highest[port] = attempt;
	}
	tuple->ports[CLIENT] = free ?: closed;
	return 0;
}

INLINE int has_ports(const struct parsed *it)
{
	return it->protocol == PROTOCOL_TCP || it->protocol == PROTOCOL_UDP || it->protocol == PROTOCOL_SCTP;
}

INLINE struct connection *begin_with(const struct tuple *tuple, const struct parsed *it, enum side sender)
{
	struct tuple outer = tuple_of(it, sender);
	struct connection first = { .task = { { outer.ports[CLIENT], outer.ports[SERVER] }, sender == SERVER } };
	const u8 *neighbour = sender == CLIENT ? it->ethernet.source : it->ethernet.destination;
	__builtin_memcpy(first.neighbour, neighbour, sizeof(first.neighbour));
	return begin(tuple, &first);
}

/* @returns whether the packet belongs to a flow that the task has begun. Then it is recorded. */
INLINE int is_answer(const struct tuple *tuple, const struct parsed *it)
{
	struct connection *connection = lookup(&connections, tuple);
	if (!connection || !connection->task.is_own)
		return 0;
	follow(tuple, connection, it, CLIENT);
	return 1;
}

/* A packet for the task. Later fragments pass, because they are of no use without the first. */
SECTION("in") int skein_task_in(struct __sk_buff *packet)
{
	struct parsed it = {};
	int is_whole = parse(packet, &it);
	struct task *task = lookup(&tasks, &it.addresses[DESTINATION]);
	if (task && !is_whole)
		return DROP;
	if (!task || !has_ports(&it))
		return NEXT;
	struct tuple outer = tuple_of(&it, CLIENT), tuple = outer;
	u16 target = tuple.ports[SERVER] = it.protocol == PROTOCOL_TCP ? target_of(task, outer.ports[SERVER]) : 0;
	struct connection *connection = target ? find(&tuple, &it) : 0;
	if (!connection && !opens(&it) && is_answer(&outer, &it))
		return NEXT;
	if (connection ? opens(&it) && !is_open(connection) : target && tuple.ports[CLIENT] && !it.quoted)
		connection = begin_with(&tuple, &it, CLIENT);
	if (!connection)
		return DROP;
	follow(&tuple, connection, &it, CLIENT);
	if (set_port(packet, &it, SOURCE, tuple.ports[CLIENT]) || set_port(packet, &it, DESTINATION, tuple.ports[SERVER]))
		return DROP;
	return NEXT;
}

/* A packet from the task. A rule sends everything from its address on the ingress network here (return-path.ts). */
SECTION("out") int skein_task_out(struct __sk_buff *packet)
{
	struct parsed it = {};
	if (!parse(packet, &it) || !(has_ports(&it) || it.protocol == LATER_FRAGMENT))
		return NEXT;
	struct tuple tuple = tuple_of(&it, SERVER);
	struct connection *connection = lookup(&connections, &tuple);
	int is_own = it.protocol == PROTOCOL_TCP ? opens(&it) : has_ports(&it) && !it.quoted;
	if (is_own && !(connection && (is_open(connection) || !opens(&it))) && lookup(&tasks, &it.addresses[SOURCE]))
		connection = begin_with(&tuple, &it, SERVER);
	if (!connection || (it.protocol != PROTOCOL_TCP && it.ip.protocol != PROTOCOL_TCP))
		return NEXT;
	follow(&tuple, connection, &it, SERVER);
	expect_fragments(&tuple, connection, &it);
	if (it.protocol == PROTOCOL_TCP && (set_port(packet, &it, SOURCE, connection->task.ports[SERVER]) ||
					    set_port(packet, &it, DESTINATION, connection->task.ports[CLIENT])))
		return DROP;
	return store_bytes(packet, 0, connection->neighbour, sizeof(connection->neighbour), 0) ? DROP : NEXT;
}

char terms[] SECTION("license") = "GPL";
