// SPDX-License-Identifier: MIT
/* The SMART verdict on a device's disk. It is replicated, so that it outlasts leaders and agents.
 */
#include "mdm/core/apply/apply.h"

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdDiskCondition *c = body;

	if ((unsigned)c->condition > PB__DISK_CONDITION__DISK_FAILING)
		return ash_error_make(ASH_E_INVALID, "the disk's condition is unknown");
	return mdm_device(st, c->device) ? ash_error_ok()
					 : mdm_no_such(PB__KIND__KIND_DEVICE, c->device);
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdDiskCondition *c = body;
	Pb__Device *dev = mdm_device(st, c->device);

	dev->disk_condition = c->condition;
	mdm_set_string(&dev->disk_detail, c->detail);
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

const struct mdm_verb mdm_verb_disk_condition = {check, apply};
