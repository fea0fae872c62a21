// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/storage.h"

static bool name_clearing(struct v1_call *c, Pb__Request *req)
{
	return v1_started(c, &v1_fault_set_clearing, c->object->id, 0);
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"enter-maintenance", "Move I/O off its SDSs; they can be stopped when the operation succeeds",
	 v1_maintenance_params, "maintain.kind=KIND_FAULT_SET maintain.id=$id",
	 .prepare = v1_prepare_maintenance, .id = "enterFaultSetMaintenance"},
	{"exit-maintenance", "Resynchronize its SDSs and return them to service", NULL,
	 "maintain.kind=KIND_FAULT_SET maintain.id=$id", .prepare = v1_prepare_maintenance,
	 .id = "exitFaultSetMaintenance"},
	{"clear", "Drain and remove all its SDSs; the empty fault set remains", NULL,
	 "leave.kind=KIND_FAULT_SET leave.id=$id", .prepare = name_clearing},
	{"cancel-clear", "Keep the SDSs that are still being drained", NULL,
	 "leave.kind=KIND_FAULT_SET leave.id=$id leave.stay=1", .id = "cancelFaultSetClearing"},
	{0},
};
/* clang-format on */

const struct v1_resource v1_fault_set = {
	V1_VIEW(ash_fault_set_view),
	.kind = GW_KIND(FAULT_SET),
	.create = V1_ACTION(.help = "Create a fault set", .request = "fault_set_add"),
	.patch = V1_ACTION(.help = "Change a fault set",
			   .request = "rename.kind=KIND_FAULT_SET rename.id=$id "
				      "site.kind=KIND_FAULT_SET site.id=$id"),
	.remove = V1_ACTION(.help = "Delete an empty fault set",
			    .request = "remove.kind=KIND_FAULT_SET remove.id=$id"),
	.actions = actions,
};
