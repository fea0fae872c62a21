// SPDX-License-Identifier: MIT
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/resources/drills/drill.h"

/* clang-format off */
#define AS_INPUT(field, flag) .flags = (flag), .input = "drill.schedule." field

static const struct ash_attr params[] = {
	{"name", ASH_ATTR_NAME, "Unique among the schedules", AS_INPUT("name", ASH_ATTR_REQUIRED)},
	ASH_DRILL_SCHEDULE_SETTINGS(AS_INPUT),
	{0},
};
/* clang-format on */

static uint64_t id_of(const char *name)
{
	return v1_id_of(name, strlen(name));
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	const Pb__Drills *all = v1_load_drills(c);

	for (size_t i = 0; all && i < all->n_schedules; i++)
		v1_insert(table, id_of(all->schedules[i]->name), all->schedules[i]);
	return all;
}

static bool add_zone_rule(struct v1_call *c, Pb__Request *req)
{
	return v1_add_zone_rule(c, req->admin->command->drill->schedule->when, "zone");
}

static bool name_schedule(struct v1_call *c)
{
	c->created = id_of(v1_text(c, "name"));
	return true;
}

static bool run_patch(struct v1_call *c)
{
	json_auto_t *values = ash_attrs_read(c->resource->table->attrs, c->object->pb, NULL);
	Pb__Request *req = v1_request(c, "drill.op=DRILL_SCHEDULE_SET");
	const Pb__DrillSchedule *stored = c->object->pb;
	struct ash_attr_refusal refusal;
	bool ok;

	json_object_update(values, c->args);
	ok = ash_attrs_write(params, ASH_FOR_ACTION, values, NULL, req, &refusal) ||
	     v1_fail_input(c, &refusal);
	/* The gateway need not know a zone that was set elsewhere. */
	if (ok && !v1_given(c, "zone"))
		req->admin->command->drill->schedule->when->zone_rule =
			ash_xstrdup(stored->when->zone_rule);
	else if (ok)
		ok = add_zone_rule(c, req);
	ok = ok && v1_send(c, req);
	ash_pb_free(req);
	return ok;
}

/* clang-format off */
const struct v1_resource v1_drill_schedule = {
	V1_VIEW(ash_drill_schedule_view),
	.load = load,
	.create = V1_ACTION(.help = "Create a drill schedule", .params = params,
			    .request = "drill.op=DRILL_SCHEDULE_CREATE", .feature = ASH_GATE_DRILLS,
			    .prepare = add_zone_rule, .finish = name_schedule),
	.patch = V1_ACTION(.help = "Change a drill schedule", .run = run_patch, .rewrites = true),
	.remove = V1_ACTION(.help = "Delete a drill schedule; a drill that it has started continues",
			    .request = "drill.op=DRILL_SCHEDULE_DELETE drill.schedule.name=$name"),
};
/* clang-format on */
