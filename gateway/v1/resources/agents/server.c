// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/agents/server.h"

#include <inttypes.h>
#include <string.h>

#include "common/map/agents/operation.h"
#include "gateway/v1/resources/storage.h"

#define HOLD_MAX_S (7 * 86400)
#define DISKS_MAX 128
#define ADDRESSES_MAX 16
#define NAMES_MAX 512

/* ---------------------------------------------------------------- cluster operations */

/* The status has only the unfinished ones. */
static bool load_operations(struct v1_call *c, struct gw_table *table)
{
	bool asks = !c->from_sample && v1_features(c) & ASH_GATE_SERVERS;
	Pb__Reply *reply = asks ? v1_query(c, "/query.what=operations") : NULL;
	const Pb__QueryReply *q = reply ? reply->query : c->r->sample->status;

	if (asks && !reply)
		return false;
	v1_insert_all(table, &ash_operation_view, &(struct ash_facts){.status = q});
	ash_pb_free(reply);
	return true;
}

static bool poll_operation(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const struct gw_table *table = v1_objects(c, &v1_cluster_operation);
	const struct gw_object *o = table ? gw_table_find(table, id) : NULL;
	const Pb__Operation *op = o ? o->pb : NULL;
	const Pb__OperationStep *step = op ? ash_operation_step(op) : NULL;

	if (!op)
		return table &&
		       v1_set_state(p, V1_FAILED, "operation %" PRIu64 " is not stored", id);
	*p = (struct v1_progress){.state = V1_SUCCEEDED,
				  .done = ash_operation_steps_done(op),
				  .total = op->n_steps,
				  .unit = "steps"};
	if (op->state == ASH_PROCEDURE_STATE(CANCELLED))
		return v1_set_state(p, V1_FAILED, "cancelled: %s", op->reason);
	if (op->state == ASH_PROCEDURE_STATE(PAUSED) || op->state == ASH_PROCEDURE_STATE(FAILED))
		return v1_set_state(p, ash_operation_has_ended(op) ? V1_FAILED : V1_PAUSED, "%s",
				    op->reason);
	return !step || v1_set_state(p, V1_RUNNING, "%s%s%s", step->text, *op->waiting ? ": " : "",
				     op->waiting);
}

static bool list_unfinished(struct v1_call *c)
{
	const Pb__QueryReply *status = c->r->sample->status;

	for (size_t i = 0; i < status->n_operations; i++)
		if (!v1_list_operation(c, &v1_cluster_operation_run, status->operations[i]->id, 0))
			return false;
	return true;
}

const struct v1_operation v1_cluster_operation_run = {"cluster-operation", "cluster-operation",
						      poll_operation, list_unfinished};

bool v1_name_cluster_operation(struct v1_call *c)
{
	return v1_started(c, &v1_cluster_operation_run, c->created, 0);
}

/* clang-format off */
static const struct v1_action operation_actions[] = {
	{"pause", "Start no further step; a drain or rebuild that has begun continues", NULL,
	 "operation.op=OPERATION_PAUSE operation.operation=$id", ASH_GATE_SERVERS},
	{"resume", "Continue a paused operation; a refused step is tried again", NULL,
	 "operation.op=OPERATION_RESUME operation.operation=$id", ASH_GATE_SERVERS,
	 .finish = v1_name_cluster_operation},
	{"cancel", "End an operation and its drain; steps that are done stay", NULL,
	 "operation.op=OPERATION_CANCEL operation.operation=$id", ASH_GATE_SERVERS},
	{0},
};
/* clang-format on */

const struct v1_resource v1_cluster_operation = {
	V1_VIEW(ash_operation_view),
	.load = load_operations,
	.actions = operation_actions,
};

/* ---------------------------------------------------------------- servers */

static bool load_servers(struct v1_call *c, struct gw_table *table)
{
	if (!c->from_sample && !gw_load_current_sample(c->r))
		return false;
	v1_insert_all(table, &ash_server_view, &(struct ash_facts){.status = c->r->sample->status});
	return true;
}

/* A refusal is an answer here, not an error. */
static bool ask_can_stop(struct v1_call *c)
{
	Pb__Request *req = v1_request(c, "server.op=SERVER_CAN_STOP server.server=$id");
	struct ash_error err;
	Pb__Reply *reply = gw_call(c->r, req, &err);
	bool answered = reply || err.code == ASH_E_IN_USE;

	gw_set(c->result, "can_stop", json_boolean(reply));
	gw_set(c->result, "reason", ash_json_nonempty(reply ? "" : err.message));
	gw_set(c->result, "effects",
	       ash_json_nonempty(reply && reply->admin ? reply->admin->note : ""));
	ash_pb_free(reply);
	ash_pb_free(req);
	return answered || v1_fail_refused(c, &err);
}

static bool show_plan(struct v1_call *c)
{
	char *rest = c->reply->admin->note, *line;
	json_t *steps = json_array();

	while (*c->reply->admin->note && (line = strsep(&rest, "\n")))
		json_array_append_new(steps, gw_json_text(line));
	json_object_del(c->result, "note");
	gw_set(c->result, "steps", steps);
	return true;
}

/* clang-format off */
#define DEVICE_OF_OLD \
	{"device_id", ASH_ATTR_ID, "A device of the old server", .flags = ASH_ATTR_REQUIRED, \
	 .refers = "device", .stored = "device"}
#define ADDRESS(name, help) \
	{name, ASH_ATTR_TEXT, help, .flags = ASH_ATTR_REQUIRED, .min = 1, .max = 63, .stored = (name)}

static const struct ash_attr new_disk[] = {
	DEVICE_OF_OLD,
	{"path", ASH_ATTR_TEXT, "Of an empty disk in the new server", .flags = ASH_ATTR_REQUIRED,
	 .min = 1, .max = 255, .stored = "path"},
	{0},
};

static const struct ash_attr moved_disk[] = {
	DEVICE_OF_OLD,
	{"path", ASH_ATTR_TEXT, "Its path in the new server; unchanged if absent", .min = 1, .max = 255,
	 .stored = "path"},
	{0},
};

#define CACHE_OF_OLD \
	{"cache_id", ASH_ATTR_ID, "A cache of the old server", .flags = ASH_ATTR_REQUIRED, \
	 .refers = "cache", .stored = "cache"}

static const struct ash_attr new_cache[] = {
	CACHE_OF_OLD,
	{"path", ASH_ATTR_TEXT, "Of an empty SSD in the new server", .flags = ASH_ATTR_REQUIRED,
	 .min = 1, .max = 255, .stored = "path"},
	{0},
};

static const struct ash_attr moved_cache[] = {
	CACHE_OF_OLD,
	{"path", ASH_ATTR_TEXT, "Its path in the new server; unchanged if absent", .min = 1, .max = 255,
	 .stored = "path"},
	{0},
};

static const struct ash_attr new_address[] = {
	ADDRESS("old_ip", "An extra IP address of the old server's SDS or MDM"),
	ADDRESS("new_ip", "That of the new server on the same network"),
	{0},
};

static const struct ash_attr new_mdm[] = {
	ADDRESS("client_address", "IP:PORT of its --listen"),
	ADDRESS("raft_address", "IP:PORT of its --raft"),
	{0},
};

static const struct ash_attr replace_params[] = {
	{"new_server_id", ASH_ATTR_ID, "The new server, whose daemons are running",
	 .flags = ASH_ATTR_REQUIRED, .refers = "server", .input = "operation.new_server"},
	{"new_disks", ASH_ATTR_OBJECT, "Each is formatted, and added to the pool of its device",
	 .flags = ASH_ATTR_LIST, .max_items = DISKS_MAX, .members = new_disk,
	 .input = "operation.new_disks"},
	{"moved_disks", ASH_ATTR_OBJECT, "Disks that were moved to the new server, with their data",
	 .flags = ASH_ATTR_LIST, .max_items = DISKS_MAX, .members = moved_disk,
	 .input = "operation.moved_disks"},
	{"new_mdm", ASH_ATTR_OBJECT, "The new MDM; if absent, the old one's ports on the new server",
	 .members = new_mdm, .input = "operation.mdm"},
	{"new_caches", ASH_ATTR_OBJECT, "Each is formatted, and serves the successors of its cache's devices",
	 .flags = ASH_ATTR_LIST, .max_items = DISKS_MAX, .members = new_cache,
	 .input = "operation.new_caches"},
	{"moved_caches", ASH_ATTR_OBJECT, "SSDs that were moved with their disks",
	 .flags = ASH_ATTR_LIST, .max_items = DISKS_MAX, .members = moved_cache,
	 .input = "operation.moved_caches"},
	{"new_addresses", ASH_ATTR_OBJECT, "The extra addresses of the new SDS and MDM",
	 .flags = ASH_ATTR_LIST, .max_items = ADDRESSES_MAX, .members = new_address,
	 .input = "operation.new_addresses"},
	{"new_target_node_id", ASH_ATTR_ID, "The SDC of the new server's ashlar-sdt", .refers = "sdc",
	 .input = "operation.new_target_node"},
	{"force", ASH_ATTR_BOOL, "Overwrite a file system or other signature on the new disks and SSDs",
	 ASH_DEFAULT(false), .input = "operation.force"},
	{0},
};

#define ROLLING_PARAMS \
	{"names", ASH_ATTR_TEXT, "Of agents; if absent, all", .flags = ASH_ATTR_LIST, .min = 1, .max = 63, \
	 .max_items = NAMES_MAX, .input = "operation.servers"}, \
	{"settle_seconds", ASH_ATTR_NUMBER, "How long each server must stay healthy before the next", \
	 ASH_UNIT_S, .max = 86400, ASH_DEFAULT(60), .label = "Settling time", \
	 .input = "operation.settle_s"}

static const struct ash_attr restart_params[] = {ROLLING_PARAMS, {0}};

static const struct ash_attr upgrade_params[] = {
	ROLLING_PARAMS,
	{"release", ASH_ATTR_TEXT, "The version in the uploaded manifest, such as 0.5.1-1. Each server "
	 "first installs that release. It needs the role Administrator", .min = 1, .max = 47,
	 .input = "operation.release"},
	{0},
};

#define REPLACE "operation.op=OPERATION_REPLACE_SERVER operation.old_server=$id"
#define REMOVE "operation.op=OPERATION_REMOVE_SERVER operation.old_server=$id"
#define FLAG(name, help, field) {name, ASH_ATTR_BOOL, help, ASH_DEFAULT(false), .input = (field)}

static const struct ash_attr enter_params[] = {
	FLAG("protected", "Build an extra replica of its data first", "operation.protect"),
	FLAG("force", "Even if another fault unit is in maintenance", "operation.force"),
	{0},
};

static const struct ash_attr exit_params[] = {
	FLAG("force", "Do not wait for its daemons; a missing SDS is rebuilt elsewhere", "operation.force"),
	{0},
};

static const struct ash_attr remove_params[] = {
	FLAG("force", "Remove its SDS without draining; its PGs become degraded", "operation.force"),
	{0},
};

static const struct v1_action server_actions[] = {
	{"can-stop", "Check whether all data, the MDM quorum and all targets stay available without it",
	 .feature = ASH_GATE_SERVERS, .reads = true, .run = ask_can_stop, .id = "checkServerStop",
	 .result = ASH_ATTRS({"can_stop", ASH_ATTR_BOOL, "The answer, which only a hold keeps true"},
			     {"reason", ASH_ATTR_TEXT, "Why not", .flags = ASH_ATTR_NULLABLE},
			     {"effects", ASH_ATTR_TEXT, "What else stops with it, such as clients",
			      .flags = ASH_ATTR_NULLABLE})},
	{"hold", "Check that it can stop, and count it as absent in all safety checks; or renew that",
	 ASH_ATTRS({"seconds", ASH_ATTR_NUMBER, "The hold expires after this time", ASH_UNIT_S,
		    ASH_ATTR_REQUIRED, .min = 1, .max = HOLD_MAX_S, .label = "Duration",
		    .input = "server.hold_s"},
		   {"reason", ASH_ATTR_TEXT, "Shown with the hold", .max = 200, .input = "server.reason"}),
	 "server.op=SERVER_HOLD server.server=$id", ASH_GATE_SERVERS},
	{"release", "End its hold, if it has one", NULL, "server.op=SERVER_RELEASE server.server=$id",
	 ASH_GATE_SERVERS},
	{"replace", "Put a new server in its place; it may be dead", replace_params, REPLACE,
	 ASH_GATE_SERVERS, .finish = v1_name_cluster_operation, .returns = &v1_cluster_operation},
	{"plan-replacement", "List the steps of a replacement; refused as its start would be",
	 replace_params, REPLACE " operation.dry_run=1", ASH_GATE_SERVERS, .finish = show_plan,
	 .result = ASH_ATTRS({"steps", ASH_ATTR_TEXT, "In order", .flags = ASH_ATTR_LIST}),
	 .id = "planServerReplacement"},
	{"enter-maintenance", "Hold it, and move I/O, targets and the MDM leadership off it; it can be "
	 "stopped when the operation succeeds", enter_params,
	 "operation.op=OPERATION_ENTER_MAINTENANCE operation.old_server=$id", ASH_GATE_OPERATORS,
	 .finish = v1_name_cluster_operation, .returns = &v1_cluster_operation,
	 .id = "enterServerMaintenance"},
	{"exit-maintenance", "Wait for its daemons, return it to service, and resynchronize its replicas",
	 exit_params, "operation.op=OPERATION_EXIT_MAINTENANCE operation.old_server=$id",
	 ASH_GATE_OPERATORS, .finish = v1_name_cluster_operation, .returns = &v1_cluster_operation,
	 .id = "exitServerMaintenance"},
	{"remove", "Move its data and its MDM to other servers, and revoke its daemons; it may be dead",
	 remove_params, REMOVE, ASH_GATE_OPERATORS, .finish = v1_name_cluster_operation,
	 .returns = &v1_cluster_operation},
	{"plan-removal", "List the steps of a removal", remove_params, REMOVE " operation.dry_run=1",
	 ASH_GATE_OPERATORS, .finish = show_plan,
	 .result = ASH_ATTRS({"steps", ASH_ATTR_TEXT, "In order", .flags = ASH_ATTR_LIST}),
	 .id = "planServerRemoval"},
	{"restart", "Restart the daemons of the servers that have agents, one server at a time",
	 restart_params, "operation.op=OPERATION_RESTART", ASH_GATE_AGENTS, .collection = true,
	 .finish = v1_name_cluster_operation, .returns = &v1_cluster_operation, .id = "restartServers"},
	{"upgrade", "Install a release if one is given, and restart outdated daemons, server by server",
	 upgrade_params, "operation.op=OPERATION_UPGRADE", ASH_GATE_AGENTS, .collection = true,
	 .finish = v1_name_cluster_operation, .returns = &v1_cluster_operation, .id = "upgradeServers"},
	{0},
};
/* clang-format on */

const struct v1_resource v1_server = {
	V1_VIEW(ash_server_view),
	.load = load_servers,
	.actions = server_actions,
};
