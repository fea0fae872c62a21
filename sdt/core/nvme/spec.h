/* SPDX-License-Identifier: MIT */
/* Layouts and codes of the NVMe base, NVM command set and transport specifications. */
#ifndef ASHLAR_SDT_CORE_NVME_SPEC_H
#define ASHLAR_SDT_CORE_NVME_SPEC_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Little-endian fields at any alignment. */
#define NVME_ACCESSORS(bits)                                                                       \
	static inline uint##bits##_t nvme_get##bits(const uint8_t *at)                             \
	{                                                                                          \
		uint##bits##_t value;                                                              \
                                                                                                   \
		memcpy(&value, at, sizeof(value));                                                 \
		return le##bits##toh(value);                                                       \
	}                                                                                          \
	static inline void nvme_put##bits(uint8_t *at, uint##bits##_t value)                       \
	{                                                                                          \
		value = htole##bits(value);                                                        \
		memcpy(at, &value, sizeof(value));                                                 \
	}
NVME_ACCESSORS(16)
NVME_ACCESSORS(32)
NVME_ACCESSORS(64)

/* For structures. Fields that this target leaves zero are not named. */
#define NVME_UNUSED(first, last) uint8_t unused##first[(last) - (first) + 1]
#define NVME_AT(type, field, offset)                                                               \
	_Static_assert(offsetof(struct type, field) == (offset), #type "." #field)

#define NVME_UUID_BYTES 16u
#define NVME_VERSION 0x10400u
#define NVME_DISCOVERY_NQN "nqn.2014-08.org.nvmexpress.discovery"
#define NVME_NSID_ALL 0xffffffffu

/* ---------------------------------------------------------------- TCP transport */

enum nvme_pdu_type {
	NVME_PDU_IC_REQUEST = 0,
	NVME_PDU_IC_RESPONSE = 1,
	NVME_PDU_H2C_TERMINATE = 2,
	NVME_PDU_C2H_TERMINATE = 3,
	NVME_PDU_COMMAND = 4,
	NVME_PDU_RESPONSE = 5,
	NVME_PDU_H2C_DATA = 6,
	NVME_PDU_C2H_DATA = 7,
	NVME_PDU_R2T = 9,
};

/* Byte offsets: the common header, then the rest of a data or R2T header. */
enum {
	NVME_PDU_TYPE = 0,
	NVME_PDU_FLAGS = 1,
	NVME_PDU_HLEN = 2,
	NVME_PDU_PDO = 3,
	NVME_PDU_PLEN = 4,
	NVME_PDU_CID = 8,
	NVME_PDU_TTAG = 10,
	NVME_PDU_OFFSET = 12,
	NVME_PDU_LENGTH = 16,
};

enum { NVME_F_HDGST = 1, NVME_F_DDGST = 2, NVME_F_LAST = 4, NVME_F_SUCCESS = 8 };

#define NVME_COMMON_HEADER_BYTES 8u
#define NVME_SHORT_HEADER_BYTES 24u /* of every PDU except commands and initialisation */
#define NVME_SQE_BYTES 64u
#define NVME_CQE_BYTES 16u
#define NVME_COMMAND_HEADER_BYTES (NVME_COMMON_HEADER_BYTES + NVME_SQE_BYTES)
#define NVME_IC_BYTES 128u
#define NVME_DIGEST_BYTES 4u
#define NVME_MAX_ALIGNMENT 128u

enum nvme_fatal_error {
	NVME_FES_INVALID_FIELD = 1,
	NVME_FES_SEQUENCE = 2,
	NVME_FES_HEADER_DIGEST = 3,
	NVME_FES_OUT_OF_RANGE = 4,
	NVME_FES_LIMIT_EXCEEDED = 5,
	NVME_FES_UNSUPPORTED = 6,
};

/* ---------------------------------------------------------------- RDMA transport */

enum nvme_rdma_rejection {
	NVME_RDMA_ACCEPTED = 0,
	NVME_RDMA_INVALID_LENGTH = 1,
	NVME_RDMA_INVALID_FORMAT = 2,
	NVME_RDMA_INVALID_QUEUE = 3,
	NVME_RDMA_INVALID_SEND_SIZE = 4,
	NVME_RDMA_INVALID_RECEIVE_SIZE = 5,
	NVME_RDMA_NO_RESOURCES = 6,
	NVME_RDMA_INVALID_READ_DEPTH = 7,
};

/* ---------------------------------------------------------------- commands */

/* Byte offsets in a submission queue entry. */
enum {
	NVME_SQE_OPCODE = 0,
	NVME_SQE_FLAGS = 1,
	NVME_SQE_CID = 2,
	NVME_SQE_NSID = 4,
	NVME_SQE_FCTYPE = 4,
	NVME_SQE_SGL_ADDRESS = 24,
	NVME_SQE_SGL_LENGTH = 32,
	NVME_SQE_SGL_KEY = 35, /* of a keyed descriptor, whose length has three bytes */
	NVME_SQE_SGL_TYPE = 39,
	NVME_SQE_SLBA = 40,
};

enum {
	NVME_SGL_IN_CAPSULE = 0x01,
	NVME_SGL_KEYED = 0x40,
	NVME_SGL_KEYED_INVALIDATE = 0x4f,
	NVME_SGL_TRANSPORT = 0x5a,
};
enum { NVME_FUSE_FIRST = 1, NVME_FUSE_SECOND = 2, NVME_FUSE_MASK = 3 };
/* The two low bits of an opcode or a Fabrics command type. */
enum { NVME_TO_CONTROLLER = 1, NVME_TO_HOST = 2, NVME_DIRECTION_MASK = 3 };

enum nvme_admin_opcode {
	NVME_GET_LOG_PAGE = 0x02,
	NVME_IDENTIFY = 0x06,
	NVME_ABORT = 0x08,
	NVME_SET_FEATURES = 0x09,
	NVME_GET_FEATURES = 0x0a,
	NVME_ASYNC_EVENT = 0x0c,
	NVME_KEEP_ALIVE = 0x18,
	NVME_FABRICS = 0x7f,
};

enum nvme_fabrics_type {
	NVME_PROPERTY_SET = 0,
	NVME_CONNECT = 1,
	NVME_PROPERTY_GET = 4,
	NVME_AUTH_SEND = 5,
	NVME_AUTH_RECEIVE = 6,
};

enum nvme_io_opcode {
	NVME_FLUSH = 0x00,
	NVME_WRITE = 0x01,
	NVME_READ = 0x02,
	NVME_COMPARE = 0x05,
	NVME_WRITE_ZEROES = 0x08,
	NVME_DATASET_MANAGEMENT = 0x09,
	NVME_VERIFY = 0x0c,
	NVME_RESERVATION_REGISTER = 0x0d,
	NVME_RESERVATION_REPORT = 0x0e,
	NVME_RESERVATION_ACQUIRE = 0x11,
	NVME_RESERVATION_RELEASE = 0x15,
	NVME_COPY = 0x19,
};

enum nvme_log_page {
	NVME_LOG_ERRORS = 0x01,
	NVME_LOG_HEALTH = 0x02,
	NVME_LOG_FIRMWARE = 0x03,
	NVME_LOG_CHANGED_NAMESPACES = 0x04,
	NVME_LOG_EFFECTS = 0x05,
	NVME_LOG_ANA = 0x0c,
	NVME_LOG_DISCOVERY = 0x70,
	NVME_LOG_RESERVATIONS = 0x80,
};

/* Bits of OAES and of the Asynchronous Event Configuration feature. */
#define NVME_NOTICE_NAMESPACE (1u << 8)
#define NVME_NOTICE_ANA (1u << 11)
#define NVME_NOTICE_DISCOVERY (1u << 31)

#define NVME_CC_ENABLE 1u
#define NVME_CC_SHUTDOWN (3u << 14)

/* Status code type and status code. Those that a retry cannot cure include Do Not Retry. */
enum nvme_status {
	NVME_DNR = 0x4000,
	NVME_OK = 0,
	NVME_INVALID_OPCODE = 0x001 | NVME_DNR,
	NVME_INVALID_FIELD = 0x002 | NVME_DNR,
	NVME_INTERNAL_ERROR = 0x006,
	NVME_FUSED_FAILED = 0x009 | NVME_DNR,
	NVME_FUSED_MISSING = 0x00a | NVME_DNR,
	NVME_INVALID_NAMESPACE = 0x00b | NVME_DNR,
	NVME_SEQUENCE_ERROR = 0x00c | NVME_DNR,
	NVME_SGL_LENGTH_INVALID = 0x00f | NVME_DNR,
	NVME_SGL_TYPE_INVALID = 0x011 | NVME_DNR,
	NVME_ATOMIC_UNIT_EXCEEDED = 0x014 | NVME_DNR,
	NVME_SGL_OFFSET_INVALID = 0x016 | NVME_DNR,
	NVME_HOST_ID_INCONSISTENT = 0x018 | NVME_DNR,
	NVME_PREEMPTED = 0x01b,
	NVME_WRITE_PROTECTED = 0x020 | NVME_DNR,
	NVME_TRANSIENT_TRANSPORT_ERROR = 0x022,
	NVME_LBA_OUT_OF_RANGE = 0x080 | NVME_DNR,
	NVME_CAPACITY_EXCEEDED = 0x081 | NVME_DNR,
	NVME_NAMESPACE_NOT_READY = 0x082 | NVME_DNR,
	NVME_RESERVATION_CONFLICT = 0x083 | NVME_DNR,
	NVME_EVENT_LIMIT_EXCEEDED = 0x105 | NVME_DNR,
	NVME_INVALID_LOG_PAGE = 0x109 | NVME_DNR,
	NVME_FEATURE_NOT_SAVEABLE = 0x10d | NVME_DNR,
	NVME_FEATURE_NOT_CHANGEABLE = 0x10e | NVME_DNR,
	NVME_CONNECT_FORMAT = 0x180 | NVME_DNR,
	NVME_CONNECT_BUSY = 0x181,
	NVME_CONNECT_INVALID_PARAMETER = 0x182 | NVME_DNR,
	NVME_SIZE_LIMIT_EXCEEDED = 0x183 | NVME_DNR,
	NVME_OVERLAPPING_RANGE = 0x187 | NVME_DNR,
	NVME_CONNECT_INVALID_HOST = 0x184 | NVME_DNR,
	NVME_AUTHENTICATION_REQUIRED = 0x191 | NVME_DNR,
	NVME_WRITE_FAULT = 0x280 | NVME_DNR,
	NVME_READ_ERROR = 0x281 | NVME_DNR,
	NVME_COMPARE_FAILURE = 0x285 | NVME_DNR,
	NVME_ANA_INACCESSIBLE = 0x302,
};

#endif
