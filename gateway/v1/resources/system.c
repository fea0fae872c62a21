// SPDX-License-Identifier: MIT
#include <string.h>

#include "common/map/thresholds.h"
#include "gateway/v1/resources/inventory.h"
#include "gateway/v1/resources/storage.h"

static void describe(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const struct gw_table *table = c->r->view->table;
	const Pb__System *system = o->pb;
	struct ash_thresholds t = ash_thresholds_of(system, NULL);

	gw_set_number(json, "alert_high_percent", t.high_pct);
	gw_set_number(json, "alert_critical_percent", t.critical_pct);
	gw_set(json, "features", v1_json_features(system->features));
	gw_set(json, "created_features", v1_json_features(system->created_features));
	gw_set_number(json, "map_version", c->r->view->version);
	gw_set_number(json, "mdm_count", table[GW_KIND(MDM)].count);
	gw_set_number(json, "protection_domain_count", table[GW_KIND(DOMAIN)].count);
	gw_set_number(json, "sds_count", table[GW_KIND(SDS)].count);
	gw_set_number(json, "device_count", table[GW_KIND(DEVICE)].count);
	gw_set_number(json, "pool_count", table[GW_KIND(POOL)].count);
	gw_set_number(json, "volume_count", table[GW_KIND(VOLUME)].count);
	gw_set_number(json, "sdc_count", table[GW_KIND(SDC)].count);
}

/* ---------------------------------------------------------------- shutdown */

/* Only the event tells whether a restart ended it, or a cancellation or the end of its window. */
static bool poll_shutdown(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const Pb__System *system = gw_view_system(c->r->view)->pb;

	if (system->shutdown_version) {
		p->seconds_left = system->shutdown_left_s;
		return v1_set_state(p, V1_RUNNING,
				    "SDS failover is suspended; stop all SDSs and MDMs now");
	}
	if (!v1_load_events(c))
		return false;
	for (size_t i = c->reply->query->n_events; i--;) {
		const Pb__Event *e = c->reply->query->events[i];

		if (!strcmp(e->code, "SHUTDOWN_ENDED"))
			return v1_set_state(
				p, strstr(e->message, "with the start") ? V1_SUCCEEDED : V1_FAILED,
				"%s", e->message);
	}
	return v1_set_state(p, V1_FAILED, "no shutdown is pending");
}

static bool list_shutdown(struct v1_call *c)
{
	const struct gw_object *o = gw_view_system(c->r->view);

	return !((Pb__System *)o->pb)->shutdown_version ||
	       v1_list_operation(c, &v1_shutdown, o->id, 0);
}

const struct v1_operation v1_shutdown = {"shutdown", "system", poll_shutdown, list_shutdown};

static bool name_shutdown(struct v1_call *c, Pb__Request *req)
{
	return v1_started(c, &v1_shutdown, c->object->id, 0);
}

/* ---------------------------------------------------------------- copying */

/* clang-format off */
const struct ash_attr v1_work_attrs[] = {
	{"kind", ASH_ATTR_TEXT,
	 "rebuild, rebalance, removal, migration, maintenance, shard-repair, shard-move or unseal",
	 .stored = "kind"},
	{"pool_id", ASH_ATTR_ID, "The pool", .flags = ASH_ATTR_NULLABLE, .refers = "pool",
	 .stored = "pool"},
	{"object", ASH_ATTR_TEXT, "What is drained, moved or maintained, such as sds:sds1",
	 .flags = ASH_ATTR_NULLABLE, .stored = "object"},
	{"pgs_done", ASH_ATTR_NUMBER, "PGs that are complete", .stored = "groups_done"},
	{"pgs_left", ASH_ATTR_NUMBER, "PGs that are not", .stored = "groups_left"},
	{"pgs_waiting", ASH_ATTR_NUMBER, "Of those, in the grace period or without a target",
	 .stored = "waiting"},
	{"primaries_left", ASH_ATTR_NUMBER, "Pending handovers of primaries",
	 .stored = "primaries_left"},
	{"chunks_left", ASH_ATTR_NUMBER, "Sealed chunks that are not complete", .stored = "chunks_left"},
	{"done_bytes", ASH_ATTR_NUMBER, "An estimate", ASH_UNIT_BYTES, .stored = "bytes_done"},
	{"left_bytes", ASH_ATTR_NUMBER, "An estimate; null if there is none", ASH_UNIT_BYTES,
	 ASH_ATTR_NULLABLE, .stored = "bytes_left"},
	{"bytes_per_s", ASH_ATTR_NUMBER, "Current rate", ASH_UNIT_BYTES_PER_S, .stored = "bytes_per_s"},
	{"seconds_left", ASH_ATTR_NUMBER, "An estimate", ASH_UNIT_S, ASH_ATTR_NULLABLE,
	 .stored = "seconds_left"},
	{0},
};
/* clang-format on */

static bool read_work(struct v1_call *c)
{
	json_t *items;

	if (!gw_load_current_sample(c->r))
		return false;
	items = json_array();
	for (size_t i = 0; i < c->r->sample->status->n_work; i++)
		json_array_append_new(
			items, ash_attrs_read(v1_work_attrs, c->r->sample->status->work[i], NULL));
	gw_set(c->result, "items", items);
	return true;
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"wait", "Get an operation that waits for a state of the cluster", v1_wait_params,
	 .reads = true, .run = v1_begin_wait, .result = v1_wait_result, .id = "waitForSystem"},
	{"work", "Get the details of all copying between devices", .reads = true, .run = read_work,
	 .result = ASH_ATTRS({"items", ASH_ATTR_OBJECT, "Empty when no work is pending",
			      .flags = ASH_ATTR_LIST, .members = v1_work_attrs}), .id = "getSystemWork"},
	{"io-rates", "Get the I/O rates, with the busiest volumes and SDCs and the slowest devices",
	 v1_io_rates_params, .reads = true, .run = v1_read_io_rates, .result = v1_io_rates_result,
	 .id = "getIoRates"},
	{"inventory", "Get the cluster's objects in one response, even while no MDM leads",
	 v1_inventory_params, .reads = true, .run = v1_read_inventory, .result = v1_inventory_result,
	 .id = "getInventory"},
	{"history", "Get the I/O and capacity that this gateway has recorded", v1_history_params,
	 .reads = true, .run = v1_read_history, .result = v1_history_result, .id = "getHistory"},
	{"parse-value", "Read a typed value, such as 1.5 TiB, as the CLI does", v1_value_params,
	 .reads = true, .run = v1_parse_value, .result = v1_value_result, .id = "parseValue"},
	{"upgrade-plan", "Get what an upgrade would enable, and what blocks it", v1_upgrade_params,
	 "/upgrade.dry_run=1", .reads = true, .finish = v1_show_upgrade, .result = v1_upgrade_result,
	 .id = "getUpgradePlan"},
	{"upgrade", "Irreversibly enable new features; older MDMs and SDSs are refused afterwards",
	 v1_upgrade_params, "/upgrade", .finish = v1_show_upgrade, .result = v1_upgrade_result},
	{"shutdown", "Suspend SDS failover, so that the whole cluster can be stopped; it stops nothing",
	 ASH_ATTRS({"window_seconds", ASH_ATTR_NUMBER, "Time in which to stop all servers",
		    ASH_UNIT_S, ASH_ATTR_ALWAYS_SENT, .min = 1, .max = 86400, ASH_DEFAULT(600),
		    .input = "shutdown.seconds"}),
	 "shutdown.op=BEGIN", ASH_GATE_PLANNED_STOPS, .prepare = name_shutdown,
	 .id = "shutDownSystem"},
	{"cancel-shutdown", "End a pending shutdown and resume failover", NULL, "shutdown.op=CANCEL",
	 ASH_GATE_PLANNED_STOPS, .id = "cancelSystemShutdown"},
	{0},
};
/* clang-format on */

const struct v1_resource v1_system = {
	.table = &ash_system_table,
	.kind = GW_KIND(NONE),
	.singleton = true,
	.describe = describe,
	.patch = V1_ACTION(.help = "Change the system", .request = "rename thresholds"),
	.actions = actions,
};
