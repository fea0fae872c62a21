// SPDX-License-Identifier: MIT
#include "common/map/thresholds.h"
#include "gateway/v1/resources/prediction.h"
#include "gateway/v1/resources/storage.h"

static const void *report(struct v1_call *c, const struct gw_object *o)
{
	return gw_sample_pool(c->r->sample, o->id);
}

static void describe(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	static const char *const usage[] = {"used_bytes",	    "reclaimable_bytes",
					    "reserved_thick_bytes", "reserved_migration_bytes",
					    "free_bytes",	    "held_shard_bytes"};
	struct ash_thresholds t = ash_thresholds_of(gw_view_system(c->r->view)->pb, o->pb);
	const Pb__PoolStatus *status = report(c, o);
	bool full = ash_pool_is_full(c->r->sample->states, o->id);
	bool known = status && status->capacity && !status->capacity->untold;

	gw_set(json, "full", full || known ? json_boolean(full) : json_null());
	gw_set_text(json, "state", ash_pool_state(c->r->sample->states, o->id));
	gw_set_number(json, "alert_high_percent", t.high_pct);
	gw_set_number(json, "alert_critical_percent", t.critical_pct);
	if (status && status->capacity && status->capacity->untold)
		for (size_t i = 0; i < sizeof(usage) / sizeof(usage[0]); i++)
			gw_set(json, usage[i], json_null());
}

static const struct v1_action actions[] = {
	{"scrub", "Scrub all its data now", .request = "scrub.pool=$id scrub.start=1",
	 .finish = v1_name_scrub},
	{"rebuild-prediction",
	 "Predict the rest of its rebuild, or without one the loss of its largest fault unit",
	 v1_prediction_params, .reads = true, .run = v1_predict_rebuild,
	 .result = v1_prediction_result, .id = "getRebuildPrediction"},
	{0},
};

const struct v1_resource v1_pool = {
	.table = &ash_pool_table,
	.kind = GW_KIND(POOL),
	.report = report,
	.describe = describe,
	.create = V1_ACTION(.help = "Create a pool", .request = "pool_add"),
	.patch = V1_ACTION(.help = "Change a pool", .finish = v1_name_layout_change,
			   .request = "pool_set.pool=$id scrub.pool=$id thresholds.pool=$id"),
	.remove = V1_ACTION(.help = "Delete an empty pool",
			    .request = "remove.kind=KIND_POOL remove.id=$id"),
	.actions = actions,
};
