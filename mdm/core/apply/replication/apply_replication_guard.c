// SPDX-License-Identifier: MIT
/* Keeps other commands from changing the volumes and snapshots that replication relies on. */
#include "mdm/core/apply/replication/group_recovery.h"

static const Pb__ReplicationGroup *holder_of(const struct mdm_state *st, const Pb__Volume *vol)
{
	if (vol->owner)
		return mdm_group(st, vol->owner);
	return vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT ? mdm_group_of_snapshot(st, vol->id)
							     : NULL;
}

struct ash_error mdm_check_replica_writable(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__ReplicationGroup *g = holder_of(st, vol);

	if (g)
		return ash_error_make(ASH_E_DENIED,
				      "\"%s\" is a recovery point of replication group \"%s\" and "
				      "cannot be changed; map it with --read-only, or use `ashlar "
				      "volume clone`",
				      vol->name, g->name);
	g = mdm_group_of_member(st, vol->id);
	if (g && !ash_group_is_source(g))
		return ash_error_make(
			ASH_E_DENIED,
			"volume \"%s\" is a target of replication group \"%s\" and "
			"cannot be changed until that is promoted; for writable clones "
			"run `ashlar replication test %s`",
			vol->name, g->name, g->name);
	if (g && g->failover)
		return ash_error_make(
			ASH_E_DENIED,
			"volume \"%s\" is failing over to peer \"%s\"; to keep it here, "
			"run `ashlar replication failover %s --cancel`",
			vol->name, mdm_group_peer_name(st, g), g->name);
	return ash_error_ok();
}

bool mdm_replica_may_grow(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__ReplicationGroup *g = mdm_group_of_member(st, vol->id);

	return !holder_of(st, vol) && !(g && g->failover);
}

uint64_t mdm_replica_source_size(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				 const Pb__ReplicationMember *m)
{
	const Pb__Volume *vol = ash_group_is_source(g) ? NULL : mdm_volume(st, m->volume);
	const Pb__PointVolume *entry = vol ? ash_point_volume(ash_group_newest(g), m->key) : NULL;

	return entry && entry->size < vol->size ? entry->size : 0;
}

struct ash_error mdm_check_replica_delete(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__ReplicationGroup *g = holder_of(st, vol);

	if (g && ash_group_is_source(g) && mdm_groups_have_recovery(st))
		return ash_error_make(
			ASH_E_IN_USE,
			"\"%s\" is a recovery point of replication group \"%s\", which "
			"deletes it once the peer has a newer one; to free it now, at the "
			"cost of a full copy, run `ashlar replication pause %s --discard`",
			vol->name, g->name, g->name);
	if (g)
		return ash_error_make(
			ASH_E_IN_USE,
			"\"%s\" is a recovery point of replication group \"%s\", which "
			"deletes it when it expires; see `ashlar replication show %s`",
			vol->name, g->name, g->name);
	g = mdm_group_of_member(st, vol->id);
	if (g && ash_group_is_source(g))
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" is replicated; first run `ashlar replication "
				      "remove-volume %s %s`",
				      vol->name, g->name, vol->name);
	if (g)
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" belongs to replication group \"%s\"; first remove "
			"it from the group at the source, or run `ashlar replication "
			"delete %s`",
			vol->name, g->name, g->name);
	return ash_error_ok();
}
