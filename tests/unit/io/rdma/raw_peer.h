/* SPDX-License-Identifier: MIT */
/* An initiator on plain verbs: it uses keys like the kernel client, and can break any rule. Its
 * functions run the world's reactor while they wait. */
#ifndef ASHLAR_TESTS_UNIT_IO_RDMA_RAW_PEER_H
#define ASHLAR_TESTS_UNIT_IO_RDMA_RAW_PEER_H

#include "tests/unit/io/rdma/rdma_world.h"

#define RAW_CREDITS 8u
#define RAW_KEYS 2u

struct raw_peer {
	struct world *w;
	struct end *server;
	struct rdma_event_channel *channel;
	struct rdma_cm_id *id;
	struct ibv_mr *mr; /* covers this struct */
	struct ash_rdma_flow flow;
	int rejected; /* 0, or the reason as -errno */

	struct ash_wire_rdma_envelope envelope; /* the next SEND: send_bytes from here */
	uint8_t body[2 * FRAGMENT_BYTES];
	uint32_t send_bytes;
	uint8_t receive[RAW_CREDITS + ASH_RDMA_UPDATE_BUFFERS][ASH_RDMA_FRAGMENT_MIN_BYTES];
	uint8_t data[ASH_CHUNK_BYTES];
};

/* @damage: NULL, or changes the private data. */
struct raw_peer *raw_connect(struct world *w, void (*damage)(struct ash_wire_rdma_offer *offer));
void raw_free(struct raw_peer *peer);
/* Prepares a valid request whose keyed buffer, unless it is PLAIN, is peer->data. */
void raw_prepare(struct raw_peer *peer, enum ash_rdma_kind kind, const struct ash_hdr *h);
void raw_send(struct raw_peer *peer);
/* Waits for the next reply, which must fit one fragment, and checks its tag and contents. */
void raw_expect_reply(struct raw_peer *peer, uint64_t tag);

#endif
