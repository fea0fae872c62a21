/* SPDX-License-Identifier: MIT */
/*
 * The accepting side of a reliable RDMA connection, for protocols that do their own framing.
 * Context: one reactor. No event is delivered from inside an operation.
 */
#ifndef ASHLAR_COMMON_PORT_VERBS_H
#define ASHLAR_COMMON_PORT_VERBS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ASH_QP_REGIONS 2
#define ASH_QP_BATCH 32 /* work requests per call */

struct ash_qp;

enum ash_verb {
	ASH_VERB_RECEIVE,
	ASH_VERB_SEND,
	ASH_VERB_SEND_INVALIDATE, /* of @key; a plain SEND if the adapter cannot */
	ASH_VERB_READ,
	ASH_VERB_WRITE,
};

/**
 * struct ash_work - a work request.
 * @id: returned in its event.
 * @signaled: it has an event. Receives always have one.
 * @local: @bytes in one region from pin(); unused if @bytes is 0.
 * @remote, @key: the peer's buffer.
 */
struct ash_work {
	enum ash_verb verb;
	uint16_t id;
	bool signaled;
	void *local;
	uint32_t bytes, key;
	uint64_t remote;
};

/**
 * struct ash_qp_request - the peer's connection request; valid during the callback.
 * @reads: how many RDMA READs the peer serves at once.
 */
struct ash_qp_request {
	const uint8_t *data;
	size_t bytes;
	unsigned reads;
};

/**
 * struct ash_qp_ops - those that return an int return 0 or -errno.
 * @open: creates the queues. The owner must not have more work requests outstanding.
 * @pin: registers zeroed memory, to which the peer has no access, until close(). NULL on failure.
 * @accept, @reject: answer the request with private data.
 * @receive, @send: post work requests, which complete in order within each queue.
 * @close: frees @qp and its regions, with no further event. Not from inside an event.
 */
struct ash_qp_ops {
	int (*open)(struct ash_qp *qp, unsigned sends, unsigned receives);
	void *(*pin)(struct ash_qp *qp, size_t bytes);
	int (*accept)(struct ash_qp *qp, const void *data, uint8_t bytes);
	void (*reject)(struct ash_qp *qp, const void *data, uint8_t bytes);
	int (*receive)(struct ash_qp *qp, const struct ash_work *work, unsigned count);
	int (*send)(struct ash_qp *qp, const struct ash_work *work, unsigned count);
	void (*close)(struct ash_qp *qp);
};

/**
 * struct ash_qp_events
 * @on_completed: that work request of the send queue, and all earlier ones.
 * @on_down: only on_down follows, since the cause may be reported after its effects. @why is NULL
 *	for a disconnection. @error is -EBADMSG or -EACCES if the peer broke the protocol.
 */
struct ash_qp_events {
	void (*on_received)(struct ash_qp *qp, uint16_t id, uint32_t bytes);
	void (*on_completed)(struct ash_qp *qp, uint16_t id);
	void (*on_down)(struct ash_qp *qp, int error, const char *why);
};

/* The owner sets @events and @owner before it accepts. */
struct ash_qp {
	const struct ash_qp_ops *ops;
	const struct ash_qp_events *events;
	void *owner;
};

#endif
