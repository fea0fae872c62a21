// SPDX-License-Identifier: MIT
/* The I/O rates of the system, and of its busiest and slowest objects. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/map/io_summary.h"
#include "gateway/v1/resources/inventory.h"
#include "gateway/v1/resources/storage.h"

#define ROWS_DEFAULT 10

/* clang-format off */
const struct ash_attr v1_io_rates_params[] = {
	{"limit", ASH_ATTR_NUMBER, "Most items in each list", .min = 1, .max = V1_PAGE_MAX,
	 ASH_DEFAULT(ROWS_DEFAULT)},
	{0},
};

const struct ash_attr v1_io_rate_attrs[] = {
	{"id", ASH_ATTR_ID, "The object"},
	{"name", ASH_ATTR_TEXT, "Its name"},
	{"iops", ASH_ATTR_NUMBER, "Reads and writes", ASH_UNIT_PER_S},
	{"read_iops", ASH_ATTR_NUMBER, "Reads", ASH_UNIT_PER_S},
	{"write_iops", ASH_ATTR_NUMBER, "Writes", ASH_UNIT_PER_S},
	{"read_bytes_per_s", ASH_ATTR_NUMBER, "Data read", ASH_UNIT_BYTES_PER_S},
	{"write_bytes_per_s", ASH_ATTR_NUMBER, "Data written", ASH_UNIT_BYTES_PER_S},
	{"mean_latency_us", ASH_ATTR_NUMBER, "Measured on the SDSs", ASH_UNIT_US},
	{"p99_latency_us", ASH_ATTR_NUMBER, "An upper bound of the 99th percentile", ASH_UNIT_US},
	{"errors_per_s", ASH_ATTR_NUMBER, "Failed requests", ASH_UNIT_PER_S},
	{"host_read_iops", ASH_ATTR_NUMBER, "Reads served on the client's host; 0 for devices", ASH_UNIT_PER_S},
	{"site_read_iops", ASH_ATTR_NUMBER, "Reads served on its host or at its site; 0 for devices", ASH_UNIT_PER_S},
	{"secondary_read_iops", ASH_ATTR_NUMBER, "Reads served by a secondary; 0 for devices", ASH_UNIT_PER_S},
	{0},
};

const struct ash_attr v1_io_rates_result[] = {
	{"system", ASH_ATTR_OBJECT, "All I/O of clients", .members = v1_io_rate_attrs},
	{"volumes", ASH_ATTR_OBJECT, "The busiest first", .flags = ASH_ATTR_LIST, .members = v1_io_rate_attrs},
	{"sdcs", ASH_ATTR_OBJECT, "The busiest first", .flags = ASH_ATTR_LIST, .members = v1_io_rate_attrs},
	{"devices", ASH_ATTR_OBJECT, "The slowest first", .flags = ASH_ATTR_LIST, .members = v1_io_rate_attrs},
	{0},
};
/* clang-format on */

struct row {
	const struct gw_object *object;
	struct ash_io_summary io;
	uint64_t rank;
};

static json_t *describe(const struct gw_object *o, struct ash_io_summary io)
{
	json_t *json = json_pack("{s:o}", "id", ash_json_id(o->id));

	gw_set_text(json, "name", o->name);
	gw_set_number(json, "iops", io.iops);
	gw_set_number(json, "read_iops", io.read_iops);
	gw_set_number(json, "write_iops", io.write_iops);
	gw_set_number(json, "read_bytes_per_s", io.read_bytes_per_s);
	gw_set_number(json, "write_bytes_per_s", io.write_bytes_per_s);
	gw_set_number(json, "mean_latency_us", io.mean_latency_us);
	gw_set_number(json, "p99_latency_us", io.p99_latency_us);
	gw_set_number(json, "errors_per_s", io.errors_per_s);
	gw_set_number(json, "host_read_iops", io.host_read_iops);
	gw_set_number(json, "site_read_iops", io.site_read_iops);
	gw_set_number(json, "secondary_read_iops", io.secondary_read_iops);
	return json;
}

static int by_rank(const void *a, const void *b)
{
	const struct row *x = a, *y = b;

	return (x->rank < y->rank) - (x->rank > y->rank);
}

/* Idle objects are left out. */
static json_t *highest(const struct v1_call *c, Pb__Kind kind)
{
	struct row *rows = ash_xcalloc(c->r->view->table[kind].count + 1, sizeof(*rows));
	uint64_t limit = v1_given(c, "limit") ? v1_number(c, "limit") : ROWS_DEFAULT;
	bool device = kind == GW_KIND(DEVICE);
	json_t *list = json_array();
	size_t count = 0;

	GW_EACH(c->r->view, kind, o) {
		struct ash_io_summary io = ash_io_summary(&c->r->sample->rates, o->id, device);

		if (io.iops || io.errors_per_s)
			rows[count++] = (struct row){o, io, device ? io.mean_latency_us : io.iops};
	}
	qsort(rows, count, sizeof(*rows), by_rank);
	for (size_t i = 0; i < count && i < limit; i++)
		json_array_append_new(list, describe(rows[i].object, rows[i].io));
	free(rows);
	return list;
}

bool v1_read_io_rates(struct v1_call *c)
{
	gw_set(c->result, "system",
	       describe(c->object, ash_io_summary(&c->r->sample->rates, 0, false)));
	gw_set(c->result, "volumes", highest(c, GW_KIND(VOLUME)));
	gw_set(c->result, "sdcs", highest(c, GW_KIND(SDC)));
	gw_set(c->result, "devices", highest(c, GW_KIND(DEVICE)));
	return true;
}

json_t *v1_all_io_rates(const struct v1_call *c)
{
	static const Pb__Kind kinds[] = {GW_KIND(POOL), GW_KIND(SDS), GW_KIND(DEVICE),
					 GW_KIND(VOLUME), GW_KIND(SDC)};
	json_t *list = json_array();

	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
		GW_EACH(c->r->view, kinds[i], o) {
			struct ash_io_summary io = ash_io_summary(&c->r->sample->rates, o->id,
								  kinds[i] == GW_KIND(DEVICE));

			if (io.iops || io.errors_per_s)
				json_array_append_new(list, describe(o, io));
		}
	}
	return list;
}
