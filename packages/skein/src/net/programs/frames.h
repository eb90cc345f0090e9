/* Headers and helpers for the BPF programs that forward frames. */
#include "../../base/bpf.h"

/* linux/socket.h */
#define AF_INET 2
/* linux/if_packet.h */
#define PACKET_HOST 0
/* RFC 791: the flag MF and the fragment offset. */
#define FRAGMENT 0x3fff

struct ethernet {
	u8 destination[6];
	u8 source[6];
	u16 type;
} __attribute__((packed));

struct ipv4 {
	u8 version_and_length;
	u8 service;
	u16 length;
	u16 identification;
	u16 fragment;
	u8 ttl;
	u8 protocol;
	u16 checksum;
	u32 source;
	u32 destination;
} __attribute__((packed));

HELPER u64 (*nanoseconds)(void) = (void *)BPF_FUNC_ktime_get_ns;
/* A tenth of the cost of `nanoseconds`, and up to 10 ms behind. */
HELPER u64 (*roughly_now)(void) = (void *)BPF_FUNC_ktime_get_coarse_ns;
HELPER long (*store_bytes)(struct __sk_buff *packet, u32 offset, const void *from, u32 length, u64 flags) =
	(void *)BPF_FUNC_skb_store_bytes;
HELPER long (*change_type)(struct __sk_buff *packet, u32 type) = (void *)BPF_FUNC_skb_change_type;
HELPER long (*redirect_peer)(u32 index, u64 flags) = (void *)BPF_FUNC_redirect_peer;
