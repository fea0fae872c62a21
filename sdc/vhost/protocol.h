/* SPDX-License-Identifier: MIT */
/* The vhost-user messages that a block device needs. Fields are in host byte order. */
#ifndef ASHLAR_SDC_VHOST_PROTOCOL_H
#define ASHLAR_SDC_VHOST_PROTOCOL_H

#include <stdint.h>

enum vhost_request {
	VHOST_GET_FEATURES = 1,
	VHOST_SET_FEATURES = 2,
	VHOST_SET_OWNER = 3,
	VHOST_RESET_OWNER = 4,
	VHOST_SET_MEM_TABLE = 5,
	VHOST_SET_LOG_BASE = 6,
	VHOST_SET_LOG_FD = 7,
	VHOST_SET_VRING_NUM = 8,
	VHOST_SET_VRING_ADDR = 9,
	VHOST_SET_VRING_BASE = 10,
	VHOST_GET_VRING_BASE = 11,
	VHOST_SET_VRING_KICK = 12,
	VHOST_SET_VRING_CALL = 13,
	VHOST_SET_VRING_ERR = 14,
	VHOST_GET_PROTOCOL_FEATURES = 15,
	VHOST_SET_PROTOCOL_FEATURES = 16,
	VHOST_GET_QUEUE_NUM = 17,
	VHOST_SET_VRING_ENABLE = 18,
	VHOST_SET_BACKEND_REQ_FD = 21,
	VHOST_GET_CONFIG = 24,
	VHOST_SET_CONFIG = 25,
	VHOST_GET_INFLIGHT_FD = 31,
	VHOST_SET_INFLIGHT_FD = 32,
	VHOST_GET_MAX_MEM_SLOTS = 36,
	VHOST_ADD_MEM_REG = 37,
	VHOST_REM_MEM_REG = 38,
	VHOST_REQUESTS,
};

#define VHOST_BACKEND_CONFIG_CHANGE 2

#define VHOST_VERSION 1u
#define VHOST_VERSION_MASK 3u
#define VHOST_FLAG_REPLY 4u
#define VHOST_FLAG_NEED_REPLY 8u

#define VHOST_BIT(n) (1ull << (n))
#define VHOST_F_LOG_ALL 26
#define VHOST_F_PROTOCOL_FEATURES 30

enum vhost_protocol_feature {
	VHOST_PF_MQ = 0,
	VHOST_PF_LOG_SHMFD = 1,
	VHOST_PF_REPLY_ACK = 3,
	VHOST_PF_BACKEND_REQ = 5,
	VHOST_PF_CONFIG = 9,
	VHOST_PF_INFLIGHT_SHMFD = 12,
	VHOST_PF_CONFIGURE_MEM_SLOTS = 15,
};

#define VHOST_VRING_INDEX_MASK 0xffu /* of the payload of a message that passes an eventfd */
#define VHOST_VRING_NO_FD 0x100u
#define VHOST_LOG_PAGE_BYTES 4096u
#define VHOST_MESSAGE_FDS 8
#define VHOST_CONFIG_BYTES 256u

struct vhost_header {
	uint32_t request, flags, size;
};

struct vhost_region_desc {
	uint64_t guest_address, size, user_address, file_offset;
};

union vhost_payload {
	uint64_t u64;
	struct {
		uint32_t index, value;
	} state;
	struct {
		uint32_t index, flags;
		uint64_t desc, used, avail, log;
	} address;
	struct {
		uint32_t count, padding;
		struct vhost_region_desc region[VHOST_MESSAGE_FDS];
	} table;
	struct {
		uint64_t padding;
		struct vhost_region_desc region;
	} slot;
	struct {
		uint64_t size, file_offset;
	} log;
	struct {
		uint64_t size, file_offset;
		uint16_t queues, queue_size;
	} inflight;
	struct {
		uint32_t offset, size, flags;
		uint8_t data[VHOST_CONFIG_BYTES];
	} config;
};

/* On the wire the payload follows the header without padding. */
struct vhost_message {
	struct vhost_header header;
	union vhost_payload payload;
	int fd[VHOST_MESSAGE_FDS]; /* -1 once a handler has taken it */
	unsigned fd_count;
};

#endif
