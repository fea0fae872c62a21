/* SPDX-License-Identifier: MIT */
/* The log commands of the snapshots feature, and what they share with other commands. */
#ifndef ASHLAR_MDM_CORE_APPLY_VTREE_H
#define ASHLAR_MDM_CORE_APPLY_VTREE_H

#include <stdlib.h>

#include "common/base/htab.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/snapshots/vtree.h"

MDM_VERB(snapshot);
MDM_VERB(revert);
MDM_VERB(volume_delete);
MDM_VERB(undelete);
MDM_VERB(snapshot_set);
MDM_VERB(snapshot_policy);
MDM_VERB(cut_step);
MDM_VERB(layer_retire);
MDM_VERB(layer_splice);
MDM_VERB(slot_failed);
MDM_VERB(expire);

static inline void mdm_toggle(protobuf_c_boolean *field, Pb__Toggle value)
{
	if (value != PB__TOGGLE__TOGGLE_KEEP)
		*field = value == PB__TOGGLE__TOGGLE_ON;
}

/* Counts keys, so that a command on a large group scans each table once. Return: the new count. */
static inline size_t mdm_count(struct ash_htab *counts, uint64_t key)
{
	uintptr_t count = (uintptr_t)ash_htab_get(counts, key) + 1;

	if (ash_htab_put(counts, key, (void *)count))
		abort();
	return count;
}

/* ---------------------------------------------------------------- apply_volume.c */

struct ash_error mdm_check_room(const struct mdm_state *st, const Pb__Pool *pool, const char *name,
				bool thin, uint64_t more);
/* May the pool get a volume? @name is the volume's, for the message. */
struct ash_error mdm_check_pool_ready(const struct mdm_state *st, const Pb__Pool *pool,
				      const char *name);
/* @migrated: the node has been in other pools, whose devices may not have freed it yet. */
void mdm_add_tombstone(struct mdm_state *st, uint64_t pool, uint64_t node, bool migrated);

/* ---------------------------------------------------------------- apply_layer.c */

/* Gives a volume that has no Layer object its root. */
void mdm_layer_ensure(struct mdm_state *st, Pb__Volume *vol);
/* Adds an empty child and returns its id. */
uint64_t mdm_layer_add_child(struct mdm_state *st, uint64_t parent);
/* Call after references or sizes changed: frees unreachable layers and marks runs for merging. */
void mdm_vtree_settle(struct mdm_state *st, uint64_t vtree);
/* The same for every key of @vtrees, which it frees. */
void mdm_vtrees_settle(struct mdm_state *st, struct ash_htab *vtrees);
void mdm_vtrees_settle_all(struct mdm_state *st);

/* ---------------------------------------------------------------- apply_cut.c */

/* May the volume's contents change, by a writable mapping or a revert? */
struct ash_error mdm_check_writable(const struct mdm_state *st, const Pb__Volume *vol);
/* For a writable mapping: gives a frozen volume a head. */
void mdm_volume_make_writable(struct mdm_state *st, Pb__Volume *vol);
/* Abandons the cut that has @volume as a member, if any. */
void mdm_cut_abandon_for(struct mdm_state *st, uint64_t volume, const char *reason);
/* After every command: abandons the switched cuts whose primaries have changed. */
void mdm_cuts_revalidate(struct mdm_state *st);
/* Abandons all cuts and switches to every prepared head, as the lost MDMs may have done. */
void mdm_cuts_recover(struct mdm_state *st);

/* ---------------------------------------------------------------- apply_snapshot.c */

/* Checked when a cut begins and again when it is published. */
struct ash_error mdm_check_snapshot(const struct mdm_state *st, const Pb__CmdSnapshot *c);
/* What would keep any snapshot of @vol from being taken: a limit, or with ASH_E_STATE an outage. */
struct ash_error mdm_check_snapshot_source(const struct mdm_state *st, const Pb__Volume *vol);
/* Only the limits. */
struct ash_error mdm_check_snapshot_limits(const struct mdm_state *st, const Pb__Volume *vol);
struct ash_error mdm_check_revert(const struct mdm_state *st, const Pb__CmdRevert *c);
struct ash_error mdm_check_vtree_room(const struct mdm_state *st, const Pb__Volume *vol,
				      size_t more);
/* The refusal for a volume that still has the fence @f of an unmap. */
struct ash_error mdm_fence_unconfirmed(const struct mdm_state *st, const Pb__Volume *vol,
				       const Pb__Fence *f);
/* @cut has left the state and its layers are frozen. The caller settles the vtrees. */
void mdm_publish_snapshot(struct mdm_state *st, const Pb__Cut *cut);
void mdm_publish_revert(struct mdm_state *st, const Pb__Cut *cut);
/* A thin volume with new ids that references @layer. It has no name and is not in the state. */
Pb__Volume *mdm_volume_derive(struct mdm_state *st, const Pb__Volume *source, uint64_t layer);

/* ---------------------------------------------------------------- apply_delete.c */

struct ash_error mdm_check_delete(const struct mdm_state *st, const Pb__Volume *vol, bool force);
/* Unmaps and frees @vol. Unless @purge, the pool's retention applies. */
void mdm_volume_delete(struct mdm_state *st, Pb__Volume *vol, bool purge);
/* Passes @child from its parent @vol to that one's parent. The caller touches it. */
void mdm_volume_pass_up(const struct mdm_state *st, Pb__Volume *child, const Pb__Volume *vol);
/* Keeps the volume's present contents as a deleted volume, if the pool has a retention. */
void mdm_volume_retain_contents(struct mdm_state *st, const Pb__Volume *vol);
/* True if CmdExpire would change something at that time. */
bool mdm_expiry_due(const struct mdm_state *st, uint64_t unix_s);

/* ---------------------------------------------------------------- apply_temporary.c */

/* @owner: Volume.owner of a new volume; 0 is always accepted. */
struct ash_error mdm_check_owner(const struct mdm_state *st, uint64_t owner);
/* May @vol become an ordinary volume? */
struct ash_error mdm_check_publish(const struct mdm_state *st, const Pb__Volume *vol);
/* Deletes the temporary volumes of an SDC that is being removed. */
void mdm_delete_owned(struct mdm_state *st, uint64_t sdc);

/* ---------------------------------------------------------------- apply_snapshot_policy.c */

/* Takes @vol out of its policy. Its snapshots are detached, or deleted where allowed. */
void mdm_policy_remove_source(struct mdm_state *st, Pb__Volume *vol, bool delete_snapshots);
/* The same for a volume that is being deleted. */
void mdm_policy_lose_source(struct mdm_state *st, Pb__Volume *vol);

#endif
