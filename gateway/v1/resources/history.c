// SPDX-License-Identifier: MIT
/* The I/O and capacity that this gateway has recorded, and the growth that follows from them. */
#include <assert.h>

#include "gateway/shared/watch.h"
#include "gateway/v1/resources/inventory.h"

#define SPAN_DEFAULT_S 3600
#define SPAN_MAX_S (31 * 86400ull)

/* clang-format off */
const struct ash_attr v1_history_params[] = {
	{"seconds", ASH_ATTR_NUMBER, "How far back", ASH_UNIT_S, .min = 1, .max = SPAN_MAX_S,
	 ASH_DEFAULT(SPAN_DEFAULT_S)},
	{"pool_id", ASH_ATTR_ID, "One of the 64 oldest pools; the whole cluster if absent", .refers = "pool"},
	{"volume_id", ASH_ATTR_ID, "Instead of a pool. A volume has only its I/O of the last hour",
	 .refers = "volume"},
	{0},
};

#define FIGURE(name, unit, help) {name, ASH_ATTR_NUMBER, help, unit, ASH_ATTR_NULLABLE}

/* In the order of the columns of gw_history_json(). */
static const struct ash_attr point[] = {
	{"age_seconds", ASH_ATTR_NUMBER, "Of the end of its interval", ASH_UNIT_S},
	FIGURE("read_iops", ASH_UNIT_PER_S, "Reads"),
	FIGURE("read_bytes_per_s", ASH_UNIT_BYTES_PER_S, "Data read"),
	FIGURE("read_mean_latency_us", ASH_UNIT_US, "Null without reads"),
	FIGURE("read_p99_latency_us", ASH_UNIT_US, "Rounded up to a power of two"),
	FIGURE("write_iops", ASH_UNIT_PER_S, "Writes"),
	FIGURE("write_bytes_per_s", ASH_UNIT_BYTES_PER_S, "Data written"),
	FIGURE("write_mean_latency_us", ASH_UNIT_US, "Null without writes"),
	FIGURE("write_p99_latency_us", ASH_UNIT_US, "Rounded up to a power of two"),
	FIGURE("taken_bytes", ASH_UNIT_BYTES, "Used, or reserved by thick volumes"),
	FIGURE("usable_bytes", ASH_UNIT_BYTES, "Capacity for volume data"),
	FIGURE("rebuild_bytes_per_s", ASH_UNIT_BYTES_PER_S, "Copied by rebuilds"),
	FIGURE("rebalance_bytes_per_s", ASH_UNIT_BYTES_PER_S, "Copied by rebalancing"),
	FIGURE("migration_bytes_per_s", ASH_UNIT_BYTES_PER_S, "Copied by migrations"),
	FIGURE("degraded_bytes", ASH_UNIT_BYTES, "The peak of data that lacked a replica or shard"),
	FIGURE("unavailable_bytes", ASH_UNIT_BYTES, "The peak of unavailable data"),
	{0},
};

const struct ash_attr v1_history_result[] = {
	{"step_seconds", ASH_ATTR_NUMBER, "The interval of a point; the finest that covers the period",
	 ASH_UNIT_S},
	{"items", ASH_ATTR_OBJECT, "Oldest first. Time without this gateway or an MDM leader has none",
	 .flags = ASH_ATTR_LIST, .members = point},
	{0},
};

const struct ash_attr v1_forecast_attrs[] = {
	{"pool_id", ASH_ATTR_ID, "The pool", .refers = "pool"},
	{"growth_bytes_per_s", ASH_ATTR_REAL, "The trend of its taken capacity, without single steps",
	 ASH_UNIT_BYTES_PER_S},
	{"basis_seconds", ASH_ATTR_NUMBER, "The history that it rests on; a week at most", ASH_UNIT_S},
	{0},
};
/* clang-format on */

static json_t *describe_point(const json_t *row)
{
	json_t *json = json_object();

	assert(json_array_size(row) == sizeof(point) / sizeof(point[0]) - 1);
	for (size_t i = 0; point[i].name; i++)
		json_object_set(json, point[i].name, json_array_get(row, i));
	return json;
}

bool v1_read_history(struct v1_call *c)
{
	int64_t span_s = (int64_t)v1_number(c, "seconds") ?: SPAN_DEFAULT_S;
	json_auto_t *series =
		gw_recorder_series(gw_watch_recorder(c->r->gw->watch),
				   v1_id(c, "volume_id") ?: v1_id(c, "pool_id"), span_s);
	json_t *items = json_array(), *row;
	size_t i;

	json_array_foreach(json_object_get(series, "rows"), i, row)
		json_array_append_new(items, describe_point(row));
	json_object_set(c->result, "step_seconds", json_object_get(series, "step"));
	gw_set(c->result, "items", items);
	return true;
}

json_t *v1_forecasts(const struct v1_call *c)
{
	json_auto_t *trends =
		gw_recorder_forecasts(gw_watch_recorder(c->r->gw->watch), c->r->sample->status);
	json_t *list = json_array(), *trend;
	size_t i;

	json_array_foreach(trends, i, trend) {
		uint64_t pool = (uint64_t)json_integer_value(json_object_get(trend, "pool"));

		json_array_append_new(list, json_pack("{s:o, s:O, s:O}", "pool_id",
						      ash_json_id(pool), "growth_bytes_per_s",
						      json_object_get(trend, "bytesPerSecond"),
						      "basis_seconds",
						      json_object_get(trend, "basisSeconds")));
	}
	return list;
}
