/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * RDMA transport of the kernel client: transport.h on top of proto/wire/rdma.h.
 *
 * Large requests expose their pages through a fast-registered key. Small ones are copied into
 * SENDs, several per SEND, which costs less than mapping, registering and invalidating. Requests
 * that cannot be registered are copied too, so no adapter limit shows in the block queue.
 *
 * A link's queues, buffers and keys belong to its work item until the connection is established,
 * then to the engine's worker until close(), then to the work item again. Only connecting
 * allocates memory.
 */
#ifndef ASHLAR_SDC_KMOD_RDMA_RDMA_INT_H
#define ASHLAR_SDC_KMOD_RDMA_RDMA_INT_H

#define pr_fmt(fmt) "ashlar_rdma: " fmt

#include <linux/percpu.h>
#include <linux/scatterlist.h>
#include <linux/sizes.h>
#include <linux/workqueue.h>
#include <rdma/ib_verbs.h>
#include <rdma/rdma_cm.h>

#include "common/shared/rdma_codec.h"
#include "transport.h"

#define ASR_BUFFER_BYTES SZ_16K
#define ASR_KEY_PAGE_BYTES SZ_4K
#define ASR_KEY_PAGES_MAX (ASH_CHUNK_BYTES / ASR_KEY_PAGE_BYTES + 1)
#define ASR_POLL_BATCH 16

/* Module parameters. Each link takes a copy and lowers it to the limits of its adapter. */
struct asr_config {
	u32 buffers, keys, adapter_keys, key_pages, read_depth, copy_bytes;
	u32 tos, ack_timeout, remote_invalidate;
};

extern struct asr_config asr_config;

enum asr_counter {
	ASR_REGISTERED,
	ASR_COPIED_SMALL,
	ASR_COPIED_LARGE,
	ASR_LOCAL_INVALIDATIONS,
	ASR_PROBE_CONNECTIONS,
	ASR_KEYS_HELD,
	ASR_COUNTERS,
};

DECLARE_PER_CPU(unsigned long[ASR_COUNTERS], asr_counters);

static inline void asr_count(enum asr_counter counter)
{
	this_cpu_inc(asr_counters[counter]);
}

/* A work request's ID holds its kind, and a buffer index, key index or send sequence number. */
enum asr_work { ASR_RECEIVE, ASR_SEND, ASR_REGISTER, ASR_INVALIDATE, ASR_PROBE };

static inline u64 asr_work_id(enum asr_work kind, u32 number)
{
	return (u64)kind << 32 | number;
}

/* Holds one fragment; DMA-mapped for the life of the link. */
struct asr_buffer {
	u8 *data;
	struct ib_sge sge;
	union {
		struct ib_send_wr send;
		struct ib_recv_wr receive;
	};
};

struct asr_message {
	struct ask_reply reply;
	ash_le32 body[ASH_PIECES_MAX];
};

/* A fast-registration memory region, and the transfer that it exposes. */
struct asr_key {
	struct list_head node; /* in free_keys or answered_keys */
	struct ib_mr *mr;
	struct sg_table table;
	struct scatterlist *last;
	u32 segments; /* DMA-mapped entries of @table; 0: not mapped */
	enum dma_data_direction direction;
	struct ib_reg_wr registration;
	struct ib_send_wr invalidation;
	u32 sequence; /* of the request's SEND */
	bool valid;   /* the peer can access the pages */
	bool answered, revoked;
	struct asr_message answer; /* kept until the pages can be released */
};

/* The part of a transfer's data that is still to be copied. */
struct asr_stream {
	struct ask_xfer *xfer;
	struct ask_cursor cursor;
	u32 left;
};

struct asr_sender {
	struct asr_buffer *ring;
	u32 size;		       /* of @ring, a power of two */
	u32 sealed, posted, completed; /* SENDs so far; they wrap */
	struct ash_rdma_envelope open; /* the fragment being filled, if its length is not 0 */
	struct asr_stream stream;
	struct ib_send_wr *first, *last; /* not yet posted */
	struct ib_send_wr *last_keyed;
	bool probing;
	unsigned long waiting_since; /* jiffies of the probe, or of a later completion */
};

struct asr_receiver {
	struct asr_buffer *buffers;
	u32 size;
	struct ib_recv_wr *consumed; /* to be posted again */
	struct asr_message message;
	u32 body_at, body_left;
	struct asr_stream stream;
	bool invalidated; /* this fragment invalidated @rkey, and no reply has claimed that yet */
	u32 rkey;
};

enum asr_flag {
	ASR_ROUTED,
	ASR_ESTABLISHED,
	ASR_CQ_EVENT, /* the completion queue needs polling and arming */
	ASR_CLOSING,
	ASR_DRAINED,
};

struct asr_link {
	struct ask_link base;
	struct ask_link_params params;
	struct asr_config config;
	unsigned long flags; /* bits of enum asr_flag */
	struct work_struct state_work, free_work;

	spinlock_t lock; /* protects the next three fields */
	int failure;
	const char *failure_text;
	bool destroyed;

	struct rdma_cm_id *cm;
	struct ib_device *device;
	struct ib_pd *pd; /* per link, so that no other SDS can use its keys */
	struct ib_cq *cq;
	struct ib_qp *qp;
	struct ash_rdma_offer offer;
	struct ash_rdma_flow flow;
	struct asr_sender tx;
	struct asr_receiver rx;
	struct asr_budget *budget;
	u32 budget_keys;
	struct asr_key *keys;
	struct list_head free_keys, answered_keys;
	struct ib_wc completions[ASR_POLL_BATCH];
};

static inline struct asr_link *asr_link_of(struct ask_link *base)
{
	return container_of(base, struct asr_link, base);
}

/* In the worker: names the cause of a link failure. Return: @err. */
static inline int asr_error(struct asr_link *link, int err, const char *text)
{
	link->base.error = text;
	return err;
}

static inline void asr_stream_start(struct asr_stream *stream, struct ask_xfer *xfer, u32 bytes)
{
	stream->xfer = xfer;
	stream->left = bytes;
	if (bytes && xfer && !xfer->bounce)
		ask_cursor_init(&stream->cursor, xfer->rq);
}

/* Copies the next @bytes in the transfer's direction; without a transfer, skips them. */
static inline void asr_stream_copy(struct asr_stream *stream, void *fragment, u32 bytes)
{
	struct ask_xfer *xfer = stream->xfer;

	if (xfer && bytes) {
		bool out = xfer->direction == ASK_DATA_OUT;
		u32 done = xfer->bytes - stream->left;

		if (!xfer->bounce)
			ask_cursor_copy(&stream->cursor, fragment, bytes, out);
		else if (out)
			memcpy(fragment, xfer->bounce + done, bytes);
		else
			memcpy(xfer->bounce + done, fragment, bytes);
	}
	stream->left -= bytes;
}

/* connect.c */
int asr_workqueues_create(void);
void asr_workqueues_destroy(void);
int asr_connect(const struct ask_link_params *params, struct ask_link **ret_link);
void asr_close(struct ask_link *base);
bool asr_drained(struct ask_link *base);
void asr_destroy(struct ask_link *base);
/* Reports a link failure from any context. The first one counts. */
void asr_fail(struct asr_link *link, int err, const char *text);
/* In the worker. Return: 0 established; -EINPROGRESS; the link failure. */
int asr_state(struct asr_link *link);

/* queue.c. asr_queue_destroy() also cleans up after a failed asr_queue_create(). */
int asr_queue_create(struct asr_link *link);
void asr_queue_destroy(struct asr_link *link);
int asr_poll(struct ask_link *base);

/* budget.c */
/* Lowers config.keys to the link's share of the adapter. Return: 0 or -ENOMEM. */
int asr_budget_take(struct asr_link *link);
void asr_budget_return(struct asr_link *link);

/* keys.c */
int asr_keys_create(struct asr_link *link);
/* Only after the queue pair has been destroyed. */
void asr_keys_destroy(struct asr_link *link);
/* Maps the pages and prepares the registration. Return: NULL if the data has to be copied. */
struct asr_key *asr_key_register(struct asr_link *link, struct ask_xfer *xfer);
/* Keeps @message for asr_keys_deliver(), and invalidates the key unless the peer has. */
void asr_key_answered(struct asr_link *link, struct asr_key *key, const struct asr_message *message,
		      bool invalidated);
/* Delivers the replies whose pages are out of the peer's reach. */
int asr_keys_deliver(struct asr_link *link);

/* send.c */
/* Adds @wr to what the next asr_commit() posts. */
void asr_send_queue(struct asr_link *link, struct ib_send_wr *wr);
int asr_submit(struct ask_link *base, struct ask_xfer *xfer, const void *head, u32 head_bytes);
int asr_commit(struct ask_link *base);
int asr_revoke(struct ask_link *base, struct ask_xfer *xfer);
bool asr_silent(struct ask_link *base, unsigned int ms);

/* receive.c */
int asr_receive(struct asr_link *link, struct asr_buffer *buffer, const struct ib_wc *wc);
/* Adds @buffer to what the next asr_receive_post() posts. */
void asr_receive_queue(struct asr_link *link, struct asr_buffer *buffer);
int asr_receive_post(struct asr_link *link);

#endif
