// SPDX-License-Identifier: MIT
#include <string.h>

#include "gateway/v1/resources/inventory.h"
#include "gateway/v1/resources/storage.h"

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
		enum ash_cause cause = ash_cause_of(ASH_MESSAGE_EVENT, e->cause, e->message);

		if (!strcmp(e->code, "SHUTDOWN_ENDED"))
			return v1_set_state(
				p, cause == ASH_CAUSE_SDS_STARTED ? V1_SUCCEEDED : V1_FAILED, "%s",
				e->message);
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

static bool read_work(struct v1_call *c)
{
	if (!gw_load_current_sample(c->r))
		return false;
	gw_set(c->result, "items", ash_view_list(&ash_work_view, v1_facts(c), ASH_API));
	return true;
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"wait", "Get an operation that waits for a state of the cluster", v1_wait_params,
	 .reads = true, .run = v1_begin_wait, .result = v1_wait_result, .id = "waitForSystem"},
	{"work", "Get the details of all copying between devices", .reads = true, .run = read_work,
	 .result = ASH_ATTRS({"items", ASH_ATTR_OBJECT, "Empty when no work is pending",
			      .flags = ASH_ATTR_LIST, .members = ash_work_fields}), .id = "getSystemWork"},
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
	V1_VIEW(ash_system_view),
	.kind = GW_KIND(NONE),
	.singleton = true,
	.patch = V1_ACTION(.help = "Change the system", .request = "rename thresholds marking"),
	.actions = actions,
};
