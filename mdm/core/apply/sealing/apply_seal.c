// SPDX-License-Identifier: MIT
/* Device numbers, and the steps that the leader takes on the SDSs' seal reports. */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/sealing/sealing.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/migration/tables.h"

#define RECOVERY_SKIPS 256 /* the reports raise the count further if stubs name higher numbers */

static void use_numbers_up_to(struct mdm_state *st, uint32_t number)
{
	number = MIN(number, ASH_DEVICE_NUMBER_MAX);
	if (number <= st->system->last_device_number)
		return;
	st->system->last_device_number = number;
	st->system->version = st->making;
	st->changed = true;
}

void mdm_devices_number(struct mdm_state *st)
{
	if (!mdm_gate_enabled(st, ASH_GATE_SEALING))
		return;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->number || st->system->last_device_number >= ASH_DEVICE_NUMBER_MAX)
			continue;
		dev->number = st->system->last_device_number + 1;
		use_numbers_up_to(st, dev->number);
		mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
	}
}

void mdm_device_numbers_recover(struct mdm_state *st)
{
	if (!mdm_gate_enabled(st, ASH_GATE_SEALING))
		return;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		use_numbers_up_to(st, dev->number);
	use_numbers_up_to(st, st->system->last_device_number + RECOVERY_SKIPS);
	mdm_devices_number(st);
}

/* ---------------------------------------------------------------- losses */

void mdm_device_recheck(struct mdm_state *st, Pb__Device *dev)
{
	if (!mdm_device_holds_shards(st, dev))
		return;
	dev->recheck = MAX(st->making, st->version); /* a restore calls this outside a command */
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

void mdm_pool_recheck(struct mdm_state *st, uint64_t pool)
{
	MDM_EACH_TABLE(st, pool, rows)
		MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			if (mdm_pool_has_holder(mdm_pool(st, rows->pool), dev->pool))
				mdm_device_recheck(st, dev);
}

void mdm_note_shard_loss(struct mdm_state *st, const Pb__CmdRemove *c)
{
	const char *name = mdm_name(st, (int)c->kind, c->id);

	for (size_t i = 0; i < c->n_lose_shards; i++)
		mdm_event(st, PB__SEVERITY__SEV_CRITICAL, "DATA_GIVEN_UP", (int)c->kind, name,
			  "%s \"%s\" was declared lost, although sealed chunks of storage pool "
			  "\"%s\" may need its shards",
			  mdm_kind_info((int)c->kind)->noun, name,
			  mdm_name(st, PB__KIND__KIND_POOL, c->lose_shards[i]));
}

/* ---------------------------------------------------------------- steps */

static struct ash_error step_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSealStep *c = body;
	const Pb__Pool *pool = mdm_pool(st, c->pool);

	if ((unsigned)c->step > PB__SEAL_STEP__SEAL_STEP_NUMBERS)
		return ash_error_make(ASH_E_INVALID, "seal step %d is unknown", (int)c->step);
	if (c->step == PB__SEAL_STEP__SEAL_STEP_HOLDERS &&
	    (!pool || pool->table || pool->version > c->as_of))
		return ash_error_make(ASH_E_STALE, "the pool has changed");
	return ash_error_ok();
}

/* The stubs of a migration are not in the pool's reports, so its holders can only grow meanwhile.
 */
static void set_holders(struct mdm_state *st, Pb__Pool *pool, const Pb__CmdSealStep *c)
{
	if (pool->sealing && !pool->n_migrations && !mdm_migration_into(st, pool->id))
		pool->sealing->n_holders = 0;
	for (size_t i = 0; i < c->n_ids; i++)
		mdm_pool_add_holder(pool, c->ids[i]);
	if (mdm_pool_seals(pool))
		mdm_pool_add_holder(pool, ash_pool_sealing(pool).shard_pool);
	mdm_touch(st, PB__KIND__KIND_POOL, pool);
	mdm_tables_follow_goals(st);
	if (!mdm_sealing_in_use(pool))
		mdm_event(st, PB__SEVERITY__SEV_INFO, "POOL_UNSEALED", PB__KIND__KIND_POOL,
			  pool->name, "storage pool \"%s\" has no sealed chunks left", pool->name);
}

static void end_requests(struct mdm_state *st, const Pb__CmdSealStep *c)
{
	struct ash_htab vtrees = {0};

	for (size_t i = 0; i < c->n_ids; i++) {
		Pb__Volume *vol = mdm_volume(st, c->ids[i]);

		if (!vol || !vol->seal_request || vol->seal_request > c->as_of)
			continue;
		vol->seal_request = 0;
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
		mdm_count(&vtrees, vol->vtree);
		if (mdm_pool_seals(mdm_pool(st, MDM_PLACED_BY(vol))))
			mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_SEALED",
				  PB__KIND__KIND_VOLUME, vol->name, "volume \"%s\" was sealed",
				  vol->name);
	}
	mdm_vtrees_settle(st, &vtrees);
}

static void step_device(struct mdm_state *st, Pb__SealStep step, Pb__Device *dev)
{
	if (step == PB__SEAL_STEP__SEAL_STEP_LOST || step == PB__SEAL_STEP__SEAL_STEP_FOUND)
		dev->shards_lost = step == PB__SEAL_STEP__SEAL_STEP_LOST;
	else if (step == PB__SEAL_STEP__SEAL_STEP_RECHECKED)
		dev->recheck = 0;
	else
		dev->shed_shards = step == PB__SEAL_STEP__SEAL_STEP_SHED;
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

static void step_devices(struct mdm_state *st, const Pb__CmdSealStep *c)
{
	for (size_t i = 0; i < c->n_ids; i++) {
		Pb__Device *dev = mdm_device(st, c->ids[i]);

		if (dev && dev->version <= c->as_of)
			step_device(st, c->step, dev);
	}
}

static void step_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSealStep *c = body;

	if (c->step == PB__SEAL_STEP__SEAL_STEP_NUMBERS)
		use_numbers_up_to(st, c->number);
	else if (c->step == PB__SEAL_STEP__SEAL_STEP_HOLDERS)
		set_holders(st, mdm_pool(st, c->pool), c);
	else if (c->step == PB__SEAL_STEP__SEAL_STEP_REQUESTS_DONE)
		end_requests(st, c);
	else
		step_devices(st, c);
}

const struct mdm_verb mdm_verb_seal_step = {step_check, step_apply};
