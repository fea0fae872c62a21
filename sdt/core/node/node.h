/* SPDX-License-Identifier: MIT */
/*
 * A target node: the cluster's publications as the MDM last reported them, and which of them this
 * node serves. Protocols read these structures and never change them, except for their counters.
 *
 * Context: one reactor. Nothing here performs I/O.
 */
#ifndef ASHLAR_SDT_CORE_NODE_NODE_H
#define ASHLAR_SDT_CORE_NODE_NODE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "proto/mgmt/target.pb-c.h"
#include "sdt/core/node/census.h"

#define SDT_PROTOCOLS 3 /* indexed by Pb__TargetProtocol */
#define SDT_HOST_BYTES 48
#define SDT_NAME_MAX 223 /* of an IQN or NQN */
#define SDT_REFUSALS 64

struct sdt_conn;
struct sdt_lu;
struct sdt_node;
struct sdt_target;

/* Something that a host did. */
struct sdt_sighting {
	uint64_t at_ms; /* 0: never */
	char host[SDT_HOST_BYTES];
};

/**
 * struct sdt_unit - a published volume. Every node has all of them. It stays allocated while it is
 * published or has @users.
 * @pub: replaced by every update, so keep no pointer into it. NULL once it is unpublished.
 * @target: NULL once it is unpublished.
 * @number: its LUN or namespace identifier.
 * @lu: set only while this node serves the volume.
 * @stalled: @lu's I/O makes no progress. Protocols keep it from holding up other units.
 * @users: sessions that refer to it; protocols count them.
 */
struct sdt_unit {
	struct sdt_node *node;
	const Pb__Publication *pub;
	struct sdt_target *target;
	unsigned number;
	struct sdt_lu *lu;
	bool stalled;
	unsigned users;

	struct ash_list link;
	uint64_t volume;
	void *shell;
};

/**
 * struct sdt_target - one iSCSI target or NVMe subsystem: a host group, or a volume that is
 * published by itself. It stays allocated while it exists or a connection is bound to it.
 * @id: of the host group or the volume.
 * @pub: its name, initiators and owner. Like @group, it is replaced by every update, and NULL once
 *	the target has been removed.
 * @units: indexed by number, with NULL in the gaps. @unit_slots never changes.
 * @conns: the connections bound to it (struct sdt_conn.target_link).
 * @sessions: for the protocol; struct scsi_session.link.
 */
struct sdt_target {
	struct sdt_node *node;
	uint64_t id;
	const Pb__Publication *pub;
	const Pb__HostGroup *group;
	bool is_group;
	struct sdt_unit **units;
	unsigned unit_slots;
	struct ash_list conns, sessions;

	struct ash_list link;
	bool held;	   /* for a planned move: its connections receive no input */
	bool leaving;	   /* after that: its hosts are asked to log out, and no command starts */
	bool withdrawn;	   /* after that, or while this node is isolated: it has no sessions */
	uint64_t leave_ms; /* when hosts that were asked to log out are disconnected */
	uint64_t heard_ms; /* when a host was last heard, or service began */
	uint64_t connected_ms;		/* since when a host is logged in; 0: none is */
	struct sdt_sighting redirected; /* an authenticated login was sent to the owner */
	struct sdt_sighting suspected;	/* the same before its authentication */
	struct sdt_sighting unreached;	/* that login did not arrive */
};

/* The last login to a target that was refused. */
struct sdt_refusal {
	uint64_t target; /* its id; 0: unused */
	struct sdt_sighting login;
	char initiator[SDT_NAME_MAX + 1]; /* printable */
	const char *why;
};

struct sdt_node_ops {
	uint64_t (*now_ms)(struct sdt_node *node);			/* monotonic */
	void (*random)(struct sdt_node *node, void *out, size_t bytes); /* fit for cryptography */
	void (*log)(struct sdt_node *node, int level, const char *line);
};

#define SDT_BUFFER_CLASSES 12 /* powers of two from 4 KiB to 8 MiB */

/**
 * struct sdt_node
 * @view: all nodes and publications; never NULL, and replaced by every update.
 * @self: this node in @view; NULL until the MDM has answered.
 * @counters: protocols count digest_errors and commands; conn.c counts the rest.
 * @pinned_bytes_max, @pinned_host_bytes_max: for the RDMA connections that are logged in to
 *	targets: in all, and of one host.
 */
struct sdt_node {
	const struct sdt_node_ops *ops;
	Pb__Targets *view;
	const Pb__TargetNode *self;
	struct ash_list units;	 /* struct sdt_unit.link, by volume; includes unpublished ones */
	struct ash_list targets; /* struct sdt_target.link, by id; includes removed ones */
	struct ash_list conns;	 /* struct sdt_conn.link, oldest first */
	Pb__TargetCounters counters[SDT_PROTOCOLS];
	struct sdt_refusal refusals[SDT_REFUSALS];
	uint64_t pinned_bytes_max, pinned_host_bytes_max;
	bool short_of_space; /* some pool is above a threshold */

	struct ash_list dirty;
	uint32_t anonymous; /* connections that have not logged in */
	uint64_t heard_ms;  /* when any connection last had input */
	uint64_t log_window_ms;
	uint32_t log_count;
	void *cache[SDT_BUFFER_CLASSES];
	uint64_t cached_bytes;
	struct sdt_census census;
	Pb__PoolSpace *spaces;
	size_t space_count;
};

/* ---------------------------------------------------------------- for protocols */

static inline uint64_t sdt_now_ms(struct sdt_node *node)
{
	return node->ops->now_ms(node);
}

/* Rate-limited, since peers cause these lines. @level: ASH_LOG_*. Use sdt_printable() for input. */
void sdt_log(struct sdt_node *node, int level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Copies a peer's string, replacing what could forge a log line. Returns @buf. */
const char *sdt_printable(const char *text, char *buf, size_t room);

/* NULL unless @target is published to @initiator. iSCSI names compare without case. */
const Pb__Initiator *sdt_target_initiator(const struct sdt_target *target, const char *initiator);
/* NULL if there is no such target or @initiator may not see it; the peer must not learn which. */
struct sdt_target *sdt_target_find(struct sdt_node *node, Pb__TargetProtocol protocol,
				   const char *target_name, const char *initiator);
/* The same for any initiator. */
struct sdt_target *sdt_target_named(struct sdt_node *node, Pb__TargetProtocol protocol,
				    const char *target_name);
/* The node that serves @target or soon will; NULL if none. */
const Pb__TargetNode *sdt_target_owner(const struct sdt_target *target);
bool sdt_target_is_ours(const struct sdt_target *target);
/* Whether hosts may reach @target through @portal of @node. */
bool sdt_target_uses(const struct sdt_target *target, const Pb__TargetNode *node,
		     const Pb__Portal *portal);
/* Whether this node is where @target's hosts belong, even if some volumes are not served. */
bool sdt_target_is_here(const struct sdt_target *target);
/* Whether an iSCSI session may begin here. */
bool sdt_target_admits(const struct sdt_target *target);
/* The logical unit, if a nexus may begin with it; otherwise NULL. */
struct sdt_lu *sdt_unit_lu(const struct sdt_unit *unit);

/*
 * A login of @host was sent to the owner. Anybody can cause that, so it is evidence against the
 * owner only if @authenticated, which includes initiators that have no secret.
 */
void sdt_target_redirected(struct sdt_target *target, const char *host, bool authenticated);
/*
 * Whether @host must authenticate before it is redirected, because its last login did not arrive.
 * That is the exception, since libiscsi cannot follow a redirection that comes after CHAP.
 */
bool sdt_target_wants_proof(const struct sdt_target *target, const char *host);

/* NULL until the MDM has reported the usage of @pool. */
const Pb__PoolSpace *sdt_node_space(const struct sdt_node *node, uint64_t pool);

/* 4 KiB aligned, at most 8 MiB, contents undefined. Protocols bound how many they hold. */
void *sdt_buffer_get(struct sdt_node *node, uint32_t bytes);
/* @bytes as given to sdt_buffer_get(). Accepts NULL. */
void sdt_buffer_put(struct sdt_node *node, void *buffer, uint32_t bytes);

/* ---------------------------------------------------------------- for the shell and tests */

void sdt_node_init(struct sdt_node *node, const struct sdt_node_ops *ops);
/* After every connection has been freed and no unit has a logical unit. */
void sdt_node_done(struct sdt_node *node);
/*
 * Takes over @view, which protobuf-c allocated. Closes the connections of initiators that lost
 * access, got their first secret or whose TLS key changed, then tells the others.
 * @self: this node's SDC.
 */
void sdt_node_update(struct sdt_node *node, Pb__Targets *view, uint64_t self);
/* Starts (@lu) or ends (NULL) service, and tells the target's connections. */
void sdt_unit_serve(struct sdt_unit *unit, struct sdt_lu *lu);
/* A served unit's I/O has stopped making progress, or makes it again. */
void sdt_unit_stall(struct sdt_unit *unit, bool stalled);
/* Stops or resumes the input of the target's connections. */
void sdt_target_hold(struct sdt_target *target, bool held);
/* Ends a hold, so that iSCSI hosts can log out. Service must end after SDT_LOGOUT_MS. */
#define SDT_LOGOUT_MS 1000
void sdt_target_leave(struct sdt_target *target);
/* Ends the target's iSCSI sessions and makes its namespaces inaccessible; or ends that state. */
void sdt_target_withdraw(struct sdt_target *target, bool withdrawn);
/*
 * Hosts cannot reach an owner that is quiet while its target is awaited at another node: a host
 * that came there had the time to reach the owner too.
 */
#define SDT_QUIET_MS 7000
bool sdt_target_is_awaited(const struct sdt_target *target);
/* The same for a host that has not authenticated. */
bool sdt_target_is_suspected(const struct sdt_target *target);
/* The owners of these suspected targets, whose @ids are in ascending order, are quiet. */
void sdt_node_unreached(struct sdt_node *node, const uint64_t *ids, size_t count);
void sdt_node_set_spaces(struct sdt_node *node, Pb__PoolSpace *const *spaces, size_t count);
/* Every SDT_TICK_MS: deadlines, and freeing what is no longer used. */
#define SDT_TICK_MS 200
void sdt_node_tick(struct sdt_node *node);

#endif
