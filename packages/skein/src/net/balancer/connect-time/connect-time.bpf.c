/*
 * Load-balances virtual IPs at the socket. When a process of the cgroup connects or sends a datagram to a virtual IP, the
 * kernel uses the address of a task instead, so that packets need no translation. Other addresses do not change. Programs
 * see the virtual IP as the address of their peer, and as the sender of datagrams. A server also sees it as the address
 * of a client that is in `callers`.
 *
 * Addresses are IPv6 or IPv4-mapped (RFC 4291 section 2.5.5.2), in network byte order.
 */
#include "../../../base/bpf.h"

/* Verdict of programs on cgroups. */
#define ALLOW 1
#define IPV4_MAPPED htonl(0xffff)

struct address {
	u32 words[4];
};

/* Types of map entries. records.ts has the same. A change, also of a field's meaning, needs a new version: layout.ts. */

struct service_key {
	/* Cookie of the network namespace. */
	u64 namespace;
	struct address virtual_ip;
};

struct service {
	/* Number of tasks. */
	u32 tasks;
	/*
	 * Counters of the round robin. C libraries connect datagram sockets to all addresses of a name to sort them
	 * (RFC 6724). With a common counter, half of the tasks would get no connections.
	 */
	u32 connection_turn, datagram_turn;
};

struct task_key {
	struct service_key service;
	u64 index;
};

/* A balanced connection. Its key is the cookie of the socket. */
struct connection {
	struct service_key to;
	struct address task;
};

/* The other end of datagrams. */
struct peer {
	/* Cookie of the socket. */
	u64 socket;
	struct address address;
	/* In network byte order. */
	u64 port;
};

struct map services HASH(struct service_key, struct service, 1 << 17);
struct map tasks HASH(struct task_key, struct address, 1 << 18);
struct map connections HASH(u64, struct connection, 1 << 17);
/* Virtual IP → the task that gets the socket's datagrams. */
struct map flows RECENT(struct peer, struct connection, 1 << 14);
/* Task → the virtual IP to which the socket has sent. */
struct map senders RECENT(struct peer, struct address, 1 << 14);
/* Namespace and address of a task → the virtual IP that servers see in its place. */
struct map callers HASH(struct service_key, struct address, 1 << 17);

static long (*map_delete)(void *map, const void *key) = (void *)BPF_FUNC_map_delete_elem;
static u64 (*socket_cookie)(void *context) = (void *)BPF_FUNC_get_socket_cookie;
static u64 (*namespace_cookie)(void *context) = (void *)BPF_FUNC_get_netns_cookie;

INLINE int is_same(const struct address *left, const struct address *right)
{
	return left->words[3] == right->words[3] && left->words[2] == right->words[2] &&
	       left->words[1] == right->words[1] && left->words[0] == right->words[0];
}

INLINE struct address ipv4_of(struct bpf_sock_addr *context)
{
	return (struct address){{0, 0, IPV4_MAPPED, context->user_ip4}};
}

INLINE struct address ipv6_of(struct bpf_sock_addr *context)
{
	return (struct address){
		{context->user_ip6[0], context->user_ip6[1], context->user_ip6[2], context->user_ip6[3]}};
}

INLINE void set_ipv6(struct bpf_sock_addr *context, const struct address *address)
{
	context->user_ip6[0] = address->words[0];
	context->user_ip6[1] = address->words[1];
	context->user_ip6[2] = address->words[2];
	context->user_ip6[3] = address->words[3];
}

/* Chooses the next task. Returns NULL if the address is not a virtual IP, or has no tasks. */
INLINE struct address *next_task(struct service *service, const struct service_key *to, int is_datagram)
{
	struct task_key key = {.service = *to};
	u32 *turn;

	if (!service || service->tasks == 0)
		return 0;
	turn = is_datagram ? &service->datagram_turn : &service->connection_turn;
	key.index = __sync_fetch_and_add(turn, 1) % service->tasks;
	return lookup(&tasks, &key);
}

/* Replies from the task shall have the virtual IP as their source. */
INLINE void remember_sender(u64 socket, u64 port, const struct address *task, const struct address *virtual_ip)
{
	struct peer from = {.socket = socket, .address = *task, .port = port};
	struct address *known = lookup(&senders, &from);

	if (!known || !is_same(known, virtual_ip))
		update(&senders, &from, virtual_ip, BPF_ANY);
}

/* A socket that connects to a virtual IP. Returns NULL if the address must not change. */
INLINE struct address *connect_to(struct bpf_sock_addr *context, const struct address *address)
{
	int is_datagram = context->protocol == PROTOCOL_UDP;
	struct connection connection = {.to.virtual_ip = *address};
	struct address *task;
	u64 cookie;

	if (!is_datagram && context->protocol != PROTOCOL_TCP)
		return 0;
	connection.to.namespace = namespace_cookie(context);
	task = next_task(lookup(&services, &connection.to), &connection.to, is_datagram);
	cookie = socket_cookie(context);
	if (!task) {
		/* Unlike a connection, a datagram socket can get another peer. */
		if (is_datagram && lookup(&connections, &cookie))
			map_delete(&connections, &cookie);
		/* A client that names a task by its own address keeps seeing that address. */
		if (!is_datagram && lookup(&callers, &connection.to)) {
			connection.task = *address;
			update(&connections, &cookie, &connection, BPF_ANY);
		}
		return 0;
	}
	connection.task = *task;
	/* If the map is full, getpeername() shows the task, and the connection does not end with its record. */
	update(&connections, &cookie, &connection, BPF_ANY);
	if (is_datagram)
		remember_sender(cookie, context->user_port, task, address);
	return task;
}

SECTION("connect4") int skein_connect4(struct bpf_sock_addr *context)
{
	struct address address = ipv4_of(context);
	struct address *task = connect_to(context, &address);

	if (task)
		context->user_ip4 = task->words[3];
	return ALLOW;
}

SECTION("connect6") int skein_connect6(struct bpf_sock_addr *context)
{
	struct address address = ipv6_of(context);
	struct address *task = connect_to(context, &address);

	if (task)
		set_ipv6(context, task);
	return ALLOW;
}

/*
 * A datagram to an address that the caller names. All datagrams from one socket to a virtual IP and port reach the same
 * task until the daemon deletes the flow. Returns whether `task` was set.
 */
INLINE int send_to(struct bpf_sock_addr *context, const struct address *address, struct address *task)
{
	struct connection flow = {.to.virtual_ip = *address};
	struct peer peer = {.address = *address, .port = context->user_port};
	struct connection *known, *own;
	struct service *service;
	struct address *next;

	flow.to.namespace = namespace_cookie(context);
	service = lookup(&services, &flow.to);
	peer.socket = socket_cookie(context);
	if (!service) {
		if (!lookup(&senders, &peer))
			return 0;
		/*
		 * The caller knows the task by its own address, too, and used that last. Or this is an IPv6 socket that is connected
		 * over IPv4: the kernel then names its peer as if the caller had (udpv6_sendmsg).
		 */
		own = lookup(&connections, &peer.socket);
		if (!own || !is_same(&own->task, address))
			map_delete(&senders, &peer);
		return 0;
	}
	known = lookup(&flows, &peer);
	if (known) {
		*task = known->task;
	} else {
		next = next_task(service, &flow.to, 1);
		if (!next)
			return 0;
		*task = flow.task = *next;
		update(&flows, &peer, &flow, BPF_ANY);
	}
	remember_sender(peer.socket, peer.port, task, address);
	return 1;
}

SECTION("sendmsg4") int skein_send4(struct bpf_sock_addr *context)
{
	struct address address = ipv4_of(context), task;

	if (send_to(context, &address, &task))
		context->user_ip4 = task.words[3];
	return ALLOW;
}

SECTION("sendmsg6") int skein_send6(struct bpf_sock_addr *context)
{
	struct address address = ipv6_of(context), task;

	if (send_to(context, &address, &task))
		set_ipv6(context, &task);
	return ALLOW;
}

/* The virtual IP to which the socket has sent, or NULL if the sender's address must not change. */
INLINE struct address *received_from(struct bpf_sock_addr *context, const struct address *address)
{
	struct peer peer = {.socket = socket_cookie(context), .address = *address, .port = context->user_port};

	return lookup(&senders, &peer);
}

SECTION("recvmsg4") int skein_receive4(struct bpf_sock_addr *context)
{
	struct address address = ipv4_of(context);
	struct address *virtual_ip = received_from(context, &address);

	if (virtual_ip)
		context->user_ip4 = virtual_ip->words[3];
	return ALLOW;
}

SECTION("recvmsg6") int skein_receive6(struct bpf_sock_addr *context)
{
	struct address address = ipv6_of(context);
	struct address *virtual_ip = received_from(context, &address);

	if (virtual_ip)
		set_ipv6(context, virtual_ip);
	return ALLOW;
}

/* The virtual IP to which the socket is connected, or NULL. accept() also reports the peer through these programs. */
INLINE struct address *connected_to(struct bpf_sock_addr *context, const struct address *address)
{
	u64 cookie = socket_cookie(context);
	struct connection *connection = lookup(&connections, &cookie);
	struct service_key caller = {.virtual_ip = *address};

	if (connection && is_same(&connection->task, address))
		return &connection->to.virtual_ip;
	if (context->protocol != PROTOCOL_TCP)
		return 0;
	caller.namespace = namespace_cookie(context);
	return lookup(&callers, &caller);
}

SECTION("peername4") int skein_peer4(struct bpf_sock_addr *context)
{
	struct address address = ipv4_of(context);
	struct address *virtual_ip = connected_to(context, &address);

	if (virtual_ip)
		context->user_ip4 = virtual_ip->words[3];
	return ALLOW;
}

SECTION("peername6") int skein_peer6(struct bpf_sock_addr *context)
{
	struct address address = ipv6_of(context);
	struct address *virtual_ip = connected_to(context, &address);

	if (virtual_ip)
		set_ipv6(context, virtual_ip);
	return ALLOW;
}

SECTION("release") int skein_release(struct bpf_sock *context)
{
	u64 cookie = socket_cookie(context);

	map_delete(&connections, &cookie);
	return ALLOW;
}

char terms[] SECTION("license") = "GPL";
