/* SPDX-License-Identifier: MIT */
/* The log commands of the replication feature; see docs/internals/async-replication.md. */
#ifndef ASHLAR_MDM_CORE_APPLY_REPLICATION_H
#define ASHLAR_MDM_CORE_APPLY_REPLICATION_H

#include <string.h>

#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/replication/replication.h"

MDM_VERB(peer);
MDM_VERB(replication);
MDM_VERB(sdr);

/* Appends a copy of @item to a repeated field, and yields the copy. */
#define MDM_LIST_ADD(message, list, item)                                                          \
	({                                                                                         \
		(message)->list = mdm_list_grow((message)->list, (message)->n_##list);             \
		(message)->list[(message)->n_##list++] = ash_pb_clone(item);                       \
	})
/* Removes @item from a repeated field, and frees it. */
#define MDM_LIST_DROP(message, list, item)                                                         \
	mdm_list_drop((void **)(message)->list, &(message)->n_##list, item)

/* One operation of CmdReplication. Without a check, it is always allowed. */
struct mdm_group_op {
	struct ash_error (*check)(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				  const Pb__CmdReplication *c);
	void (*apply)(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		      struct mdm_result *res);
	bool uses_points; /* references to missing volumes are dropped before it is applied */
};

/* ---------------------------------------------------------------- apply_peer.c */

void mdm_list_drop(void **list, size_t *count, void *item);
/* The state, for a command that changes it. */
Pb__Replication *mdm_replication_touch(struct mdm_state *st);
/* An event about "@tag:@name". */
void mdm_replication_event(struct mdm_state *st, Pb__Severity severity, const char *code,
			   const char *tag, const char *name, const char *fmt, ...)
	__attribute__((format(printf, 6, 7)));
#define MDM_GROUP_EVENT(st, severity, code, g, ...)                                                \
	mdm_replication_event(st, PB__SEVERITY__SEV_##severity, code, "replication-group",         \
			      (g)->name, __VA_ARGS__)
/* SDR_PAIR and SDR_PEER_SEEN. */
struct ash_error mdm_check_pairing(const struct mdm_state *st, const Pb__CmdSdr *c);
void mdm_apply_pairing(struct mdm_state *st, const Pb__CmdSdr *c, struct mdm_result *res);

/* ---------------------------------------------------------------- apply_replication.c */

/* @self: the id of the group that gets the name, or 0 for a new one. */
struct ash_error mdm_check_group_name(const struct mdm_state *st, const char *name, uint64_t self);
/* Zero values are accepted. */
struct ash_error mdm_check_group_settings(uint32_t rpo_s, uint32_t keep, const char *pool);
Pb__ReplicationGroup *mdm_group_add(struct mdm_state *st, const char *name, uint64_t uid,
				    uint64_t peer);
struct ash_error mdm_check_source(const struct mdm_state *st, const Pb__ReplicationGroup *g);
struct ash_error mdm_check_not_empty(const Pb__ReplicationGroup *g);
void mdm_group_delete(struct mdm_state *st, Pb__ReplicationGroup *g);
/* The volume stays, as an ordinary one. Its snapshots leave the points. */
void mdm_group_release(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationMember *m);
/* Gives a source's settings a new version, which the daemon announces to the peer. */
void mdm_group_changed(const struct mdm_state *st, Pb__ReplicationGroup *g);

/* ---------------------------------------------------------------- apply_announce.c */

/* SDR_ANNOUNCE. @g: the group with that uid, or NULL. */
struct ash_error mdm_check_announcement(const struct mdm_state *st, const Pb__ReplicationGroup *g,
					const Pb__CmdSdr *c);
void mdm_apply_announcement(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c);

/* ---------------------------------------------------------------- apply_failover.c */

extern const struct mdm_group_op mdm_op_failover, mdm_op_cancel_failover, mdm_op_promote,
	mdm_op_failback, mdm_op_claim, mdm_op_end_claim, mdm_op_hand_back, mdm_op_test,
	mdm_op_end_test, mdm_op_snapshot;
void mdm_group_set_role(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationRole role);
/* SDR_GIVE_WAY */
struct ash_error mdm_check_give_way(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    uint64_t claim);
void mdm_give_way(struct mdm_state *st, Pb__ReplicationGroup *g);

/* ---------------------------------------------------------------- apply_group_orders.c */

bool mdm_group_op_can_be_ordered(Pb__ReplicationOp op);
/* SDR_ORDER. @g: the group with the order's uid, or NULL. */
struct ash_error mdm_check_order(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				 const Pb__CmdSdr *c);
void mdm_apply_order(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c,
		     struct mdm_result *res);

/* ---------------------------------------------------------------- apply_staging.c */

/* SDR_ATTACH, SDR_BEGIN and SDR_PROGRESS. Only SDR_BEGIN may lack @g, and is refused then. */
struct ash_error mdm_check_staging(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				   const Pb__CmdSdr *c);
void mdm_apply_staging(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c,
		       struct mdm_result *res);
/* May the target's volumes get the contents of @transfer? */
struct ash_error mdm_check_receivable(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__ReplicationTransfer *transfer);
/* Deletes the group's hidden volumes. */
void mdm_transfer_drop(struct mdm_state *st, Pb__ReplicationGroup *g);
/* The same, except for the seeds. */
void mdm_transfer_end(struct mdm_state *st, Pb__ReplicationGroup *g);
/* Their volumes go at the next mdm_transfer_end(). */
void mdm_seeds_drop(Pb__ReplicationGroup *g);
/* Takes one volume out of the transfer and the seeds. The others keep their progress. */
void mdm_transfer_drop_volume(struct mdm_state *st, Pb__ReplicationGroup *g, uint64_t key);
void mdm_volume_hide_name(struct mdm_state *st, Pb__Volume *vol);
/* Maps a hidden, read-only copy of a point's snapshot to the daemon, and returns its id. */
uint64_t mdm_reader_add(struct mdm_state *st, const Pb__ReplicationGroup *g, uint64_t point,
			uint64_t key);

/* ---------------------------------------------------------------- apply_points.c */

struct ash_error mdm_check_daemon(const struct mdm_state *st, uint64_t sdc);
/* The volumes that @cut must snapshot, in order; free() them. NULL if there is no such group. */
uint64_t *mdm_replication_cut_volumes(const struct mdm_state *st, const Pb__ReplicationCut *cut,
				      size_t *ret_count);
/* One of its snapshots is mapped or secure, so it does not expire. */
bool mdm_point_is_held(const struct mdm_state *st, const Pb__RecoveryPoint *point);
/* Deletes the snapshots. Those that are mapped, secure or retained stay, as ordinary ones. */
void mdm_point_drop(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__RecoveryPoint *point);
void mdm_point_drop_volume(struct mdm_state *st, Pb__RecoveryPoint *point, Pb__PointVolume *entry);
/* Keeps the newest @keep points, those that are held, and on a source recent received ones. */
void mdm_points_expire(struct mdm_state *st, Pb__ReplicationGroup *g, size_t keep);
/* Drops references to volumes that are gone, as after a restore of the MDM state. */
void mdm_group_forget_missing(const struct mdm_state *st, Pb__ReplicationGroup *g);
void mdm_group_count_cycle(Pb__ReplicationGroup *g, uint64_t link_bytes, uint64_t duration_ms);

/* ---------------------------------------------------------------- apply_replication_guard.c */

/* The size of @m in the newest point, if it is a target that is larger than that; otherwise 0. */
uint64_t mdm_replica_source_size(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				 const Pb__ReplicationMember *m);

#endif
