/* SPDX-License-Identifier: MIT */
/*
 * Read-only views of vtrees: layers, cuts, snapshot policies and deleted volumes.
 *
 * A child's id is above its parent's, for layers and volumes alike, so one pass over a table visits
 * every tree from the root down. docs/internals/snapshots.md explains the protocol.
 */
#ifndef ASHLAR_MDM_CORE_STATE_VTREE_H
#define ASHLAR_MDM_CORE_STATE_VTREE_H

#include "mdm/core/state/state.h"

#define MDM_VTREE_DEPTH_MAX 256
#define MDM_VTREE_VOLUMES_MAX 4096
#define MDM_GROUP_MAX 1024 /* volumes in one consistency group */
#define MDM_DURATION_MAX_S (3650 * 86400ull)

MDM_FINDER(mdm_layer, Pb__Layer, PB__KIND__KIND_LAYER)
MDM_FINDER(mdm_cut, Pb__Cut, PB__KIND__KIND_CUT)
MDM_FINDER(mdm_snapshot_policy, Pb__SnapshotPolicy, PB__KIND__KIND_SNAPSHOT_POLICY)
MDM_FINDER(mdm_deleted_volume, Pb__Volume, PB__KIND__KIND_DELETED_VOLUME)

/* The id under which the volume's newest extents are stored. */
static inline uint64_t mdm_volume_layer(const Pb__Volume *vol)
{
	return vol->layer ? vol->layer : vol->node;
}

/* Snapshots and clones count towards the overprovisioning limit once they can diverge. */
static inline bool mdm_volume_provisioned(const Pb__Volume *vol)
{
	return vol->type == PB__VOLUME_TYPE__VOLUME_BASE || vol->modified;
}

bool mdm_volume_frozen(const struct mdm_state *st, const Pb__Volume *vol);
/* Any mapping of the volume, or with @writable any writable one; NULL if there is none. */
const Pb__Mapping *mdm_volume_mapping(const struct mdm_state *st, uint64_t volume, bool writable);
/* Neither mapped, locked nor secure. */
bool mdm_volume_can_expire(const struct mdm_state *st, const Pb__Volume *vol);
/* True if its policy no longer retains this snapshot. */
bool mdm_snapshot_expired(const struct mdm_state *st, const Pb__Volume *vol);
/* For how many intervals @policy retains its group number @seq. */
uint64_t mdm_snapshot_lifetime(const Pb__SnapshotPolicy *policy, uint64_t seq);

/* The cut that has @volume as a member, or NULL. */
Pb__Cut *mdm_cut_of(const struct mdm_state *st, uint64_t volume);
bool mdm_cut_has_pool(const Pb__Cut *cut, uint64_t pool);
bool mdm_pool_has_cut(const struct mdm_state *st, uint64_t pool);
/* True once the CmdSnapshot or CmdRevert with this request number has taken effect. */
bool mdm_request_done(const struct mdm_state *st, uint64_t request);
/* Every PG of the pool has a primary, and no replica is absent or building. */
bool mdm_pool_in_sync(const struct mdm_state *st, uint64_t pool);

/* For a restored state: describes a broken reference, or returns NULL. */
const char *mdm_vtrees_verify(const struct mdm_state *st);

#endif
