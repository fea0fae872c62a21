/* SPDX-License-Identifier: MIT */
/*
 * tcp.c and rdma.c carry capsules and data; request.c takes a command from arrival to its handler,
 * in fabrics.c, auth.c, admin.c, identify.c, logs.c, io.c or reserve.c; controller.c ties a host's
 * queues together, and namespace.c ties a controller to the logical units.
 */
#ifndef ASHLAR_SDT_CORE_NVME_NVME_INT_H
#define ASHLAR_SDT_CORE_NVME_NVME_INT_H

#include "sdt/core/lu/lu.h"
#include "sdt/core/nvme/dhchap.h"
#include "sdt/core/nvme/nvme.h"
#include "sdt/core/nvme/spec.h"

#define NVME_QUEUE_ENTRIES 128u
#define NVME_IO_QUEUES 16u
#define NVME_MDTS 8 /* 4 KiB << 8 */
#define NVME_TRANSFER_BYTES (4096u << NVME_MDTS)
#define NVME_CAPSULE_DATA_BYTES (16u << 10)
/* Larger transfers than a capsule's wait while their queue holds this much for a namespace, or in
 * all. */
#define NVME_NAMESPACE_BUFFER_BYTES (8u << 20)
#define NVME_QUEUE_BUFFER_BYTES (32u << 20)
/* Limits of a Copy command, so that it ends within the hosts' timeouts. */
#define NVME_COPY_RANGES 128u
#define NVME_COPY_RANGE_BLOCKS UINT16_MAX
#define NVME_COPY_BYTES (256u << 20)
/* Limits before login. */
#define NVME_LOGIN_ENTRIES 4u
#define NVME_LOGIN_TRANSFER_BYTES 8192u

/* RDMA pins a buffer for every capsule, so it offers less. */
#define NVME_RDMA_IO_QUEUES 4u
#define NVME_RDMA_CAPSULE_DATA_BYTES 4096u
#define NVME_RDMA_LOGIN_BYTES (32u << 10) /* pinned per connection, until an I/O queue logs in */

#define NVME_EVENT_REQUESTS 4u
#define NVME_RESERVATION_NOTICES 16u
#define NVME_HOST_ID_BYTES 16u

/* A handler's result when it will call nvme_respond() later. Otherwise it returns a status. */
#define NVME_DEFERRED (-1)

struct nvme_queue;
struct nvme_request;

/**
 * struct nvme_transport - the last three functions may be NULL.
 * @keyed: data outside capsules has keyed descriptors instead of transport descriptors.
 * @request_data: fills @req->data, then calls nvme_request_execute().
 * @respond: sends the data, if any is due, and the completion. The request is then freed.
 * @suits: whether the connection can carry the queue that a Connect command describes.
 * @admit: the host has authenticated. Returns NULL, or as a literal why it must be refused.
 */
struct nvme_transport {
	uint32_t capsule_data_bytes;
	uint16_t io_queues;
	bool keyed;
	void (*request_data)(struct nvme_request *req);
	void (*respond)(struct nvme_request *req, uint16_t status);
	bool (*suits)(const struct nvme_queue *q, uint16_t id, uint16_t entries);
	const char *(*admit)(struct nvme_queue *q);
	void (*tick)(struct nvme_queue *q, uint64_t now_ms);
};

extern const struct nvme_transport nvme_tcp_transport, nvme_rdma_transport;

enum nvme_request_state {
	NVME_REQUEST_FREE,
	NVME_REQUEST_HELD, /* awaits a buffer, its fused partner or an event */
	NVME_REQUEST_RECEIVING,
	NVME_REQUEST_SUBMITTED,
	NVME_REQUEST_FOLLOWING, /* the write of a submitted fused pair */
	NVME_REQUEST_RESPONDING,
};

/**
 * struct nvme_request - a command. Requests are allocated on demand and stay with their queue.
 * @data: the transfer, @bytes long; in @buffer, which also holds capsule data that is refused.
 * @status: an error found before execution.
 * @ns: attached under the command's identifier when it arrived, then with @epoch; or NULL.
 * @abandoned: a stand-in has responded, and it only waits for the logical unit.
 * @extra: memory of a handler, from nvme_request_extra().
 */
struct nvme_request {
	struct nvme_queue *queue;
	uint16_t tag; /* index in queue->requests */
	enum nvme_request_state state;
	struct ash_list link; /* in queue->free, queue->starved, or a list of rdma.c */
	uint8_t sqe[NVME_SQE_BYTES];
	uint8_t *buffer, *data, *extra;
	uint32_t buffer_bytes, bytes, received, extra_bytes;
	uint16_t status;
	bool has_data; /* nothing more is to be received */
	bool abandoned;
	uint64_t result;
	struct nvme_namespace *ns;
	uint32_t epoch;
	struct nvme_request *partner;
	struct sdt_cmd cmd;

	struct sdt_out r2t, out;
	uint8_t head[NVME_MAX_ALIGNMENT + NVME_SHORT_HEADER_BYTES];    /* R2T or C2HData */
	uint8_t tail[NVME_SHORT_HEADER_BYTES + 2 * NVME_DIGEST_BYTES]; /* data digest, response */
};

enum nvme_auth_step {
	NVME_AUTH_NEGOTIATE,
	NVME_AUTH_CHALLENGE,
	NVME_AUTH_REPLY,
	NVME_AUTH_SUCCESS1,
	NVME_AUTH_SUCCESS2,
	NVME_AUTH_FAILURE1,
};

struct nvme_auth {
	enum nvme_auth_step next;
	struct nvme_transaction transaction;
	uint32_t sequence;
	uint8_t failure; /* explanation code */
	bool mutual;
	uint8_t challenge[NVME_HASH_MAX_BYTES], response[NVME_HASH_MAX_BYTES];
	uint8_t exponent[NVME_DH_EXPONENT_BYTES];
};

/* A connection, which carries one queue pair. */
struct nvme_queue {
	struct sdt_conn conn;
	const struct nvme_transport *transport;
	struct nvme_rdma *rdma;		    /* while it has a queue pair */
	struct nvme_controller *controller; /* from Connect on */
	struct ash_list link;		    /* in controller->queues */
	uint16_t id, entries, head;
	bool initialised, header_digest, data_digest, no_flow_control;
	bool authenticated; /* or needs no authentication */
	unsigned data_alignment;
	struct nvme_auth auth;

	struct nvme_request *requests[NVME_QUEUE_ENTRIES];
	unsigned allocated, active, abandoned;
	struct ash_list free, starved;
	uint32_t buffer_bytes;
	struct nvme_request *fused_first; /* the last command, if it awaits its partner */

	/* TCP: the PDU being received. */
	uint8_t pdu[NVME_IC_BYTES], digest[NVME_DIGEST_BYTES];
	struct nvme_request *receiving;
	uint8_t *payload;
	uint32_t payload_bytes;
};

enum nvme_event {
	NVME_EVENT_ANA,
	NVME_EVENT_NAMESPACE,
	NVME_EVENT_DISCOVERY,
	NVME_EVENT_RESERVATION,
	NVME_EVENTS,
};

/**
 * struct nvme_namespace - a namespace identifier of one controller, and freed with that. Its ANA
 * group has the same identifier.
 * @nexus: active while this node serves @unit.
 * @unit: NULL, or with a NULL @pub, while it has no volume.
 * @epoch: changes when it is detached or suspended, so that no older command runs afterwards.
 * @attached: the host sees @unit.
 * @mistakable: the host may take it for another volume, so it stays detached until the host has
 *	seen that, and then until @attach_ms.
 * @identified: the host has read the identity of @unit through this controller.
 * @recognised: the host cannot mistake @unit for an earlier volume; valid while @nexus is active.
 * @changed: for the Changed Namespace List.
 */
struct nvme_namespace {
	struct sdt_nexus nexus;
	struct nvme_controller *controller;
	struct sdt_unit *unit;
	uint32_t id, epoch, reservation_mask;
	uint64_t attach_ms;
	bool attached, mistakable, identified, recognised, used;

	/* What the host is told. */
	uint64_t volume, size_bytes, contents;
	uint64_t change_count; /* of its ANA group */
	bool read_only, suspended, optimized, changed;
};

/* Freed with its last queue. */
struct nvme_controller {
	struct nvme_queue *admin;  /* NULL once the association has ended */
	struct sdt_target *target; /* NULL for discovery */
	struct ash_list queues;
	struct nvme_namespace **namespaces; /* by identifier, once the host has authenticated */
	unsigned namespace_slots;
	unsigned used_namespaces; /* with one, waiting for it holds up nothing else */
	bool unsettled;		  /* a namespace waits for commands or for a time */
	uint16_t id, io_queues;
	uint8_t host_id[NVME_HOST_ID_BYTES];
	uint32_t configuration; /* CC */
	uint32_t keep_alive_ms;
	uint64_t heard_ms;
	bool heard;
	bool started;	    /* the host has sent a Keep Alive or asked for events */
	bool copies_across; /* the host has enabled copies between namespaces */

	/* What the host is told. */
	uint64_t change_count; /* of the ANA or discovery log */
	uint64_t discovery_hash;

	uint32_t notices_enabled;
	unsigned events_pending, events_masked; /* bits by enum nvme_event */
	struct nvme_request *event_requests[NVME_EVENT_REQUESTS];
	unsigned event_request_count;

	uint64_t notice_total;
	struct {
		uint64_t number;
		uint32_t nsid;
		uint8_t type;
	} notices[NVME_RESERVATION_NOTICES];
	unsigned notice_count;
};

static inline uint8_t nvme_opcode(const struct nvme_request *req)
{
	return req->sqe[NVME_SQE_OPCODE];
}

static inline uint32_t nvme_dword(const struct nvme_request *req, unsigned index)
{
	return nvme_get32(req->sqe + 4 * index);
}

static inline uint32_t nvme_nsid(const struct nvme_request *req)
{
	return nvme_get32(req->sqe + NVME_SQE_NSID);
}

static inline unsigned nvme_direction(const struct nvme_request *req)
{
	return req->sqe[nvme_opcode(req) == NVME_FABRICS ? NVME_SQE_FCTYPE : NVME_SQE_OPCODE] &
	       NVME_DIRECTION_MASK;
}

static inline bool nvme_returns_data(const struct nvme_request *req, uint16_t status)
{
	return status == NVME_OK && req->bytes && nvme_direction(req) == NVME_TO_HOST;
}

static inline struct nvme_queue *nvme_queue_of(struct sdt_conn *conn)
{
	return ash_container_of(conn, struct nvme_queue, conn);
}

static inline bool nvme_controller_ready(const struct nvme_controller *ctrl)
{
	return ctrl->configuration & NVME_CC_ENABLE;
}

/* tcp.c */
void nvme_tcp_start(struct nvme_queue *q);

/* request.c */
/* Sends the data, if any is due, and the completion. The request is then freed. */
void nvme_respond(struct nvme_request *req, uint16_t status);
void nvme_put_completion(uint8_t cqe[NVME_CQE_BYTES], const struct nvme_request *req,
			 uint16_t status);
/* Return: NULL if the host has overrun the queue. */
struct nvme_request *nvme_request_new(struct nvme_queue *q, const uint8_t *sqe,
				      uint32_t capsule_bytes);
/* The whole capsule has arrived. */
void nvme_request_admit(struct nvme_request *req);
/* All data has arrived. */
void nvme_request_execute(struct nvme_request *req);
/* At most once per request. The contents are undefined. */
void *nvme_request_extra(struct nvme_request *req, uint32_t bytes);
void nvme_request_free(struct nvme_request *req);
/*
 * Completes the commands that @ns executes as inaccessible, and aborts them. The logical unit, or
 * the fence of the next owner, keeps a retry from being overtaken.
 */
void nvme_queue_abandon(struct nvme_queue *q, const struct nvme_namespace *ns);
void nvme_queue_closed(struct nvme_queue *q);

/* controller.c */
/* Return: NULL if this node has no controller ID left. */
struct nvme_controller *nvme_controller_new(struct nvme_queue *admin, const uint8_t *host_id);
struct nvme_controller *nvme_controller_find(const struct sdt_target *target, uint16_t id);
void nvme_controller_attach(struct nvme_controller *ctrl, struct nvme_queue *q);
/* When @q has no requests left. */
void nvme_controller_detach(struct nvme_queue *q);
bool nvme_controller_has_queue(const struct nvme_controller *ctrl, uint16_t id);
/* Admits @q, whose host has proven what it must. Return: false if a limit forbids it. */
bool nvme_controller_login(struct nvme_queue *q);
void nvme_controller_reset(struct nvme_controller *ctrl);
/* Ends the association and closes its connections. */
void nvme_controller_end(struct nvme_controller *ctrl);
void nvme_event_raise(struct nvme_controller *ctrl, enum nvme_event event);
/* The host has read the event's log page. */
void nvme_event_clear(struct nvme_controller *ctrl, enum nvme_event event);
void nvme_events_deliver(struct nvme_controller *ctrl);

/* namespace.c */
/* Follows the target's units: all of them, or the one at @nsid. */
void nvme_namespaces_update(struct nvme_controller *ctrl);
void nvme_namespace_update(struct nvme_controller *ctrl, uint32_t nsid);
void nvme_namespaces_end(struct nvme_controller *ctrl);
void nvme_namespaces_free(struct nvme_controller *ctrl);
/* NULL unless it is attached. */
struct nvme_namespace *nvme_namespace_find(const struct nvme_controller *ctrl, uint32_t nsid);
/* The attached namespace with the lowest identifier above @nsid, or NULL. */
struct nvme_namespace *nvme_namespace_next(const struct nvme_controller *ctrl, uint32_t nsid);
/* The host is being told which of these identifiers are attached. */
void nvme_namespaces_listed(struct nvme_controller *ctrl, uint32_t first, uint32_t last);
/* The host is being told the identity of @ns. */
void nvme_namespace_identified(struct nvme_namespace *ns);
/* Return: NVME_OK if a command may use @ns, which may be NULL. */
uint16_t nvme_namespace_admit(struct nvme_namespace *ns);

/* Handlers. Data for the host is zeroed beforehand, except that of Read. */
int nvme_fabrics_execute(struct nvme_request *req);
int nvme_auth_send(struct nvme_request *req);
int nvme_auth_receive(struct nvme_request *req);
int nvme_admin_execute(struct nvme_request *req);
int nvme_identify(struct nvme_request *req);
int nvme_get_log_page(struct nvme_request *req);
int nvme_io_execute(struct nvme_request *req);
/* Responds to both commands. */
void nvme_io_execute_fused(struct nvme_request *compare, struct nvme_request *write);

/* copy.c */
/* Fills @req->cmd. */
uint16_t nvme_copy_prepare(struct nvme_request *req);
/* Whether the submitted @req is a copy from @ns. */
bool nvme_copy_reads(const struct nvme_request *req, const struct nvme_namespace *ns);
void nvme_copy_done(struct nvme_request *req, int error);
/* Get Features or Set Features for Host Behavior Support. */
int nvme_host_behavior(struct nvme_request *req, bool set);

/* identify.c */
/* Fills an ASCII field, padded with spaces. */
void nvme_put_text(uint8_t *field, size_t bytes, const char *text);

/* logs.c */
/* Of the discovery log entries for @conn's host. */
uint64_t nvme_discovery_hash(const struct sdt_conn *conn);
bool nvme_discovery_knows_host(const struct sdt_conn *conn);

/* reserve.c */
/* Fills @req->cmd. Return: a status. */
int nvme_reservation_prepare(struct nvme_request *req);
void nvme_reservation_report(struct nvme_request *req);
void nvme_reservation_notify(struct nvme_namespace *ns, enum sdt_pr_notice notice);

#endif
