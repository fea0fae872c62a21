// SPDX-License-Identifier: MIT
/* Servers, and the operations that the MDM runs. */
#include <string.h>

#include "common/map/agents/operation.h"
#include "common/view/views.h"

/* ---------------------------------------------------------------- servers */

#define DAEMON(kind) PB__DAEMON_KIND__DAEMON_##kind

/* An SDS of the map, an MDM or a target node. */
static bool is_member(const Pb__Daemon *d)
{
	return d->kind <= DAEMON(TARGET) && !d->new_uuid.len;
}

static size_t count_members(const Pb__Server *server, bool up)
{
	size_t count = 0;

	for (size_t i = 0; i < server->n_daemons; i++)
		count += is_member(server->daemons[i]) && server->daemons[i]->up == up;
	return count;
}

static const char *state_of(const Pb__Server *server)
{
	if (count_members(server, false))
		return count_members(server, true) ? "degraded" : "down";
	for (size_t i = 0; i < server->n_daemons && !count_members(server, true); i++)
		if (server->daemons[i]->new_uuid.len)
			return "new";
	return "up";
}

static void add_once(json_t *list, const char *text)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (!strcmp(json_string_value(json_array_get(list, i)), text))
			return;
	if (*text)
		json_array_append_new(list, ash_json_text(text));
}

static const char *release_of(const Pb__Daemon *d)
{
	return d->machine ? d->machine->release : "";
}

static json_t *releases(const struct ash_subject *s)
{
	const Pb__Server *server = s->stored;
	json_t *list = json_array();

	for (size_t i = 0; i < server->n_daemons; i++)
		if (server->daemons[i]->kind != DAEMON(CLIENT))
			add_once(list, *release_of(server->daemons[i])
					       ? release_of(server->daemons[i])
					       : "unknown");
	return list;
}

static json_t *addresses(const struct ash_subject *s)
{
	const Pb__Server *server = s->stored;
	json_t *list = json_array();

	for (size_t i = 0; i < server->n_daemons; i++)
		add_once(list, server->daemons[i]->address);
	return list;
}

static json_t *names_of(const Pb__Server *server, Pb__DaemonKind first, Pb__DaemonKind last)
{
	json_t *list = json_array();

	for (size_t i = 0; i < server->n_daemons; i++)
		if (server->daemons[i]->kind >= first && server->daemons[i]->kind <= last)
			add_once(list, server->daemons[i]->name);
	return list;
}

static json_t *roles(const struct ash_subject *s)
{
	static const char *const names[] = {
		"sds", "mdm", "target-node", "gateway", "replication-daemon", "client"};
	const Pb__Server *server = s->stored;
	json_t *list = json_array();

	for (size_t i = 0; i < server->n_daemons; i++)
		if ((unsigned)server->daemons[i]->kind <= DAEMON(CLIENT))
			add_once(list, names[server->daemons[i]->kind]);
	return list;
}

ASH_GET_TEXT(state, Pb__Server, state_of(o));
ASH_GET(sds_names, Pb__Server, names_of(o, DAEMON(SDS), DAEMON(SDS)));
ASH_GET(mdm_names, Pb__Server, names_of(o, DAEMON(MDM), DAEMON(MDM)));
ASH_GET(other_names, Pb__Server, names_of(o, DAEMON(TARGET), DAEMON(CLIENT)));
ASH_GET_NUMBER(members_up, Pb__Server, count_members(o, true));
ASH_GET_NUMBER(members_down, Pb__Server, count_members(o, false));
ASH_GET(held, Pb__Server, json_boolean(o->hold));

ASH_GET_TEXT(daemon_state, Pb__Daemon, o->new_uuid.len ? "not-added" : o->up ? "up" : "down");
ASH_GET(daemon_release, Pb__Daemon, ash_json_nonempty(release_of(o)));
ASH_GET(daemon_object, Pb__Daemon,
	ash_json_id(o->kind == DAEMON(GATEWAY) || o->kind == DAEMON(SDR) ? 0 : o->id));

ASH_GET(maintenance, Pb__Server, json_boolean(o->hold && o->hold->maintenance));

/* clang-format off */
static const struct ash_attr daemon[] = {
	{"kind", ASH_ATTR_CHOICE, "The program",
	 .choices = "sds|mdm|target-node|gateway|replication-daemon|client", .stored = "kind"},
	{"name", ASH_ATTR_TEXT, "Of its SDS, MDM, SDC or credential", .stored = "name"},
	{"object_id", ASH_ATTR_ID, "Its SDS, MDM or SDC", .flags = ASH_ATTR_NULLABLE,
	 .get = daemon_object, .cli = "object_id"},
	{"state", ASH_ATTR_CHOICE, "not-added: an SDS that runs, but is not part of the cluster",
	 .choices = "up|down|not-added", .get = daemon_state},
	{"release", ASH_ATTR_TEXT, "What it runs, or ran last; null before 0.5.0",
	 .flags = ASH_ATTR_NULLABLE, .get = daemon_release},
	{"address", ASH_ATTR_TEXT, "Its IP address", .flags = ASH_ATTR_NULLABLE, .stored = "address"},
	{0},
};

static const struct ash_attr server[] = {
	{"name", ASH_ATTR_TEXT, "Its hostname, or its address if no daemon reports one",
	 .flags = ASH_ATTR_FILTER, .stored = "name"},
	{"state", ASH_ATTR_CHOICE,
	 "Of its SDSs, MDMs and target nodes. new: its SDS is not part of the cluster",
	 .choices = "up|degraded|down|new", .get = state},
	{"addresses", ASH_ATTR_TEXT, "Of its daemons", .flags = ASH_ATTR_LIST, .get = addresses},
	{"releases", ASH_ATTR_TEXT, "Of its daemons; unknown before 0.5.0", .flags = ASH_ATTR_LIST,
	 .get = releases},
	{"daemons", ASH_ATTR_OBJECT, "What runs on it", .flags = ASH_ATTR_LIST, .members = daemon,
	 .stored = "daemons"},
	{"by_address", ASH_ATTR_BOOL, "Some daemons report no machine, and are grouped by their address",
	 .stored = "by_address"},
	{"cloned", ASH_ATTR_BOOL, "Several machines have its /etc/machine-id", .stored = "cloned"},
	{"held", ASH_ATTR_BOOL, "It may be stopped, and counts as absent in safety checks", .get = held,
	 ASH_GAUGE("held", "1 while the server is held")},
	{"maintenance", ASH_ATTR_BOOL, "It is held for maintenance, until exit-maintenance",
	 .get = maintenance, ASH_GAUGE("maintenance", "1 while the server is in maintenance")},
	{"hold_seconds_left", ASH_ATTR_NUMBER, "Until the hold expires", ASH_UNIT_S, ASH_ATTR_NULLABLE,
	 .stored = "hold.left_s"},
	{"held_by", ASH_ATTR_TEXT, "Such as user:alice", .flags = ASH_ATTR_NULLABLE,
	 .stored = "hold.held_by"},
	{"hold_reason", ASH_ATTR_TEXT, "As given with the hold", .flags = ASH_ATTR_NULLABLE,
	 .stored = "hold.reason"},
	{"cluster_operation_id", ASH_ATTR_ID, "The unfinished operation that works on it",
	 .flags = ASH_ATTR_NULLABLE, .stored = "operation", .cli = "operation"},
	{ASH_CLI_ONLY("roles", TEXT), .flags = ASH_ATTR_LIST, .get = roles},
	{ASH_CLI_ONLY("sds", TEXT), .flags = ASH_ATTR_LIST, .get = sds_names},
	{ASH_CLI_ONLY("mdm", TEXT), .flags = ASH_ATTR_LIST, .get = mdm_names},
	{ASH_CLI_ONLY("others", TEXT), .flags = ASH_ATTR_LIST, .get = other_names},
	{ASH_GAUGE_ONLY("daemons{state=up}", "SDSs, MDMs and target nodes of the server"),
	 .get = members_up},
	{ASH_GAUGE_ONLY("daemons{state=down}", NULL), .get = members_down},
	{0},
};

ASH_VIEW(ash_server_view, server, .list = ASH_LIST(status, servers), .id = "id",
	 .metric = "server", .labels = "server=$name",
	 .table = {"server", "servers", "A machine that runs daemons of the cluster",
		   &pb__server__descriptor});
/* clang-format on */

/* ---------------------------------------------------------------- operations */

static const char *step_state_of(const Pb__Operation *op, const Pb__OperationStep *step)
{
	if (step->state == ASH_STEP_STATE(MANUAL))
		return "manual";
	if (step->state >= ASH_STEP_STATE(DONE))
		return step->state == ASH_STEP_STATE(DONE) ? "done" : "skipped";
	if (step != ash_operation_step(op))
		return "pending";
	/* A rolling operation returns to the start of the server's turn. */
	if (op->error_code && (!ash_operation_is_rolling(op) || strstr(op->reason, step->text)))
		return "refused";
	return op->state == ASH_PROCEDURE_STATE(RUNNING) ? "running" : "stopped";
}

ASH_GET_TEXT(step_state, Pb__OperationStep, step_state_of(s->object, o));
ASH_GET(number, Pb__Operation, json_sprintf("%llu", (unsigned long long)o->id));
ASH_GET_NUMBER(steps_done, Pb__Operation, ash_operation_steps_done(o));
ASH_GET_NUMBER(step_count, Pb__Operation, o->n_steps);
ASH_GET_NUMBER(paused, Pb__Operation, o->state == ASH_PROCEDURE_STATE(PAUSED));
ASH_GET(current_step, Pb__Operation,
	ash_json_nonempty(ash_operation_step(o) ? ash_operation_step(o)->text : ""));
ASH_GET(new_device, Pb__Operation,
	ash_json_id(o->kind == ASH_PROCEDURE(DEVICE_REPLACEMENT) ? ash_operation_new_device(o)
								 : 0));
ASH_GET(progress, Pb__Operation, json_sprintf("%zu/%zu", ash_operation_steps_done(o), o->n_steps));

/* clang-format off */
static const struct ash_attr step[] = {
	{"description", ASH_ATTR_TEXT, "For people", .stored = "text"},
	{"state", ASH_ATTR_CHOICE,
	 "stopped: the operation was paused or cancelled here. manual: left to the administrator",
	 .choices = "pending|running|done|skipped|refused|stopped|manual", .get = step_state},
	{"note", ASH_ATTR_TEXT, "Why it was skipped, or how to take it manually",
	 .flags = ASH_ATTR_NULLABLE, .stored = "note"},
	{"server_id", ASH_ATTR_ID, "The server that it acts on", .flags = ASH_ATTR_NULLABLE,
	 .stored = "server", .cli = "server_id"},
	{"ended_unix_ms", ASH_ATTR_NUMBER, "When it was done", ASH_UNIT_UNIX_MS, ASH_ATTR_NULLABLE,
	 .stored = "ended_unix_ms", .cli = "ended"},
	{0},
};

static const struct ash_attr operation[] = {
	{"kind", ASH_ATTR_CHOICE, "What it does",
	 .choices = "device-replacement|server-replacement|restart|upgrade|maintenance-entry|maintenance-exit|"
		    "server-removal", .stored = "kind"},
	{"state", ASH_ATTR_CHOICE, "The last three are final",
	 .choices = "running|paused|succeeded|failed|cancelled", .stored = "state"},
	{"subject_id", ASH_ATTR_ID, "The device or server that it works on", .flags = ASH_ATTR_NULLABLE,
	 .stored = "subject", .cli = "subject_id"},
	{"subject", ASH_ATTR_TEXT, "Its name at the start, or the servers that are restarted", .stored = "subject_name"},
	{"replacement", ASH_ATTR_TEXT, "The path of the new disk, the new server, or the release",
	 .flags = ASH_ATTR_NULLABLE, .stored = "replacement"},
	{"new_device_id", ASH_ATTR_ID, "The device that a device replacement has added",
	 .flags = ASH_ATTR_NULLABLE, .get = new_device, .cli = "new_device_id"},
	{"steps_done", ASH_ATTR_NUMBER, "Steps that are done or skipped", .get = steps_done,
	 ASH_GAUGE("steps_done", "Steps of an unfinished operation that are done")},
	{"step_count", ASH_ATTR_NUMBER, "All steps", .get = step_count,
	 ASH_GAUGE("steps", "All steps of an unfinished operation")},
	{"step", ASH_ATTR_TEXT, "The first step that is not done", .flags = ASH_ATTR_NULLABLE,
	 .get = current_step},
	{"waiting", ASH_ATTR_TEXT, "What that step waits for", .flags = ASH_ATTR_NULLABLE,
	 .stored = "waiting"},
	{"reason", ASH_ATTR_TEXT, "Why it is paused, has failed or was cancelled",
	 .flags = ASH_ATTR_NULLABLE, .stored = "reason"},
	{"started_by", ASH_ATTR_TEXT, "Such as user:alice", .stored = "started_by"},
	{"started_unix_ms", ASH_ATTR_NUMBER, "Its start", ASH_UNIT_UNIX_MS, .stored = "started_unix_ms",
	 .cli = "started"},
	{"ended_unix_ms", ASH_ATTR_NUMBER, "Its end", ASH_UNIT_UNIX_MS, ASH_ATTR_NULLABLE,
	 .stored = "ended_unix_ms", .cli = "ended"},
	{"steps", ASH_ATTR_OBJECT, "In order", .flags = ASH_ATTR_LIST, .members = step,
	 .stored = "steps"},
	{ASH_CLI_ONLY("progress", TEXT), .get = progress},
	{"number", ASH_ATTR_TEXT, .only = ASH_METRICS, .get = number},
	{ASH_GAUGE_ONLY("paused", "1 while the operation is paused"), .get = paused},
	{0},
};

ASH_VIEW(ash_operation_view, operation, .list = ASH_LIST(status, operations), .id = "id",
	 .metric = "operation", .labels = "operation=$number kind=$kind subject=$subject",
	 .table = {"cluster-operation", "cluster-operations",
		   "A procedure that the MDM runs step by step, across leader changes",
		   &pb__operation__descriptor});
/* clang-format on */
