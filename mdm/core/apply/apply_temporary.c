// SPDX-License-Identifier: MIT
/* The temporary volumes of transfers: each belongs to a temporary SDC until it is published. */
#include "mdm/core/apply/snapshots/contents.h"
#include "mdm/core/state/gate.h"

struct ash_error mdm_check_owner(const struct mdm_state *st, uint64_t owner)
{
	if (owner && !mdm_sdc_is_temporary(st, owner))
		return ash_error_make(ASH_E_NOT_FOUND,
				      "the transfer's temporary SDC was removed; start it again");
	return ash_error_ok();
}

struct ash_error mdm_check_publish(const struct mdm_state *st, const Pb__Volume *vol)
{
	struct ash_error err;

	if (!vol->owner) /* a repeated request */
		return mdm_gate_require(st, ASH_GATE_TRANSFERS, "publishing a volume");
	if (!mdm_sdc(st, vol->owner))
		return ash_error_make(ASH_E_INVALID, "\"%s\" belongs to a replication group",
				      vol->name);
	if (vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT ||
	    (vol->type == PB__VOLUME_TYPE__VOLUME_CLONE && !mdm_gate_enabled(st, ASH_GATE_IMPORTS)))
		return ash_error_make(ASH_E_INVALID, "\"%s\" is a snapshot and cannot be published",
				      vol->name);
	if (vol->tenant_id) /* the tenant would get data that was never assigned to it */
		return ash_error_make(ASH_E_STATE,
				      "a new volume cannot share the blocks of a tenant's volume");
	if (vol->damaged_version)
		return mdm_check_undamaged(vol);
	err = mdm_check_room(st, mdm_pool(st, vol->pool), vol->name, vol->thin, vol->size);
	return ash_failed(&err) ? err : mdm_check_vtree_room(st, vol, 1);
}

void mdm_delete_owned(struct mdm_state *st, uint64_t sdc)
{
	const struct mdm_table *volumes = &st->table[PB__KIND__KIND_VOLUME];

	for (size_t i = volumes->count; i-- > 0;) {
		Pb__Volume *vol = volumes->obj[i];

		if (vol->owner == sdc)
			mdm_volume_delete(st, vol, true);
	}
}
