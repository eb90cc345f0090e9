/*
 * A table of connections that never forgets an open one, and needs no daemon to forget the others. Each connection that
 * begins or ends gets the next slot of a ring. When its slot is needed again, it is deleted unless it is open.
 */
#include "../../programs/translate.h"

#define SLOTS (1 << 16)

enum side { CLIENT, SERVER };
/* What a side has sent. */
enum progress { HAS_SENT = 1, HAS_ACKNOWLEDGED = 2, HAS_FINISHED = 4, HAS_RESET = 8 };

struct tuple {
	/* By `enum side`. */
	u32 addresses[2];
	u16 ports[2];
	u32 protocol;
};

struct connection {
	/* Times of its first and its last packet, in nanoseconds of the monotonic clock. */
	u64 began, seen;
	/* Its slot in the ring plus 1, or 0. */
	u32 slot;
	/* By `enum side`. A byte each, because the two directions may run on different CPUs. */
	u8 progress[2];
	/* The neighbour from which the client's packets come. */
	u8 neighbour[6];
	union {
		struct {
			/* 0 if the kernel has the connection. */
			u32 task;
			/* Tells a repeated SYN from a new one. */
			u32 sequence;
		} entrance;
		struct {
			/* As on the ingress network, by `enum side`. */
			u16 ports[2];
			/* The task has sent the first packet. */
			u32 is_own;
		} task;
	};
};

/* The daemon chooses the size (loaded-programs.ts). */
struct map connections HASH(struct tuple, struct connection, SLOTS);
struct map ring ARRAY(struct tuple, SLOTS);
struct map next_slot ARRAY(u32, 1);

INLINE struct tuple tuple_of(const struct parsed *it, enum side sender)
{
	enum end client = sender == CLIENT ? SOURCE : DESTINATION;
	struct tuple tuple = {
		{ it->addresses[client], it->addresses[!client] },
		{ it->tcp.ports[client], it->tcp.ports[!client] },
		it->protocol,
	};
	return tuple;
}

INLINE int is_open(const struct connection *connection)
{
	u8 client = connection->progress[CLIENT], server = connection->progress[SERVER];
	return ((client | server) & (HAS_ACKNOWLEDGED | HAS_RESET)) == HAS_ACKNOWLEDGED &&
	       !(client & server & HAS_FINISHED);
}

INLINE void take_slot(const struct tuple *tuple, struct connection *connection)
{
	u32 zero = 0;
	u32 *next = lookup(&next_slot, &zero);
	if (!next)
		return;
	u32 index = __sync_fetch_and_add(next, 1) % SLOTS;
	struct tuple *slot = lookup(&ring, &index);
	if (!slot)
		return;
	struct connection *former = lookup(&connections, slot);
	if (former && former->slot == index + 1) {
		if (is_open(former))
			former->slot = 0;
		else
			remove(&connections, slot);
	}
	*slot = *tuple;
	connection->slot = index + 1;
}

/* Adds or replaces a connection. @returns it, or 0 if the table is full. */
INLINE struct connection *begin(const struct tuple *tuple, struct connection *first)
{
	first->began = first->seen = roughly_now();
	/* First, because this makes room. */
	take_slot(tuple, first);
	return update(&connections, tuple, first, BPF_ANY) ? 0 : lookup(&connections, tuple);
}

/* Records a packet. One that follows a reset takes it back, because the reset was forged or has been ignored. */
INLINE void follow(const struct tuple *tuple, struct connection *connection, const struct parsed *it, enum side sender)
{
	if (it->quoted)
		return;
	u8 flags = it->tcp.flags, progress = (connection->progress[sender] & ~HAS_RESET) | HAS_SENT;
	if (flags & RST)
		progress |= HAS_RESET;
	if (flags & FIN)
		progress |= HAS_FINISHED;
	if ((flags & (SYN | ACK)) == ACK && connection->progress[!sender])
		progress |= HAS_ACKNOWLEDGED;
	connection->progress[sender] = progress;
	connection->seen = roughly_now();
	if (!connection->slot && !is_open(connection))
		take_slot(tuple, connection);
}

/* If the packet is a first fragment, this lets the later ones go the same way. Senders and the host keep them in order. */
INLINE void expect_fragments(const struct tuple *tuple, const struct connection *connection, const struct parsed *it)
{
	if (it->quoted || (it->ip.fragment & htons(FRAGMENT)) != htons(FRAGMENT & ~FRAGMENT_OFFSET))
		return;
	struct tuple later = *tuple;
	struct connection same = *connection;
	later.protocol = LATER_FRAGMENT;
	later.ports[CLIENT] = later.ports[SERVER] = it->ip.identification;
	same.progress[CLIENT] = same.progress[SERVER] = 0;
	begin(&later, &same);
}
