// SPDX-License-Identifier: MIT
/* The system, its MDMs and clock, and its events and alerts. */
#include <string.h>

#include "common/health/alerts.h"
#include "common/map/thresholds.h"
#include "common/map/upgrade.h"
#include "common/view/views.h"

json_t *ash_json_features(struct ash_gate_list features)
{
	json_t *list = json_array();
	char name[ASH_GATE_NAMES_BYTES];

	for (uint64_t id; (id = ash_gate_take(&features));)
		json_array_append_new(list, json_string(ash_gate_names(id, name)));
	return list;
}

#define MAP (s->facts->map)

static json_t *mdm_names(const struct ash_subject *s)
{
	json_t *names = json_array();

	for (size_t i = 0; i < MAP->n_mdms; i++)
		json_array_append_new(names, ash_json_text(MAP->mdms[i]->name));
	return names;
}

ASH_GET_NUMBER(high, Pb__System, ash_thresholds_of(o, NULL).high_pct);
ASH_GET_NUMBER(critical, Pb__System, ash_thresholds_of(o, NULL).critical_pct);
ASH_GET(features, Pb__System, ash_json_features(ash_gate_all(ASH_GATE_OF(o))));
ASH_GET(created_features, Pb__System,
	ash_json_features((struct ash_gate_list){o->created_features, 0, o->created_level}));
ASH_GET_NUMBER(version, Pb__System, MAP->version);
ASH_GET_NUMBER(mdms, Pb__System, MAP->n_mdms);
ASH_GET_NUMBER(domains, Pb__System, MAP->n_domains);
ASH_GET_NUMBER(sdss, Pb__System, MAP->n_sdss);
ASH_GET_NUMBER(devices, Pb__System, MAP->n_devices);
ASH_GET_NUMBER(pools, Pb__System, MAP->n_pools);
ASH_GET_NUMBER(volumes, Pb__System, MAP->n_volumes);
ASH_GET_NUMBER(sdcs, Pb__System, MAP->n_sdcs);

/* clang-format off */
static const struct ash_attr system_fields[] = {
	{ASH_AMEND("alert_high_percent"), .get = high},
	{ASH_AMEND("alert_critical_percent"), .get = critical},
	{"uuid", ASH_ATTR_UUID, "Its identity", .stored = "uuid"},
	{"lease_ms", ASH_ATTR_NUMBER, "Duration of read leases", ASH_UNIT_MS, .stored = "lease_ms"},
	{"fail_after_ms", ASH_ATTR_NUMBER, "Silence after which an SDS is down", ASH_UNIT_MS,
	 .stored = "fail_after_ms"},
	{"level", ASH_ATTR_NUMBER, "The cluster level; 0 until the upgrade to 0.6.0", .stored = "level"},
	{"features", ASH_ATTR_TEXT, "The enabled features", .flags = ASH_ATTR_LIST, .get = features},
	{"created_features", ASH_ATTR_TEXT, "Those that it had from the start", .flags = ASH_ATTR_LIST,
	 .get = created_features},
	{"shutdown_left_seconds", ASH_ATTR_NUMBER, "At most this long remains of a pending shutdown",
	 ASH_UNIT_S, ASH_ATTR_NULLABLE, .stored = "shutdown_left_s"},
	{"map_version", ASH_ATTR_NUMBER, "Grows with every change of the cluster map", .get = version},
	{"mdm_count", ASH_ATTR_NUMBER, "Number of MDMs", .flags = ASH_ATTR_WITHHELD, .get = mdms},
	{"protection_domain_count", ASH_ATTR_NUMBER, "Number of protection domains", .get = domains,
	 .cli = "protection_domains"},
	{"sds_count", ASH_ATTR_NUMBER, "Number of SDSs", .flags = ASH_ATTR_WITHHELD, .get = sdss,
	 .cli = "sds"},
	{"device_count", ASH_ATTR_NUMBER, "Number of devices", .flags = ASH_ATTR_WITHHELD, .get = devices,
	 .cli = "devices"},
	{"pool_count", ASH_ATTR_NUMBER, "Number of pools", .get = pools},
	{"volume_count", ASH_ATTR_NUMBER, "Number of volumes, snapshots and clones", .get = volumes,
	 .cli = "volumes"},
	{"sdc_count", ASH_ATTR_NUMBER, "Number of SDCs", .get = sdcs, .cli = "sdcs"},
	{ASH_CLI_ONLY("mdms", TEXT), .flags = ASH_ATTR_WITHHELD, .get = mdm_names},
	{0},
};

ASH_VIEW(ash_system_view, system_fields, &ash_system_table);
/* clang-format on */

/* ---------------------------------------------------------------- upgrades */

ASH_GET_TEXT(component_type, Pb__Component, ash_component_type(o));
ASH_GET_TEXT(component_state, Pb__Component, ash_component_state(o));
ASH_GET(missing, Pb__Component, ash_json_features(ash_component_missing(o)));

/* clang-format off */
const struct ash_attr ash_component_fields[] = {
	{"type", ASH_ATTR_CHOICE, "What it is", .choices = "MDM|SDS|SDC", .get = component_type},
	{"id", ASH_ATTR_ID, "Its id", .flags = ASH_ATTR_NULLABLE, .stored = "id"},
	{"name", ASH_ATTR_TEXT, "Its name", .stored = "name"},
	{"state", ASH_ATTR_CHOICE, "Compared with the leader", .choices = "current|outdated|offline",
	 .get = component_state},
	{"blocks_upgrade", ASH_ATTR_BOOL, "It must be updated or started first", .stored = "blocks"},
	{"missing_features", ASH_ATTR_TEXT, "What it lacks", .flags = ASH_ATTR_LIST, .get = missing},
	{0},
};
/* clang-format on */

json_t *ash_json_components(const Pb__UpgradeReply *report, enum ash_audience audience)
{
	return ash_view_array(
		ash_component_fields, &(struct ash_subject){.audience = audience},
		(struct ash_objects){(void *const *)report->components, report->n_components});
}

/* ---------------------------------------------------------------- MDMs */

/*
 * The API's object is a pb.MdmMember of the map. The CLI and the gauges list the pb.MdmStatus
 * messages instead, which repeat its fields and include the members that are leaving.
 */
static const void *mdm_report(const struct ash_subject *s)
{
	const Pb__QueryReply *status = s->facts->status;

	if (s->audience != ASH_API)
		return s->object;
	for (size_t i = 0; i < status->n_mdms; i++)
		if (status->mdms[i]->id == ((const Pb__MdmMember *)s->object)->id)
			return status->mdms[i];
	return NULL;
}

/* The API's status may be older than a change of the site. */
static json_t *mdm_site(const struct ash_subject *s)
{
	if (s->audience != ASH_API)
		return ash_json_nonempty(((const Pb__MdmStatus *)s->object)->site);
	for (size_t i = 0; i < MAP->system->n_mdm_sites; i++)
		if (MAP->system->mdm_sites[i]->mdm == ((const Pb__MdmMember *)s->object)->id)
			return ash_json_nonempty(MAP->system->mdm_sites[i]->site);
	return json_null();
}

ASH_GET_NUMBER(leads, Pb__MdmStatus, !strcmp(o->state, "leader"));

/* clang-format off */
static const struct ash_attr mdm[] = {
	{ASH_AMEND("site"), .get = mdm_site, .empty = ASH_CLI},
	{"extra_client_addresses", ASH_ATTR_TEXT, "On redundant networks", .flags = ASH_ATTR_LIST,
	 .stored = "extra_client_addresses"},
	{"extra_raft_addresses", ASH_ATTR_TEXT, "On redundant networks", .flags = ASH_ATTR_LIST,
	 .stored = "extra_raft_addresses"},
	{"state", ASH_ATTR_CHOICE, "As the leader sees it",
	 .choices = "leader|follower|tie-breaker|joining|unreachable|unknown", .reported = "state"},
	{"reachable", ASH_ATTR_BOOL, "The leader has heard from it recently",
	 .flags = ASH_ATTR_FILTER, .reported = "reachable",
	 ASH_GAUGE("up", "1 if the leader reaches this MDM")},
	{"down_raft_addresses", ASH_ATTR_TEXT, "Those that the leader cannot reach",
	 .flags = ASH_ATTR_LIST, .reported = "down_raft_addresses"},
	{"join_blocked_by", ASH_ATTR_TEXT, "Why it has not joined yet", .flags = ASH_ATTR_NULLABLE,
	 .reported = "why", .cli = "why", .empty = ASH_CLI},
	{ASH_FIGURE("applied", ASH_UNIT_NONE, "applied", "The index of the Raft log that it has")},
	{ASH_GAUGE_ONLY("leader", "1 for the leader"), .get = leads},
	{0},
};

ASH_VIEW(ash_mdm_view, mdm, &ash_mdm_table, .list = ASH_LIST(status, mdms), .id = "id",
	 .report = mdm_report, .metric = "mdm", .labels = "mdm=$name");

const struct ash_attr ash_mdm_backup_fields[] = {
	{"server_count", ASH_ATTR_NUMBER, "Servers that have a current one", .stored = "servers"},
	{"taken_unix_ms", ASH_ATTR_NUMBER, "When the newest of those was taken", ASH_UNIT_UNIX_MS,
	 ASH_ATTR_NULLABLE, .stored = "taken_unix_ms", .cli = "taken"},
	{"recovery_key_id", ASH_ATTR_TEXT, "Null until `ashlar mdm recovery-key` has made one",
	 .flags = ASH_ATTR_NULLABLE, .stored = "key_id", .cli = "recovery_key_id"},
	{0},
};

/* ---------------------------------------------------------------- the clock */

ASH_GET_NUMBER(leader_ms, Pb__ClockStatus, o->unix_ms + (uint64_t)o->offset_ms);
ASH_GET(offset_ms, Pb__ClockStatus, json_integer(o->offset_ms));
ASH_GET(offset_s, Pb__ClockStatus, json_integer(o->offset_ms / 1000));

static const struct ash_attr clock_fields[] = {
	{"cluster_unix_ms", ASH_ATTR_NUMBER, "Cluster time", ASH_UNIT_UNIX_MS, .stored = "unix_ms"},
	{"leader_unix_ms", ASH_ATTR_NUMBER, "The MDM leader's clock", ASH_UNIT_UNIX_MS,
	 .get = leader_ms, .cli = "leader_time"},
	{"offset_ms", ASH_ATTR_REAL, "The leader's clock minus cluster time", ASH_UNIT_MS,
	 .get = offset_ms, .only = ASH_API},
	{"skewed", ASH_ATTR_BOOL, "The offset is implausible, so that clock is ignored",
	 .stored = "skewed"},
	{"sds_count", ASH_ATTR_NUMBER, "Number of SDSs", .stored = "sds_count", .cli = "sds"},
	{"sds_agreeing", ASH_ATTR_NUMBER, "SDSs whose clocks agree with the leader's",
	 .stored = "sds_agreeing"},
	{ASH_CLI_ONLY("cluster_time", NUMBER), .unit = ASH_UNIT_UNIX_MS, .stored = "unix_ms"},
	{ASH_CLI_ONLY("offset_s", REAL), .get = offset_s},
	{0},
};

ASH_VIEW(ash_clock_view, clock_fields,
	 .table = {"clock", "clocks", "Cluster time, on which retention and secure snapshots depend",
		   &pb__clock_status__descriptor});

/* ---------------------------------------------------------------- events and alerts */

const struct ash_attr ash_event_item[] = {
	{"id", ASH_ATTR_ID, "Its sequence number", .stored = "seq"},
	{"etag", ASH_ATTR_TEXT, "Its ETag"},
	{ASH_CLI_ONLY("seq", NUMBER), .stored = "seq"},
	{ASH_CLI_ONLY("time", NUMBER), .unit = ASH_UNIT_UNIX_MS, .stored = "unix_ms"},
	{"unix_ms", ASH_ATTR_NUMBER, "When it happened", ASH_UNIT_UNIX_MS, .stored = "unix_ms"},
	{"severity", ASH_ATTR_CHOICE, "How serious it is", .choices = ASH_SEVERITIES, .stored = "severity"},
	{"code", ASH_ATTR_TEXT, "Stable, such as SDS_DOWN", .flags = ASH_ATTR_FILTER, .stored = "code"},
	{"object", ASH_ATTR_TEXT, "KIND:NAME at that time, such as device:sds1-d1",
	 .flags = ASH_ATTR_FILTER, .stored = "object"},
	{"message", ASH_ATTR_TEXT, "For people", .stored = "message"},
	{"drill_id", ASH_ATTR_ID, "The drill that it is about, or that caused it",
	 .flags = ASH_ATTR_NULLABLE, .stored = "drill"},
	{0},
};

ASH_VIEW(ash_event_view, ash_event_item + 2, .list = ASH_LIST(status, events),
	 .table = {"event", "events",
		   "One of the MDM's recent events. Its id is a sequence number, so \"after\" follows new ones",
		   &pb__event__descriptor});

ASH_GET(is_advisory, Pb__AlertReason, json_boolean(o->advisory));

static const struct ash_attr reason_attrs[] = {
	{"code", ASH_ATTR_TEXT, "A stable code, such as SDS_DOWN", .stored = "code"},
	{"severity", ASH_ATTR_CHOICE, "Its effect on the health; a warning has none",
	 .choices = "warning|degraded|failed", .stored = "severity"},
	{"role", ASH_ATTR_CHOICE, "A part belongs to the cause before it, as a disk to its server",
	 .choices = "cause|part|effect", .stored = "role"},
	{"object", ASH_ATTR_TEXT, "The kind and name of its object, such as sds:sds1",
	 .flags = ASH_ATTR_NULLABLE, .stored = "object"},
	{"object_id", ASH_ATTR_ID, "That object", .flags = ASH_ATTR_NULLABLE, .stored = "object_id",
	 .cli = "object_id"},
	{"message", ASH_ATTR_TEXT, "For people", .stored = "message"},
	{"advisory", ASH_ATTR_BOOL, "It is about past data, and ends when its alert is acknowledged",
	 .get = is_advisory},
	{0},
};

ASH_GET(remedy_url, Pb__Alert,
	json_sprintf("/manual/reference/codes.html#%s",
		     o->n_reasons ? o->reasons[0]->code : "health-reasons"));

static const struct ash_attr alert[] = {
	{"key", ASH_ATTR_TEXT, "The code of its reasons, or DOMAIN_ and an id for the hardware of a protection domain",
	 .flags = ASH_ATTR_FILTER, .stored = "key"},
	{"severity", ASH_ATTR_CHOICE, "Critical if I/O blocks or fails", .choices = ASH_ALERT_SEVERITIES,
	 .stored = "severity"},
	{"risk", ASH_ATTR_CHOICE, "To the data; the choices are in falling order", .choices = ASH_ALERT_RISKS,
	 .stored = "risk"},
	{"title", ASH_ATTR_TEXT, "The cause, for people", .stored = "title"},
	{"next_step", ASH_ATTR_TEXT, "What to do, unless the messages say it", .flags = ASH_ATTR_NULLABLE,
	 .stored = "next_step"},
	{"remedy_url", ASH_ATTR_TEXT, "The manual's entry for its first reason, as a path on a gateway",
	 .get = remedy_url},
	{"acknowledged_by", ASH_ATTR_TEXT, "Who has seen all its reasons", .flags = ASH_ATTR_NULLABLE,
	 .stored = "acknowledged_by"},
	{"reasons", ASH_ATTR_OBJECT, "The MDM's health reasons, causes first", .flags = ASH_ATTR_LIST,
	 .max_items = 1u << 20, .members = reason_attrs, .stored = "reasons"},
	{"pool_ids", ASH_ATTR_ID, "The pools that lack replicas or space because of it",
	 .flags = ASH_ATTR_LIST, .refers = "pool", .stored = "pools", .cli = "pool_ids"},
	{"failed_device_ids", ASH_ATTR_ID, "The devices that can be replaced without losing data",
	 .flags = ASH_ATTR_LIST, .stored = "failed_devices", .cli = "failed_device_ids"},
	{"failed_cache_id", ASH_ATTR_ID, "The first write-back cache that keeps devices offline",
	 .flags = ASH_ATTR_NULLABLE, .stored = "failed_cache", .cli = "failed_cache_id"},
	{"drill_id", ASH_ATTR_ID, "The running drill that causes it", .flags = ASH_ATTR_NULLABLE,
	 .stored = "drill", .cli = "drill_id"},
	{0},
};

ASH_VIEW(ash_alert_view, alert,
	 .table = {"alert", "alerts", "Health reasons that have one cause", &pb__alert__descriptor});
/* clang-format on */
