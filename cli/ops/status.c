// SPDX-License-Identifier: MIT
/* ashlar status: is all well, and if not, why. */
#include <string.h>

#include "cli/core/cli.h"
#include "cli/replication/replication.h"
#include "cli/security/security.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/size.h"

const char *cli_health_name(Pb__Health health)
{
	switch (health) {
	case PB__HEALTH__HEALTH_OK:
		return "ok";
	case PB__HEALTH__HEALTH_DEGRADED:
		return "degraded";
	default:
		return "failed";
	}
}

static json_t *capacity(const Pb__CapacityUse *c)
{
	static const Pb__CapacityUse none = PB__CAPACITY_USE__INIT;

	c = c ? c : &none;
	return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "raw",
			 cli_json_number(c->raw), "spare", cli_json_number(c->spare), "used",
			 cli_json_known(!c->untold, c->used), "usable", cli_json_number(c->usable),
			 "free", cli_json_known(!c->untold, c->free), "provisioned",
			 cli_json_number(c->provisioned), "spare_spent",
			 cli_json_number(c->spare_spent), "reserved_thick",
			 cli_json_known(!c->untold, c->reserved_thick), "reserved_migration",
			 cli_json_known(!c->untold, c->reserved_migration));
}

static json_t *resync(const Pb__QueryReply *q)
{
	uint64_t done = 0, left = 0;

	for (size_t i = 0; i < q->n_resync; i++) {
		done += q->resync[i]->done;
		left += q->resync[i]->left;
	}
	return json_pack("{s:I, s:o, s:o}", "pgs", (json_int_t)q->n_resync, "done",
			 cli_json_number(done), "left", cli_json_number(left));
}

static json_t *merges(const Pb__QueryReply *q)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < q->n_merges; i++)
		json_array_append_new(rows, cli_merge_object.row(NULL, q->merges[i]));
	return rows;
}

uint32_t cli_one_copy(const Pb__QueryReply *q)
{
	uint32_t n = q->degraded_pgs;

	for (size_t i = 0; i < q->n_pools; i++)
		n += q->pools[i]->maintenance_pgs;
	return n;
}

static json_t *reason_detail(const char *code, Pb__Health severity, const char *object,
			     const char *message)
{
	return json_pack("{s:o, s:s, s:o, s:o}", "code", cli_json_text(code), "severity",
			 severity == PB__HEALTH__HEALTH_OK ? "warning" : cli_health_name(severity),
			 "object", *object ? cli_json_text(object) : json_null(), "message",
			 cli_json_text(message));
}

/* An MDM from before reason codes sends only the messages. */
static json_t *reason_details(const Pb__QueryReply *q)
{
	json_t *details = json_array();

	for (size_t i = 0; i < q->n_reasons; i++) {
		const Pb__ReasonDetail *d = i < q->n_reason_details ? q->reason_details[i] : NULL;

		json_array_append_new(
			details, d ? reason_detail(d->code, d->severity, d->object, q->reasons[i])
				   : reason_detail("UNKNOWN", q->health, "", q->reasons[i]));
	}
	return details;
}

static json_t *to_json(const Pb__QueryReply *q)
{
	json_t *reasons = json_array();

	for (size_t i = 0; i < q->n_reasons; i++)
		json_array_append_new(reasons, cli_json_text(q->reasons[i]));
	return json_pack("{s:s, s:o, s:o, s:I, s:I, s:o, s:o, s:I, s:o, s:o, s:o, s:o}", "health",
			 cli_health_name(q->health), "reasons", reasons, "reason_details",
			 reason_details(q), "pgs", (json_int_t)q->pgs, "degraded_pgs",
			 (json_int_t)q->degraded_pgs, "one_copy_pgs",
			 cli_json_number(cli_one_copy(q)), "maintenance_pgs",
			 cli_json_number(cli_one_copy(q) - q->degraded_pgs), "failed_pgs",
			 (json_int_t)q->failed_pgs, "capacity", capacity(q->capacity), "resync",
			 resync(q), "work", cli_work(q), "leader", cli_json_text(q->leader));
}

static const struct cli_col cols[] = {
	{"Health", "health", CLI_COL_TEXT},
	{"MDM leader", "leader", CLI_COL_TEXT},
	{"Placement groups", "pgs", CLI_COL_NUMBER},
	{"  degraded", "degraded_pgs", CLI_COL_NUMBER},
	{"  in maintenance", "maintenance_pgs", CLI_COL_NUMBER},
	{"  unavailable", "failed_pgs", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col capacity_cols[] = {
	{"Raw capacity", "raw", CLI_COL_SIZE},
	{"  spare", "spare", CLI_COL_SIZE},
	{"Usable capacity ", "usable", CLI_COL_SIZE},
	{"  used", "used", CLI_COL_SIZE},
	{"  free", "free", CLI_COL_SIZE},
	{"  provisioned", "provisioned", CLI_COL_SIZE},
	{0},
};

/* As wide as those above: one block for the eye. */
static const struct cli_col resync_cols[] = {
	{"Resynchronizing ", "pgs", CLI_COL_NUMBER},
	{"  done", "done", CLI_COL_SIZE},
	{"  left", "left", CLI_COL_SIZE},
	{0},
};

/* Not among the reasons: scripts expect those of a healthy cluster to be empty. */
static void warn_unless_enforced(FILE *out, const char *mode)
{
	if (mode && strcmp(mode, "enforced") != 0)
		fprintf(out,
			"Security is %s: anyone who reaches the cluster can manage it and read its data;\nsee `ashlar security --help`.\n",
			mode);
}

static void for_people(const struct cli_args *a, const json_t *status)
{
	const json_t *reasons = json_object_get(status, "reasons"), *item;
	const json_t *resync = json_object_get(status, "resync");
	size_t i;

	cli_fields(a->out, status, cols);
	cli_fields(a->out, json_object_get(status, "capacity"), capacity_cols);
	if (json_integer_value(json_object_get(resync, "pgs")))
		cli_fields(a->out, resync, resync_cols);
	if (json_array_size(json_object_get(status, "work"))) {
		fputs("Rebuild and rebalance:\n", a->out);
		cli_table(a->out, json_object_get(status, "work"), cli_work_cols);
	}
	if (json_array_size(json_object_get(status, "merges"))) {
		fputs("Snapshot merges:\n", a->out);
		cli_table(a->out, json_object_get(status, "merges"), cli_merge_object.cols);
	}
	if (json_array_size(json_object_get(status, "replication"))) {
		fputs("Replication:\n", a->out);
		cli_table(a->out, json_object_get(status, "replication"), cli_replication_cols);
	}
	if (json_array_size(reasons))
		fputs("Warnings:\n", a->out);
	json_array_foreach(reasons, i, item) cli_line(a->out, "  - ", json_string_value(item));
	warn_unless_enforced(a->out, json_string_value(json_object_get(status, "security")));
}

/* An MDM that does not lead hears nothing from the servers: what it has is the map. */
static void as_known_without_leader(json_t *status, const struct ash_error *no_leader)
{
	static const char *const unknown[] = {"used", "free"};
	/* Its map may be old: who waits for a 0 before the next restart must not find one here. */
	static const char *const old[] = {"degraded_pgs", "one_copy_pgs", "maintenance_pgs",
					  "failed_pgs"};
	json_t *reasons = json_object_get(status, "reasons");

	for (size_t i = 0; i < sizeof(unknown) / sizeof(unknown[0]); i++)
		json_object_set_new(json_object_get(status, "capacity"), unknown[i], json_null());
	for (size_t i = 0; i < sizeof(old) / sizeof(old[0]); i++)
		json_object_set_new(status, old[i], json_null());
	json_object_del(status, "resync");
	json_object_del(status, "work");
	json_object_del(status, "merges");
	if (!strcmp(json_string_value(json_object_get(status, "health")), "ok"))
		json_object_set_new(status, "health", json_string("degraded"));
	json_array_insert_new(
		reasons, 0,
		json_string("no MDM leader is reachable: configuration changes and SDS "
			    "failover are suspended"));
	json_array_insert_new(json_object_get(status, "reason_details"), 0,
			      reason_detail("MDM_NO_LEADER", PB__HEALTH__HEALTH_DEGRADED, "",
					    json_string_value(json_array_get(reasons, 0))));
	json_object_set_new(status, "error", cli_json_error(no_leader));
}

static int status(const struct cli_args *a)
{
	struct ash_error err, no_leader;
	Pb__Reply *reply = cli_query_any(a, "status", &no_leader, &err);
	json_t *value;
	int code;

	if (!reply)
		return cli_fail(a, &err);
	value = to_json(reply->query);
	json_object_set_new(value, "merges", merges(reply->query));
	json_object_set_new(value, "replication", cli_replication_rows(reply->query->replication));
	if (reply->query->map && reply->query->map->system)
		json_object_set_new(value, "security",
				    json_string(cli_security_mode_name(
					    reply->query->map->system->security_mode)));
	pb__reply__free_unpacked(reply, NULL);
	if (ash_failed(&no_leader)) {
		as_known_without_leader(value, &no_leader);
		cli_line(stderr, "ashlar: ", no_leader.message);
	}
	if (a->json) {
		code = cli_show_json(a, value);
	} else {
		for_people(a, value);
		json_decref(value);
		code = cli_written(a);
	}
	return code ? code : ash_code_exit(no_leader.code);
}

const struct cli_verb cli_status_verbs[] = {
	{"status", "", "Show cluster health, capacity and warnings",
	 "The exit code shows whether the MDM leader answered, not the health. Scripts should use\n"
	 "`ashlar wait`, or \"health\" and \"reason_details\" in the JSON output. Without a leader, any\n"
	 "MDM reports its last known state and the exit code is 3.",
	 "ashlar status --json", NULL, status, NULL},
	{0},
};
