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
#define MDM_VTREE_CHAIN_MAX 1024 /* with the layers that await their merge or retirement */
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

/* The volume whose contents @c takes, which may be a deleted one; NULL if there is none. */
static inline Pb__Volume *mdm_revert_source(const struct mdm_state *st, const Pb__CmdRevert *c)
{
	return c->former ? mdm_deleted_volume(st, c->former) : mdm_volume(st, c->source);
}

/* Snapshots and clones count towards the overprovisioning limit once they can diverge. */
static inline bool mdm_volume_provisioned(const Pb__Volume *vol)
{
	return !vol->owner && (vol->type == PB__VOLUME_TYPE__VOLUME_BASE || vol->modified);
}

static inline bool mdm_sdc_is_temporary(const struct mdm_state *st, uint64_t id)
{
	const Pb__Sdc *sdc = mdm_sdc(st, id);

	return sdc && sdc->temporary;
}

/* No operator can clear it with `volume unmap --force`: its SDC is temporary or has been removed.
 */
static inline bool mdm_fence_is_orphan(const struct mdm_state *st, const Pb__Fence *fence)
{
	return !mdm_sdc(st, fence->sdc) || mdm_sdc_is_temporary(st, fence->sdc);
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
/* The ids of the snapshots that it made; free() them. *@ret_id: their group, or the reverted
 * volume. */
uint64_t *mdm_request_result(const struct mdm_state *st, uint64_t request, uint64_t *ret_id,
			     size_t *ret_count);
/* Every PG of the pool has a primary, and no replica is absent or building. */
bool mdm_pool_in_sync(const struct mdm_state *st, uint64_t pool);
/* Every PG of the pool has a primary. */
bool mdm_pool_available(const struct mdm_state *st, uint64_t pool);
/* The newest map version at which a stale replica of the pool was last in sync; 0: none exists. */
uint64_t mdm_pool_stale_since(const struct mdm_state *st, uint64_t pool);
/*
 * Whether a stale replica may have data in @layer. It has missed the merge, so it needs the layer
 * if it is ever activated. @stale_since: from mdm_pool_stale_since().
 */
bool mdm_layer_pinned(const Pb__Layer *layer, uint64_t stale_since);
/* The three answers above, which each take a pass over the PGs, for use with many layers. */
struct mdm_pool_facts {
	bool in_sync, available;
	uint64_t stale_since;
};
struct mdm_pool_facts mdm_pool_facts(const struct mdm_state *st, uint64_t pool);
/* Whether a replica that is not in sync keeps the run of @newest from being retired. */
bool mdm_run_waits(const struct mdm_state *st, const Pb__Layer *newest);
/* The same, given the facts of the pool or table that places the run. */
bool mdm_run_waits_in(const struct mdm_state *st, const struct mdm_pool_facts *facts,
		      const Pb__Layer *newest);
/* In the middle of a run: it has no reference, and one child. */
static inline bool mdm_layer_is_inner(const Pb__Layer *layer)
{
	return layer->merge_into && !layer->merge_since;
}

/* For a restored state: describes a broken reference, or returns NULL. */
const char *mdm_vtrees_verify(const struct mdm_state *st);

#endif
