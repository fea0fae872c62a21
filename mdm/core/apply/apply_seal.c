// SPDX-License-Identifier: MIT
/* Device numbers, and the steps that the leader takes on the SDSs' seal reports. */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/sealing.h"
#include "mdm/core/apply/sealing.h"
#include "mdm/core/apply/vtree.h"
#include "mdm/core/state/gate.h"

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

static void step_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSealStep *c = body;

	if (c->step == PB__SEAL_STEP__SEAL_STEP_NUMBERS) {
		use_numbers_up_to(st, c->number);
		return;
	}
	for (size_t i = 0; i < c->n_ids; i++) {
		Pb__Device *dev = mdm_device(st, c->ids[i]);

		if (dev && dev->version <= c->as_of)
			step_device(st, c->step, dev);
	}
}

const struct mdm_verb mdm_verb_seal_step = {step_check, step_apply};
