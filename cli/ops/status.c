// SPDX-License-Identifier: MIT
/* ashlar status: is all well, and if not, why. */
#include <string.h>

#include "cli/core/states.h"
#include "cli/core/terminal.h"
#include "cli/drill/stored.h"
#include "cli/replication/replication.h"
#include "cli/security/security.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/base/size.h"
#include "common/health/alerts.h"
#include "common/map/iostat/io_summary.h"
#include "common/map/paths/keyring.h"
#include "common/map/wait.h"

#define MAP_MS 3000 /* from an MDM that has just answered without a leader */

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

/* Alerts and replication groups need the map. The status is worth showing even if none arrives. */
static void add_states(const struct cli_args *a, json_t *status, const Pb__QueryReply *q,
		       bool leader)
{
	struct cli_args step = leader ? *a : cli_within(a, MAP_MS);
	struct ash_error err;
	Pb__Reply *reply = q->n_reasons ? cli_query_for_alerts(&step, q, !leader, &err) : NULL;
	const Pb__Map *map = reply ? reply->query->map : NULL;
	struct ash_states *states = ash_states_new(q, map, NULL);
	Pb__Alerts *alerts = ash_alerts_new(q, map, states, leader);
	json_t *list = json_array();

	if (q->n_reasons && !reply)
		cli_line(stderr,
			 "ashlar: warning: the causes of the alerts are unknown: ", err.message);
	json_object_set_new(status, "alerts", list);
	json_object_set_new(status, "replication", cli_replication_rows(q->replication, states));
	for (size_t i = 0; i < alerts->n_alerts; i++)
		json_array_append_new(
			list, ash_view_one(&ash_alert_view, NULL, ASH_CLI, alerts->alerts[i]));
	ash_pb_free(alerts);
	ash_states_free(states);
	ash_pb_free(reply);
}

static json_t *to_json(const Pb__QueryReply *q)
{
	json_t *reasons = json_array();

	for (size_t i = 0; i < q->n_reasons; i++)
		json_array_append_new(reasons, cli_json_text(q->reasons[i]));
	return json_pack(
		"{s:s, s:o, s:o, s:I, s:I, s:o, s:o, s:I, s:o, s:o, s:o, s:o}", "health",
		cli_health_name(q->health), "reasons", reasons, "reason_details", reason_details(q),
		"pgs", (json_int_t)q->pgs, "degraded_pgs", (json_int_t)q->degraded_pgs,
		"one_copy_pgs", cli_json_number(ash_pgs_lacking_replica(q)), "maintenance_pgs",
		cli_json_number(ash_pgs_lacking_replica(q) - q->degraded_pgs), "failed_pgs",
		(json_int_t)q->failed_pgs, "capacity", capacity(q->capacity), "resync", resync(q),
		"work", cli_view_rows(&ash_work_view, q), "leader", cli_json_text(q->leader));
}

static const struct cli_col cols[] = {
	{"Health", "health", CLI_COL_TEXT},
	{"Cluster", "cluster.display", CLI_COL_TEXT},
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

static const struct cli_col sealing_cols[] = {
	{"Sealed data     ", "sealed_bytes", CLI_COL_SIZE},
	{"  raw size", "shard_bytes", CLI_COL_SIZE},
	{"  raw %", "shard_percent", CLI_COL_NUMBER},
	{"  chunks at risk", "at_risk_chunks", CLI_COL_NUMBER},
	{"Hot data", "hot_bytes", CLI_COL_SIZE},
	{0},
};

static const struct cli_col backup_cols[] = {
	{"MDM backup      ", "taken", CLI_COL_TEXT},
	{"  on servers", "server_count", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col reads_cols[] = {
	{"Reads per second", "iops", CLI_COL_NUMBER},
	{"  same host %", "host_percent", CLI_COL_NUMBER},
	{"  same site %", "site_percent", CLI_COL_NUMBER},
	{"  secondary %", "secondary_percent", CLI_COL_NUMBER},
	{0},
};

/* Where the reads of the last second were served. The status is worth showing without it. */
static void add_reads(const struct cli_args *a, json_t *status)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "io-rates", &err);
	struct ash_iostat rates = {0};
	struct ash_io_summary io;

	if (!reply)
		return;
	ash_iostat_load(&rates, reply->query->io, reply->query->n_io);
	io = ash_io_summary(&rates, 0, false);
	json_object_set_new(
		status, "reads",
		json_pack("{s:o, s:o, s:o, s:o}", "iops", cli_json_number(io.read_iops),
			  "host_percent",
			  cli_json_known(io.read_iops, ash_io_read_percent(&io, io.host_read_iops)),
			  "site_percent",
			  cli_json_known(io.read_iops, ash_io_read_percent(&io, io.site_read_iops)),
			  "secondary_percent",
			  cli_json_known(io.read_iops,
					 ash_io_read_percent(&io, io.secondary_read_iops))));
	ash_iostat_done(&rates);
	ash_pb_free(reply);
}

/* Not among the reasons, because nothing is wrong. */
static void add_advice(json_t *status, const Pb__QueryReply *q)
{
	json_auto_t *advice = json_array();

	for (size_t i = 0; i < q->n_pools; i++)
		if (*q->pools[i]->read_advice)
			json_array_append_new(advice, cli_json_text(q->pools[i]->read_advice));
	if (json_array_size(advice))
		json_object_set(status, "advice", advice);
}

/* Not among the reasons: scripts expect those of a healthy cluster to be empty. */
static void warn_unless_enforced(FILE *out, const char *mode)
{
	if (mode && strcmp(mode, "enforced") != 0)
		fprintf(out,
			"Security is %s: anyone who reaches the cluster can manage it and read its data;\nsee `ashlar security --help`.\n",
			mode);
}

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* Each code once, on a line of its own, because scripts match the lines of the messages. */
static void print_codes(FILE *out, const json_t *reasons)
{
	json_auto_t *seen = json_object();
	json_auto_t *line = json_string("");
	const json_t *reason;
	size_t i;

	json_array_foreach(reasons, i, reason)
	{
		const char *code = text_of(reason, "code");
		json_t *before = line;

		if (!code || json_object_get(seen, code))
			continue;
		line = json_sprintf("%s%s%s", json_string_value(before), i ? ", " : "", code);
		json_decref(before);
		json_object_set_new(seen, code, json_true());
	}
	if (json_object_size(seen))
		cli_line(out, "    Codes: ", json_string_value(line));
}

static void print_alert(FILE *out, const json_t *alert)
{
	const char *next = text_of(alert, "next_step"), *by = text_of(alert, "acknowledged_by");
	const json_t *reason;
	char before[32];
	size_t i;

	snprintf(before, sizeof(before), "  [%s] ", text_of(alert, "severity"));
	cli_line(out, before, text_of(alert, "title"));
	json_array_foreach(json_object_get(alert, "reasons"), i, reason)
		cli_line(out, "  - ", text_of(reason, "message"));
	if (next)
		cli_line(out, "    Next step: ", next);
	if (by)
		cli_line(out, "    Acknowledged by ", by);
	print_codes(out, json_object_get(alert, "reasons"));
}

static bool has_blocked_writes(const json_t *alerts)
{
	const json_t *alert, *reason;
	size_t i, j;

	json_array_foreach(alerts, i, alert)
	{
		json_array_foreach(json_object_get(alert, "reasons"), j, reason)
		{
			if (!strcmp(text_of(reason, "code") ?: "", "WRITES_BLOCKED"))
				return true;
		}
	}
	return false;
}

/* Not among the reasons, which are empty in a healthy cluster. */
static void warn_without_recovery_key(FILE *out, const json_t *backup)
{
	if (backup && !text_of(backup, "recovery_key_id"))
		fputs("Warning: the automatic MDM backups lack the users and keys; run `ashlar mdm recovery-key FILE`,\nand keep that file outside the cluster.\n",
		      out);
}

static void for_people(const struct cli_args *a, const json_t *status)
{
	const json_t *alerts = json_object_get(status, "alerts"), *item;
	const json_t *resync = json_object_get(status, "resync");
	size_t i;

	cli_fields(a->out, status, cols);
	cli_fields(a->out, json_object_get(status, "capacity"), capacity_cols);
	if (json_object_get(status, "mdm_backup"))
		cli_fields(a->out, json_object_get(status, "mdm_backup"), backup_cols);
	if (json_object_get(status, "sealing"))
		cli_fields(a->out, json_object_get(status, "sealing"), sealing_cols);
	if (json_integer_value(json_object_get(json_object_get(status, "reads"), "iops")))
		cli_fields(a->out, json_object_get(status, "reads"), reads_cols);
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
	if (json_array_size(alerts))
		fputs("Warnings:\n", a->out);
	json_array_foreach(alerts, i, item) print_alert(a->out, item);
	if (json_integer_value(json_object_get(status, "failed_pgs")) || has_blocked_writes(alerts))
		fputs("For the volumes whose I/O waits, see `ashlar volume list --state blocked`.\n",
		      a->out);
	if (json_is_true(json_object_get(status, "lacks_mdm_backup")))
		fputs("Warning: no backup of the MDM state is on record; run `ashlar mdm backup FILE`,\nand keep that file outside the cluster.\n",
		      a->out);
	warn_without_recovery_key(a->out, json_object_get(status, "mdm_backup"));
	warn_unless_enforced(a->out, json_string_value(json_object_get(status, "security")));
	json_array_foreach(json_object_get(status, "advice"), i, item)
		cli_line(a->out, "Advice: ", json_string_value(item));
}

static void null_if_zero(json_t *object, const char *key)
{
	if (!json_integer_value(json_object_get(object, key)))
		json_object_set_new(object, key, json_null());
}

/*
 * An MDM that has restarted without a quorum has applied only its last snapshot, if it has one.
 * That may predate the pools, devices or volumes, so a total of 0 does not mean that there are
 * none.
 */
static void hide_zero_totals(json_t *status)
{
	json_t *capacity = json_object_get(status, "capacity"), *value;
	bool has_devices = json_integer_value(json_object_get(capacity, "raw"));
	const char *key;

	null_if_zero(status, "pgs");
	json_object_foreach(capacity, key, value) if (!has_devices || !strcmp(key, "usable") ||
						      !strcmp(key, "provisioned"))
		null_if_zero(capacity, key);
}

/* An MDM that does not lead hears nothing from the servers: what it has is the map. */
static void as_known_without_leader(json_t *status, const struct ash_error *no_leader)
{
	static const char *const unknown[] = {"used", "free"};
	/* Its map may be old: who waits for a 0 before the next restart must not find one here. */
	static const char *const old[] = {"degraded_pgs", "one_copy_pgs", "maintenance_pgs",
					  "failed_pgs"};

	for (size_t i = 0; i < sizeof(unknown) / sizeof(unknown[0]); i++)
		json_object_set_new(json_object_get(status, "capacity"), unknown[i], json_null());
	for (size_t i = 0; i < sizeof(old) / sizeof(old[0]); i++)
		json_object_set_new(status, old[i], json_null());
	hide_zero_totals(status);
	json_object_del(status, "resync");
	json_object_del(status, "work");
	json_object_del(status, "merges");
	if (!strcmp(json_string_value(json_object_get(status, "health")), "ok"))
		json_object_set_new(status, "health", json_string("degraded"));
	json_object_set_new(status, "error", cli_json_error(no_leader));
}

/* Puts @item first in an array of pointers. */
static void *prepend(void *list, size_t *count, void *item)
{
	void **grown = ash_xrealloc(list, (*count + 1) * sizeof(*grown));

	memmove(grown + 1, grown, (*count)++ * sizeof(*grown));
	grown[0] = item;
	return grown;
}

static void add_no_leader(Pb__QueryReply *q)
{
	Pb__ReasonDetail detail = PB__REASON_DETAIL__INIT;

	detail.code = (char *)"MDM_NO_LEADER";
	/* As after a power cut: clients have probably restarted too, and cannot open their volumes.
	 */
	if (q->started_leaderless)
		q->health = PB__HEALTH__HEALTH_FAILED;
	detail.severity =
		q->started_leaderless ? PB__HEALTH__HEALTH_FAILED : PB__HEALTH__HEALTH_DEGRADED;
	q->reason_details = prepend(q->reason_details, &q->n_reason_details, ash_pb_clone(&detail));
	q->reasons =
		prepend(q->reasons, &q->n_reasons,
			ash_xstrdup("no MDM leader is reachable: configuration changes and SDS "
				    "failover are suspended, and no volume can be opened"));
}

static json_t *mdm_backup(const Pb__MdmBackupStatus *status)
{
	return ash_view_object(ash_mdm_backup_fields, &(struct ash_subject){.audience = ASH_CLI},
			       status);
}

static json_t *cluster(const Pb__System *system)
{
	char text[CLI_CLUSTER_TEXT];

	if (!system)
		return json_null();
	return json_pack("{s:o, s:o, s:o}", "name", cli_json_text(system->name), "uuid",
			 cli_json_uuid(&system->uuid), "display",
			 cli_json_text(cli_cluster_text(system, text)));
}

static int status(const struct cli_args *a)
{
	struct ash_error err, no_leader;
	Pb__Reply *reply = cli_query_any(a, "status", &no_leader, &err);
	json_t *value;
	int code;

	if (!reply)
		return cli_fail(a, &err);
	if (ash_failed(&no_leader))
		add_no_leader(reply->query);
	value = to_json(reply->query);
	json_object_set_new(value, "cluster",
			    cluster(reply->query->map ? reply->query->map->system : NULL));
	add_states(a, value, reply->query, !ash_failed(&no_leader));
	if (reply->query->reduced) {
		json_object_set_new(value, "resync", json_null());
		json_object_set_new(value, "work", json_null());
	}
	if (reply->query->sealing)
		json_object_set_new(value, "sealing",
				    ash_view_object(ash_sealing_fields,
						    &(struct ash_subject){.audience = ASH_CLI,
									  .reported = reply->query},
						    NULL));
	if (reply->query->lacks_mdm_backup)
		json_object_set_new(value, "lacks_mdm_backup", json_true());
	if (reply->query->mdm_backup)
		json_object_set_new(value, "mdm_backup", mdm_backup(reply->query->mdm_backup));
	if (ash_drill_running(reply->query->drills))
		json_object_set_new(
			value, "drill",
			drill_stored_json(ash_drill_running(reply->query->drills), NULL));
	json_object_set_new(value, "merges", cli_view_rows(&ash_merge_view, reply->query));
	if (reply->query->map && reply->query->map->system)
		json_object_set_new(value, "security",
				    json_string(cli_security_mode_name(
					    reply->query->map->system->security_mode)));
	if (reply->query->map && reply->query->map->system)
		json_object_set_new(
			value, "encryption",
			json_string(ash_encryption_name(reply->query->map->system->encryption)));
	if (!ash_failed(&no_leader) && reply->query->map && reply->query->map->system &&
	    reply->query->map->system->replica_reads)
		add_reads(a, value);
	if (!ash_failed(&no_leader))
		add_advice(value, reply->query);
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
