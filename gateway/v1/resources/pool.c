// SPDX-License-Identifier: MIT
#include "common/map/seal_memory.h"
#include "gateway/v1/resources/prediction.h"
#include "gateway/v1/resources/storage.h"

static bool resolve_seal_memory(struct v1_call *c, Pb__Request *req)
{
	static const Pb__Pool gone = PB__POOL__INIT; /* for a repeated request */
	struct ash_field field = ash_field_find(req, "pool_set.sealing.memory_bytes");

	if (field.message && v1_given(c, "auto_seal_memory"))
		ash_field_add_number(field,
				     ash_seal_memory_request(c->object ? c->object->pb : &gone,
							     v1_flag(c, "auto_seal_memory"),
							     v1_number(c, "seal_memory_bytes")));
	return true;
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
	V1_VIEW(ash_pool_view),
	.kind = GW_KIND(POOL),
	.create = V1_ACTION(.help = "Create a pool", .request = "pool_add"),
	.patch = V1_ACTION(.help = "Change a pool", .prepare = resolve_seal_memory,
			   .finish = v1_name_layout_change,
			   .request = "pool_set.pool=$id scrub.pool=$id thresholds.pool=$id"),
	.remove = V1_ACTION(.help = "Delete an empty pool",
			    .request = "remove.kind=KIND_POOL remove.id=$id"),
	.actions = actions,
};
