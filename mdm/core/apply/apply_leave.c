/* SPDX-License-Identifier: MIT */
/*
 * Devices that leave: their copies move away first, then the object goes. What belongs to a server
 * leaves with it. Until the last copy has moved it can be taken back.
 *
 * Of a storage pool its data leaves, once the last volume is deleted: its groups hold nothing more
 * that would have to move, and are placed anew as if it had never had a volume.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/size.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/purgeable.h"

/* ---------------------------------------------------------------- what would be left */

static struct ash_error check_promised(const struct mdm_state *st, const Pb__Pool *pool, int kind,
				       uint64_t id)
{
	struct mdm_capacity cap;
	char thick[24], usable[24];

	mdm_capacity_without(st, pool, pool->spare_pct, kind, id, &cap);
	if (cap.thick <= cap.usable)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_CAPACITY,
		"%s \"%s\" cannot be removed: thick volumes of storage pool \"%s\" hold "
		"%s, and %s would be left for them (after %u %% spare); add devices first%s",
		mdm_kind_info(kind)->noun, mdm_name(st, kind, id), pool->name,
		ash_size_format(cap.thick, thick, sizeof(thick)),
		ash_size_format(cap.usable, usable, sizeof(usable)), pool->spare_pct,
		mdm_or_force(st, kind, id));
}

const char *mdm_or_force(const struct mdm_state *st, int kind, uint64_t id)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(st, dev, kind, id) && mdm_device_usable(st, dev))
			return "";
	return kind == PB__KIND__KIND_FAULT_SET ? "" : ", or use --force, since it is down";
}

struct ash_error mdm_check_rest(const struct mdm_state *st, const Pb__Pool *pool, int kind,
				uint64_t id)
{
	char shortfall[MDM_SHORTFALL_BYTES];
	struct mdm_capacity cap;

	mdm_capacity_without(st, pool, 0, kind, id, &cap);
	if (mdm_capacity_shortfall(pool, &cap, shortfall))
		return ash_error_make(ASH_E_CAPACITY,
				      "%s \"%s\" cannot be removed: storage pool \"%s\" would "
				      "be left with %s; add devices in another fault set first%s",
				      mdm_kind_info(kind)->noun, mdm_name(st, kind, id), pool->name,
				      shortfall, mdm_or_force(st, kind, id));
	return check_promised(st, pool, kind, id);
}

static struct ash_error check_shards(const struct mdm_state *st, int kind, uint64_t id)
{
	struct ash_error err =
		mdm_check_seal_change(st, (struct mdm_seal_change){.kind = kind, .id = id});

	if (!ash_failed(&err))
		return err;
	return ash_error_make(err.code, "%s. If it has failed for good, use --force", err.message);
}

struct ash_error mdm_check_leave(const struct mdm_state *st, int kind, uint64_t id)
{
	struct ash_error err = ash_error_ok();

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(st, dev, kind, id) && mdm_is_maintained(st, dev->id))
			return ash_error_make(
				ASH_E_STATE, "%s \"%s\" cannot be removed: SDS \"%s\" is %s",
				mdm_kind_info(kind)->noun, mdm_name(st, kind, id),
				mdm_name(st, PB__KIND__KIND_SDS, dev->sds),
				mdm_is_away(st, dev->id)
					? "in maintenance; end that first"
					: "still leaving maintenance; wait until it disappears "
					  "from `ashlar rebuild list`");
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		bool concerned = false;

		MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			concerned |= dev->pool == pool->id && !dev->leaving &&
				     mdm_belongs(st, dev, kind, id);
		if (concerned && pool->had_volume && !ash_failed(&err))
			err = mdm_check_rest(st, pool, kind, id);
	}
	return ash_failed(&err) ? err : check_shards(st, kind, id);
}

/* ---------------------------------------------------------------- leaving, and staying after all
 */

void mdm_apply_leave(struct mdm_state *st, int kind, uint64_t id, bool leaves)
{
	bool changed = false;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->leaving == leaves || !mdm_belongs(st, dev, kind, id))
			continue;
		dev->leaving = leaves;
		mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
		changed = true;
	}
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		if (sds->leaving == leaves ||
		    !(kind == PB__KIND__KIND_SDS
			      ? sds->id == id
			      : kind == PB__KIND__KIND_FAULT_SET && sds->fault_set == id))
			continue;
		sds->leaving = leaves;
		mdm_touch(st, PB__KIND__KIND_SDS, sds);
		changed = true;
	}
	if (changed)
		mdm_event(st, PB__SEVERITY__SEV_INFO,
			  leaves ? "REMOVAL_BEGUN" : "REMOVAL_CANCELLED", kind,
			  mdm_name(st, kind, id), "%s \"%s\" %s", mdm_kind_info(kind)->noun,
			  mdm_name(st, kind, id),
			  leaves ? "is being removed: draining its replicas"
				 : "is no longer being removed");
}

static struct ash_error check_no_volume(const struct mdm_state *st, uint64_t pool)
{
	if (!mdm_pool(st, pool))
		return mdm_no_such(PB__KIND__KIND_POOL, pool);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool)
			return ash_error_make(ASH_E_IN_USE, "storage pool \"%s\" has volume \"%s\"",
					      mdm_name(st, PB__KIND__KIND_POOL, pool), vol->name);
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool && !vol->purgeable)
			return ash_error_make(ASH_E_IN_USE,
					      "storage pool \"%s\" retains deleted volume \"%s\"",
					      mdm_name(st, PB__KIND__KIND_POOL, pool), vol->name);
	return mdm_check_no_migration_into(st, pool);
}

static struct ash_error leave_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdLeave *c = body;
	bool leaving = false;

	if (c->kind == PB__KIND__KIND_POOL)
		return check_no_volume(st, c->id);
	if (c->kind != PB__KIND__KIND_DEVICE && c->kind != PB__KIND__KIND_SDS &&
	    c->kind != PB__KIND__KIND_FAULT_SET)
		return ash_error_make(ASH_E_INVALID, "objects of kind %d cannot be emptied",
				      (int)c->kind);
	if (!mdm_find(st, (int)c->kind, c->id))
		return mdm_no_such((int)c->kind, c->id);
	if (!c->stay)
		return mdm_check_leave(st, (int)c->kind, c->id);
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		leaving |= dev->leaving && mdm_belongs(st, dev, (int)c->kind, c->id);
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		leaving |=
			sds->leaving && (c->kind == PB__KIND__KIND_SDS ? sds->id == c->id
								       : sds->fault_set == c->id);
	if (!leaving)
		return ash_error_make(ASH_E_STATE, "%s \"%s\" is not being removed",
				      mdm_kind_info((int)c->kind)->noun,
				      mdm_name(st, (int)c->kind, c->id));
	return ash_error_ok();
}

/* A device that stays while its server leaves would hold that server back for ever. */
static void leave_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdLeave *c = body;
	Pb__Device *dev = c->kind == PB__KIND__KIND_DEVICE ? mdm_device(st, c->id) : NULL;
	Pb__Sds *sds = dev ? mdm_sds(st, dev->sds) : NULL;

	res->id = c->id;
	if (c->kind == PB__KIND__KIND_POOL) {
		mdm_purge_pool(st, c->id, "the pool's devices are being removed");
		mdm_pool(st, c->id)->had_volume = false;
		mdm_touch(st, PB__KIND__KIND_POOL, mdm_pool(st, c->id));
		return;
	}
	if (!c->stay)
		mdm_apply_spend_spare(st, (int)c->kind, c->id, c->spend_spare, c->n_spend_spare);
	mdm_apply_leave(st, (int)c->kind, c->id, !c->stay);
	if (c->stay && sds && sds->leaving) {
		sds->leaving = false;
		mdm_touch(st, PB__KIND__KIND_SDS, sds);
	}
}

const struct mdm_verb mdm_verb_leave = {leave_check, leave_apply};
