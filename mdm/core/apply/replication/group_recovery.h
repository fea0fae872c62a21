/* SPDX-License-Identifier: MIT */
/* Feature replication-recovery: what a replication group shares with its volumes. */
#ifndef ASHLAR_MDM_CORE_APPLY_GROUP_RECOVERY_H
#define ASHLAR_MDM_CORE_APPLY_GROUP_RECOVERY_H

#include "common/base/name.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/replication/group_phase.h"

static inline bool mdm_groups_have_recovery(const struct mdm_state *st)
{
	return mdm_gate_enabled(st, ASH_GATE_REPLICATION_RECOVERY);
}

/* ---------------------------------------------------------------- apply_group_settle.c */

/* As mdm_groups_settle(), unconditionally. It needs the feature. */
void mdm_groups_settle_all(struct mdm_state *st);
/*
 * Releases a member that no administrator has removed. With the feature, its received snapshots
 * stay and the group lists it as unprotected. The caller logs the event.
 */
void mdm_group_lose(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationMember *m);
/* The same for a member that the source no longer names, with the event. */
void mdm_group_lose_forgotten(struct mdm_state *st, Pb__ReplicationGroup *g,
			      Pb__ReplicationMember *m);
/* Releases a member at an administrator's request, in this cluster or the peer. */
void mdm_group_remove_member(struct mdm_state *st, Pb__ReplicationGroup *g,
			     Pb__ReplicationMember *m);
bool mdm_group_lists_unprotected(const Pb__ReplicationGroup *g, uint64_t volume);
void mdm_group_unlist_unprotected(Pb__ReplicationGroup *g, uint64_t volume);
/* Frees a source's snapshots. The delivered point stays without volumes, to measure the lag. */
void mdm_group_discard_points(struct mdm_state *st, Pb__ReplicationGroup *g);
void mdm_ids_append(uint64_t **ids, size_t *count, uint64_t id);

/* ---------------------------------------------------------------- apply_group_names.c */

/* A source records renames and labels for its next announcement; a target applies the last. */
void mdm_group_sync_names(struct mdm_state *st, Pb__ReplicationGroup *g);
/* Whether a new member whose name is taken gets another, instead of stalling the others. */
bool mdm_group_may_displace(const struct mdm_state *st, const Pb__ReplicationGroup *g);
/* The name for the copy @v of a new member: the offered one, or a free one in @buf. */
char *mdm_group_copy_name(const struct mdm_state *st, const Pb__ReplicationGroup *g,
			  const Pb__TransferVolume *v, char buf[ASH_NAME_MAX + 1]);
#define MDM_HASHED_SUFFIX_MAX 48
/* A free "@stem-HASH@suffix", with as much of @stem as fits. Returns @buf. */
char *mdm_hashed_volume_name(const struct mdm_state *st, const char *stem, const char *suffix,
			     char buf[ASH_NAME_MAX + 1]);
/* "@volume-@label-@number", shortened or made unique with a hash. Returns @buf. */
char *mdm_point_snapshot_name(const struct mdm_state *st, const char *volume, const char *label,
			      uint64_t number, char buf[ASH_NAME_MAX + 1]);
void mdm_group_note_displaced(struct mdm_state *st, const Pb__ReplicationGroup *g,
			      const Pb__ReplicationMember *m);

/* ---------------------------------------------------------------- apply_group_records.c */

/* Updates Volume.replication_record of every volume. */
void mdm_group_records_write(struct mdm_state *st);
/* The groups that the records describe, for ash_pb_free(). Nothing else in it is set. */
Pb__Replication *mdm_group_records_read(const struct mdm_state *st);

/* ---------------------------------------------------------------- apply_group_restore.c */

/* Whether a member or a snapshot of @g is gone, as after a restore without records. */
bool mdm_group_is_outdated(const struct mdm_state *st, const Pb__ReplicationGroup *g);
/* Makes an outdated group fit its volumes. It keeps every member and snapshot that exists. */
void mdm_group_repair(struct mdm_state *st, Pb__ReplicationGroup *g);
/*
 * Replaces the backup's groups by the records of the volumes, which come from the SDSs. Call it
 * before the recovery epoch begins, while the volumes' versions still tell the newest record.
 */
void mdm_groups_adopt_records(struct mdm_state *st);
/*
 * Makes the groups fit the volumes. @st has just entered its
 * recovery epoch. @stale: the volumes may be outdated too.
 */
void mdm_groups_restore(struct mdm_state *st, bool stale);

#endif
