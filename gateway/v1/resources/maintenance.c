// SPDX-License-Identifier: MIT
/* Maintenance of an SDS, or of all in a fault set. */
#include "gateway/v1/resources/storage.h"

/* clang-format off */
const struct ash_attr v1_maintenance_params[] = {
	{"mode", ASH_ATTR_CHOICE, "protected first builds an extra replica of its data",
	 .flags = ASH_ATTR_ALWAYS_SENT, .choices = "|instant|protected", ASH_DEFAULT(1),
	 .input = "maintain.mode"},
	{"force", ASH_ATTR_BOOL,
	 "Even if another fault unit is in maintenance or other replicas are damaged",
	 ASH_DEFAULT(false), .input = "maintain.force"},
	{0},
};
/* clang-format on */

bool v1_prepare_maintenance(struct v1_call *c, Pb__Request *req)
{
	const Pb__CmdMaintain *m = req->admin->command->maintain;

	if (m->kind == GW_KIND(SDS))
		return v1_started(c, m->mode ? &v1_sds_maintenance_entry : &v1_sds_maintenance_exit,
				  m->id, 0);
	return v1_started(
		c, m->mode ? &v1_fault_set_maintenance_entry : &v1_fault_set_maintenance_exit,
		m->id, 0);
}

/* @id is that of an SDS or a fault set. */
static bool poll_sdss(struct v1_call *c, uint64_t id, bool entering, struct v1_progress *p)
{
	const Pb__QueryReply *status = c->r->sample->status;
	struct ash_error err = ash_error_ok();
	struct ash_wait w = {0};

	if (!gw_view_find(c->r->view, GW_KIND(SDS), id) &&
	    !gw_view_find(c->r->view, GW_KIND(FAULT_SET), id))
		return v1_set_state(p, V1_FAILED, "it was removed");
	GW_EACH(c->r->view, GW_KIND(SDS), o)
		if (!ash_failed(&err) && gw_view_belongs(c->r->view, GW_KIND(SDS), o, id))
			err = ash_wait_maintenance(&w, status, o->pb, entering);
	if (!entering)
		ash_wait_resynced(&w, status);
	return v1_set_progress(c, p, &w, err);
}

static bool poll_entry(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	return poll_sdss(c, id, true, p);
}

static bool poll_exit(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	return poll_sdss(c, id, false, p);
}

static bool list_entries(struct v1_call *c)
{
	GW_EACH(c->r->view, GW_KIND(SDS), o) {
		struct ash_wait w = {0};

		ash_wait_maintenance(&w, c->r->sample->status, o->pb, true);
		if (*w.pending && !v1_list_operation(c, &v1_sds_maintenance_entry, o->id, 0))
			return false;
	}
	return true;
}

static bool list_exits(struct v1_call *c)
{
	GW_EACH(c->r->view, GW_KIND(SDS), o)
		if (((Pb__Sds *)o->pb)->maintenance_ends &&
		    !v1_list_operation(c, &v1_sds_maintenance_exit, o->id, 0))
			return false;
	return true;
}

const struct v1_operation v1_sds_maintenance_entry = {"sds-maintenance-entry", "sds", poll_entry,
						      list_entries};
const struct v1_operation v1_sds_maintenance_exit = {"sds-maintenance-exit", "sds", poll_exit,
						     list_exits};
const struct v1_operation v1_fault_set_maintenance_entry = {"fault-set-maintenance-entry",
							    "fault-set", poll_entry};
const struct v1_operation v1_fault_set_maintenance_exit = {"fault-set-maintenance-exit",
							   "fault-set", poll_exit};
