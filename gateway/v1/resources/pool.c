// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/prediction.h"
#include "gateway/v1/resources/storage.h"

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
	.patch = V1_ACTION(.help = "Change a pool", .finish = v1_name_layout_change,
			   .request = "pool_set.pool=$id scrub.pool=$id thresholds.pool=$id"),
	.remove = V1_ACTION(.help = "Delete an empty pool",
			    .request = "remove.kind=KIND_POOL remove.id=$id"),
	.actions = actions,
};
