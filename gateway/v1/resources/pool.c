// SPDX-License-Identifier: MIT
#include <string.h>

#include "common/attr/tables/estimate.h"
#include "common/map/sealing/seal_memory.h"
#include "gateway/v1/resources/drills/prediction.h"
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

static bool prepare_change(struct v1_call *c, Pb__Request *req)
{
	Pb__PoolWindows *windows =
		(Pb__PoolWindows *)ash_field_find(req, "pool_set.windows.zone").message;
	Pb__Schedule schedule = PB__SCHEDULE__INIT;

	if (windows) {
		schedule.zone = windows->zone;
		if (!v1_add_zone_rule(c, &schedule, "window_zone"))
			return false;
		windows->zone_rule = schedule.zone_rule;
	}
	return resolve_seal_memory(c, req);
}

#define ESTIMATE_ROUNDS 5 /* the MDM answers each within a second */

/* clang-format off */
static const struct ash_attr estimate_params[] = {
	{"erasure_code", ASH_ATTR_TEXT, "Such as 4+2, or off; if absent, the pool's", .flags = ASH_ATTR_NULLABLE},
	{"compression", ASH_ATTR_CHOICE, "If absent, the pool's", .choices = "off|zstd"},
	{"compression_level", ASH_ATTR_NUMBER, "If absent, the pool's", .min = 1, .max = ASH_COMPRESSION_LEVEL_MAX},
	{"estimate", ASH_ATTR_NUMBER, "From the last response, if that was not done"},
	{0},
};
/* clang-format on */

static bool estimate(struct v1_call *c)
{
	Pb__EstimateRequest r = PB__ESTIMATE_REQUEST__INIT;
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	sealing.has_erasure_code = v1_given(c, "erasure_code");
	sealing.erasure_code = (char *)v1_text(c, "erasure_code");
	sealing.has_compression = v1_given(c, "compression");
	if (!strcmp(v1_text(c, "compression"), "zstd"))
		sealing.compression = PB__COMPRESSION__COMPRESSION_ZSTD;
	sealing.compression_level = (uint32_t)v1_number(c, "compression_level");
	r.pool_id = c->object->id;
	r.sealing = &sealing;
	r.id = v1_number(c, "estimate");
	req.r_case = PB__REQUEST__R_ESTIMATE;
	req.estimate = &r;
	for (unsigned round = 0; round < ESTIMATE_ROUNDS; round++) {
		if (!v1_send(c, &req))
			return false;
		if (c->reply->r_case != PB__REPLY__R_ESTIMATE)
			return v1_fail(c, V1_INTERNAL, NULL, "The MDM's reply has no estimate");
		if (c->reply->estimate->done)
			break;
		r.id = c->reply->estimate->id;
	}
	json_object_update_new(c->result,
			       ash_attrs_read(ash_estimate_attrs, c->reply->estimate, NULL));
	return true;
}

static const struct v1_action actions[] = {
	{"scrub", "Scrub all its data now", .request = "scrub.pool=$id scrub.start=1",
	 .finish = v1_name_scrub},
	{"activate",
	 "End the wait of its delayed PGs for missing replicas. No flushed write is lost, unless the disk of the remaining replica is damaged too",
	 .request = "activate.pool=$id", .feature = ASH_GATE_OUTAGES},
	{"estimate",
	 "Predict its raw space under other sealing settings. Nothing is changed. Until the "
	 "response is done, repeat the request within 2 seconds, with its estimate",
	 estimate_params, .feature = ASH_GATE_COMPRESSION_LEVELS, .run = estimate,
	 .result = ash_estimate_attrs},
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
	.patch = V1_ACTION(.help = "Change a pool", .prepare = prepare_change,
			   .finish = v1_name_layout_change,
			   .request = "pool_set.pool=$id scrub.pool=$id thresholds.pool=$id"),
	.remove = V1_ACTION(.help = "Delete an empty pool",
			    .request = "remove.kind=KIND_POOL remove.id=$id"),
	.actions = actions,
};
