/* SPDX-License-Identifier: MIT */
/*
 * Internals of the RDMA transport; the protocol is in proto/wire/rdma.h.
 *
 *   backend.c  the reactor's hooks and the ash_net operations
 *   cm.c       RDMA CM: connect, listen, accept, device removal
 *   route.c    route resolution, off the reactor
 *   adapter.c  per-device resources: limits, registered slabs, completion queues
 *   events.c   asynchronous events of devices, ports and queues
 *   verbs.c    creating, posting to and destroying queue pairs
 *   service.c  connections of other protocols, which use only the files above
 *   qp.c       per-connection resources and teardown
 *   rx.c, tx.c fragments to messages, and messages to work requests
 */
#ifndef ASHLAR_COMMON_IO_RDMA_RDMA_INT_H
#define ASHLAR_COMMON_IO_RDMA_RDMA_INT_H

#include <errno.h>
#include <sys/param.h>

#include "common/io/host/endpoint.h"
#include "common/io/rdma/backend.h"
#include "common/io/rdma/keys.h"
#include "common/io/rdma/library.h"
#include "common/io/rdma/service.h"
#include "common/io/transport/msg.h"
#include "common/io/transport/tls.h"
#include "common/shared/rdma_codec.h"

#define NS_PER_MS 1000000ull

#define FRAGMENT_BYTES (16384u + 256u) /* a whole 16 KiB write */
#define STAGING_BYTES (256u << 10)
#define SMALL_STAGING_BYTES (64u << 10)
#define SEND_DEPTH 128u
#define SMALL_SEND_DEPTH 16u
#define CONNECT_MS 3000
#define PENDING_MAX 32u
#define CQ_SLOTS 64u
#define CQ_BATCH 32
#define MEMLOCK_HINT "raise the locked memory limit (ulimit -l, LimitMEMLOCK=)"

/**
 * struct ash_rdma - the transport of one reactor.
 * @ready:   connections with fragments to parse or messages to deliver.
 * @starved: connections waiting for a free struct ash_msg.
 * @dirty:   connections with something to post.
 * @accepted_bytes: pinned by the accepted connections.
 */
struct ash_rdma {
	struct transport net;
	struct reactor_poller poller;
	struct ash_reactor *r;
	struct ash_transport_opts opts;
	struct rdma_event_channel *channel;
	ev_io channel_io;
	struct ash_list adapters, cqs, listeners, lookups;
	struct ash_list qps, ready, starved, dirty, ending;
	struct ash_timer sweep;
	struct ash_log_limit class_warnings;
	uint64_t accepted_bytes;
	uint32_t serial;
	uint8_t traffic_class;
	bool adapter_removed;
};

/* The context of every rdma_cm_id. The event is a copy that has already been acknowledged. */
struct cm_handler {
	void (*on_event)(struct cm_handler *handler, const struct rdma_cm_event *event);
};

/* An address to listen on. @id is NULL while no adapter has it, and @error says why. */
struct cm_listener {
	struct ash_list link;
	struct ash_rdma *rdma;
	struct cm_handler handler;
	struct ash_endpoint at;
	struct rdma_cm_id *id;
	struct adapter *adapter;	  /* NULL for a wildcard address */
	struct ash_rdma_service *service; /* NULL: Ashlar's own protocol */
	int error;
};

/**
 * struct adapter - one RDMA device as a reactor uses it.
 * @anchor: keeps librdmacm's device context alive between connections, and reports removal.
 * @slab:   the reactor's buffer slabs; data in one that is not registered (NULL) is copied.
 * @users:  connections and listeners.
 * @vectors: how many of the completion vectors to use.
 * @events: NULL unless the reactor listens.
 */
struct adapter {
	struct ash_list link, process_link;
	struct ash_rdma *rdma;
	struct cm_handler handler;
	struct rdma_cm_id *anchor;
	struct ibv_context *verbs;
	struct ibv_pd *pd;
	struct ibv_comp_channel *channel;
	ev_io channel_io;
	struct adapter_events *events;
	struct ibv_mr *slab[ASH_BUF_SIZES];
	uint32_t max_sge, max_wr, max_cqe, max_reads;
	uint32_t device_max_wr; /* regardless of the setting, which is for the data path */
	unsigned users, vectors;
	bool can_invalidate, removed, slabs_tried;
};

/* A completion queue shared by up to CQ_SLOTS connections, each of which reserves its worst case.
 */
struct shared_cq {
	struct ash_list link;
	struct adapter *adapter;
	struct ibv_cq *cq;
	struct cq_user *slot[CQ_SLOTS];
	uint32_t users, free_entries;
	uint32_t stale_entries; /* of closed connections; free once the queue has been empty */
	bool armed, failed;
	int polled; /* entries of wc[] not yet handled */
	struct ibv_wc wc[CQ_BATCH];
};

/* A wr_id. The serial identifies completions that outlive their connection. */
union work_id {
	uint64_t raw;
	struct {
		uint32_t serial;
		uint16_t index; /* receive buffer, or position in the send queue */
		uint8_t slot;
		uint8_t receive;
	};
};

/**
 * struct cq_user - a connection as its completion queue knows it.
 * @fail: the queue has failed, or with a NULL @why its adapter was removed.
 */
struct cq_user {
	void (*complete)(struct cq_user *user, const struct ibv_wc *wc);
	void (*fail)(struct cq_user *user, int reason, const char *why);
	struct shared_cq *cq;
	struct rdma_cm_id *id; /* once it has a queue pair */
	union work_id work_id;
	uint32_t entries;
};

struct fragment {
	struct ash_rdma_envelope env;
	uint16_t buffer;
};

/* A parsed message awaiting delivery: its own RDMA READs, or earlier ones, are unfinished. */
struct pending {
	struct ash_msg *msg;
	uint64_t address;
	uint32_t key;
	uint32_t unposted_bytes, missing_bytes;
};

/**
 * struct qp_rx - the receiving half. Queue positions only grow.
 * @held:   received fragments in order; @consumed bytes of the first have been parsed.
 * @repost: consumed buffers to post again; @repost_credits of them earn a credit.
 * @cur:    message being reassembled, with @cur_bytes of its payload.
 */
struct qp_rx {
	uint8_t *buffers;
	uint32_t buffer_count;
	struct fragment *held;
	uint64_t held_head, held_tail;
	uint32_t consumed;
	uint16_t *repost;
	uint32_t repost_count, repost_credits;
	struct ash_msg *cur;
	uint32_t cur_bytes;
	uint64_t progress_ns;
	struct pending pending[PENDING_MAX];
	uint32_t pending_head, pending_tail, pending_bytes;
	struct ash_buf_waiter waiter;
};

/* What the completion of one send queue entry releases. */
struct work {
	uint64_t staging_end;
	uint32_t messages;
	uint32_t read_bytes;
	struct pending *read;
	uint8_t *copy_to; /* an RDMA READ that went through the staging ring */
	const uint8_t *copy_from;
};

/**
 * struct qp_tx - the sending half. Queue positions only grow.
 * @first:   messages whose completion is outstanding; from @cur on they are not fully posted.
 * @cur_bytes, @placed_bytes: how much of @cur went into fragments, and into RDMA WRITEs.
 * @clear_messages: of an encrypted connection, how many from @cur on still go in plaintext.
 * @key:     the key that @cur replies to, if @keyed.
 * @staging: registered ring for envelopes, headers and data in unregistered memory.
 * @progress_ns: the last completion, or the post that ended an idle period.
 * @blocked_ns:  since when @cur has waited for a credit, or 0.
 */
struct qp_tx {
	struct ash_msg *first, **end, *cur;
	uint32_t cur_bytes, placed_bytes, clear_messages;
	struct remote_key key;
	bool keyed, probe_due;
	uint8_t *staging;
	uint64_t staging_head, staging_tail;
	struct work work[SEND_DEPTH];
	uint64_t posted, completed;
	uint32_t staging_bytes; /* a power of two */
	uint32_t depth, inline_bytes;
	uint64_t progress_ns, blocked_ns;
};

/* One connection. @rx_link is on the ready or the starved list, @tx_link on the dirty list. */
struct qp {
	struct ash_conn c;
	struct ash_rdma *rdma;
	struct ash_list link, rx_link, tx_link, end_link;
	struct cm_handler handler;
	struct rdma_cm_id *id; /* NULL while @lookup has it */
	struct route_lookup *lookup;
	struct ash_endpoint peer;
	struct adapter *adapter;
	struct cq_user user;
	size_t memory_bytes, accepted_bytes;
	struct ibv_mr *mr; /* the staging ring, then the receive buffers */
	struct ash_rdma_offer offer;
	struct ash_rdma_flow flow;
	struct key_table keys;
	struct net_tls *tls;
	struct qp_rx rx;
	struct qp_tx tx;
	struct ash_timer timer; /* connect timeout, or the linger of a close */
	int reason;
	bool paused, watched, ending, lingering;
};

static inline uint64_t qp_now(const struct qp *qp)
{
	return qp->rdma->r->port.turn_ns;
}

/* The error of a failed verbs or RDMA CM call. Not every provider sets errno. */
static inline int verbs_error(void)
{
	int err = -errno;

	return err < 0 ? err : -EIO;
}

static inline bool qp_is_running(const struct qp *qp)
{
	return qp->c.up && (!qp->ending || qp->lingering);
}

static inline void qp_count_in(struct qp *qp, uint32_t bytes)
{
	qp->c.received_bytes += bytes;
	qp->rdma->r->stats.bytes_in += bytes;
}

static inline void qp_count_out(struct qp *qp, uint32_t bytes)
{
	qp->c.sent_bytes += bytes;
	qp->rdma->r->stats.bytes_out += bytes;
}

static inline void qp_mark_dirty(struct qp *qp)
{
	if (ash_list_empty(&qp->tx_link))
		ash_list_push_back(&qp->rdma->dirty, &qp->tx_link);
}

static inline void qp_mark_ready(struct qp *qp)
{
	ash_list_remove(&qp->rx_link);
	ash_list_push_back(&qp->rdma->ready, &qp->rx_link);
}

/* backend.c */
/* Called for each connection and adapter, so that a TCP-only reactor does not poll. */
void ash_rdma_start_polling(struct ash_rdma *rdma);
void ash_rdma_start_sweep(struct ash_rdma *rdma);

/* cm.c */
void cm_retry_listeners(struct ash_rdma *rdma);
void cm_route_resolved(struct qp *qp);
/* Warns if the request on @id has another DSCP than this process uses. Return: whether it did. */
bool cm_check_class(struct ash_rdma *rdma, const struct rdma_cm_id *id);

/* route.c */
/* Return: 0, and cm_route_resolved() or qp_end() follows; or -errno. */
int route_lookup_start(struct qp *qp);
void route_lookup_abandon(struct qp *qp);

/* adapter.c */
/* Takes a reference to the adapter that @id is bound to. Return: 0 or -errno. */
int adapter_get(struct ash_rdma *rdma, struct rdma_cm_id *id, struct adapter **ret_adapter);
void adapter_put(struct adapter *adapter);
/* Once per adapter; only Ashlar's own protocol uses them. */
void adapter_register_slabs(struct adapter *adapter);
/* Records that the provider has refused SEND WITH INVALIDATE. */
void adapter_cannot_invalidate(struct adapter *adapter);
/* Frees unused adapters that were removed, or with @all every unused one. */
void adapter_reap(struct ash_rdma *rdma, bool all);
/* Return: the registered slab that contains the range, or NULL. */
const struct ibv_mr *adapter_region(const struct adapter *adapter, const void *at, size_t bytes);
/* Reserves @entries, and sets @user->cq and @user->work_id. Return: 0 or -errno. */
int cq_attach(struct adapter *adapter, struct cq_user *user, uint32_t entries);
void cq_detach(struct cq_user *user);
/* Fails its users. The queue takes no new ones. */
void cq_fail(struct shared_cq *cq, const char *why);
void cq_arm(struct shared_cq *cq);
/* Return: true if cq_poll() has completions to handle. */
bool cq_peek(struct shared_cq *cq);
unsigned cq_poll(struct shared_cq *cq);

/* events.c. Both may be repeated. */
void adapter_events_start(struct adapter *adapter);
void adapter_events_stop(struct adapter *adapter);

/* verbs.c. Those that return an int return 0 or -errno. */
/* Memory to register, for munmap(). NULL on failure. */
void *verbs_map(size_t bytes);
int verbs_set_ack_timeout(const struct ash_rdma *rdma, struct rdma_cm_id *id);
/* Zeroes if the query fails. */
struct ibv_port_attr verbs_query_port(struct ibv_context *verbs, uint8_t port);
/* @user is attached to its completion queue. */
int verbs_create_qp(struct rdma_cm_id *id, struct cq_user *user, uint32_t sends, uint32_t receives,
		    uint32_t send_sge, uint32_t *ret_inline_bytes);
int verbs_post_send(struct adapter *adapter, struct rdma_cm_id *id, struct ibv_send_wr *first);
/* Its buffers may be freed afterwards. Accepts NULL, and an id without a queue pair. */
void verbs_destroy_qp(struct rdma_cm_id *id);

/* service.c */
void service_on_request(struct ash_rdma *rdma, struct ash_rdma_service *service,
			const struct rdma_cm_event *event);

/* qp.c */
struct qp *qp_new(struct ash_rdma *rdma);
/* Allocates the buffers and queues that qp->offer describes. Return: 0 or -ENOMEM. */
int qp_alloc(struct qp *qp);
/* Chooses qp->offer, creates the queue pair on qp->id and posts its receives.
 * @peer: the initiator's offer; NULL on the initiator. Return: 0 or -errno. */
int qp_setup(struct qp *qp, const struct ash_rdma_offer *peer);
/* Schedules qp_destroy(). The first reason counts. */
void qp_end(struct qp *qp, int reason);
/* The same with a log line, at most one per peer, reason and minute. */
void qp_fail(struct qp *qp, int reason, const char *why);
void qp_destroy(struct qp *qp);

/* rx.c */
void qp_rx_complete(struct qp *qp, uint16_t buffer, uint32_t bytes);
/* Parses fragments and delivers messages until something is missing. */
void qp_rx_run(struct qp *qp);
int qp_rx_repost(struct qp *qp);
void qp_rx_drop(struct qp *qp);

/* tx.c */
void qp_tx_queue(struct qp *qp, struct ash_msg *msg);
int qp_tx_post(struct qp *qp);
void qp_tx_complete(struct qp *qp, uint16_t index);
void qp_tx_drop(struct qp *qp);

#endif
