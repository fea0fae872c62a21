// SPDX-License-Identifier: MIT
/* The objects of the cluster in one response, for user interfaces that poll. */
#include "gateway/v1/resources/inventory.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/hash.h"
#include "common/shared/chunk_pg.h"
#include "gateway/shared/health.h"
#include "gateway/shared/tenants.h"
#include "gateway/shared/watch.h"
#include "gateway/v1/resources/drills/drill.h"
#include "gateway/v1/resources/replication/replication.h"
#include "gateway/v1/resources/security/access.h"
#include "gateway/v1/resources/storage.h"

#define CURSOR_BYTES 40

/* clang-format off */
const struct ash_attr v1_inventory_params[] = {
	{"known_version", ASH_ATTR_NUMBER,
	 "The version of an earlier response. While it is current, the three long lists are null"},
	{"changes_after", ASH_ATTR_TEXT,
	 "The cursor of an earlier response. The long lists may then omit what is in unchanged_ids",
	 .max = CURSOR_BYTES},
	{"compact", ASH_ATTR_BOOL,
	 "An object of the long lists omits the members that are the same in the object before it"},
	{0},
};

static const struct ash_attr probe[] = {
	{"mdm_id", ASH_ATTR_ID, "The MDM", .refers = "mdm"},
	{"state", ASH_ATTR_TEXT, "What it says about itself, such as candidate; down without an answer"},
	{"error", ASH_ATTR_TEXT, "Why it does not answer", .flags = ASH_ATTR_NULLABLE},
	{0},
};

static const struct ash_attr outage[] = {
	{"age_seconds", ASH_ATTR_NUMBER, "Of the state; null if this gateway has never reached a leader",
	 ASH_UNIT_S, ASH_ATTR_NULLABLE},
	{"mdms", ASH_ATTR_OBJECT, "What each MDM answers now", .flags = ASH_ATTR_LIST, .members = probe},
	{0},
};

/* The rows that refer to a table are filled from its resource. */
#define ONE(name, help) {name, ASH_ATTR_OBJECT, help, .refers = (name)}
#define ALL(name, table) {name, ASH_ATTR_OBJECT, "All", .flags = ASH_ATTR_LIST, .refers = (table)}
#define LONG_LIST(name, table) \
	{name, ASH_ATTR_OBJECT, "All; null if known_version is current, though usage may have changed", \
	 .flags = ASH_ATTR_LIST | ASH_ATTR_NULLABLE, .refers = (table)}

const struct ash_attr v1_inventory_result[] = {
	{"version", ASH_ATTR_NUMBER, "For known_version"},
	{"cursor", ASH_ATTR_TEXT, "For changes_after"},
	{"outage", ASH_ATTR_OBJECT, "Set while no MDM leads; the rest is then the last known state",
	 .flags = ASH_ATTR_NULLABLE, .members = outage},
	{"cluster_unix_ms", ASH_ATTR_NUMBER, "Cluster time; null if the cluster keeps none",
	 ASH_UNIT_UNIX_MS, ASH_ATTR_NULLABLE},
	{"security_mode", ASH_ATTR_CHOICE, "As in /security", .choices = "open|permissive|enforced"},
	ONE("session", "The caller"),
	ONE("system", "As in /system"),
	ONE("status", "As in /status"),
	{"alerts", ASH_ATTR_OBJECT, "The most severe first", .flags = ASH_ATTR_LIST, .refers = "alert"},
	ALL("mdms", "mdm"),
	ALL("protection_domains", "protection-domain"),
	ALL("fault_sets", "fault-set"),
	ALL("servers", "server"),
	ALL("sdss", "sds"),
	ALL("devices", "device"),
	ALL("caches", "cache"),
	ALL("pools", "pool"),
	ALL("tenants", "tenant"),
	ALL("classes", "class"),
	ALL("sdcs", "sdc"),
	ALL("snapshot_policies", "snapshot-policy"),
	ALL("backup_targets", "backup-target"),
	ALL("migrations", "migration"),
	ALL("peers", "peer"),
	ALL("replication_groups", "replication-group"),
	ALL("replication_daemons", "replication-daemon"),
	ALL("drill_schedules", "drill-schedule"),
	{"drills", ASH_ATTR_OBJECT, "At least the running ones", .flags = ASH_ATTR_LIST, .refers = "drill"},
	{"cluster_operations", ASH_ATTR_OBJECT, "The unfinished ones", .flags = ASH_ATTR_LIST,
	 .refers = "cluster-operation"},
	LONG_LIST("volumes", "volume"),
	LONG_LIST("deleted_volumes", "deleted-volume"),
	LONG_LIST("mappings", "mapping"),
	{"unchanged_ids", ASH_ATTR_ID,
	 "The objects that the long lists omit; only their usage may have changed. Null if they omit none",
	 .flags = ASH_ATTR_LIST | ASH_ATTR_NULLABLE},
	{"work", ASH_ATTR_OBJECT, "As in /system/work", .flags = ASH_ATTR_LIST, .members = ash_work_fields},
	{"io_rates", ASH_ATTR_OBJECT, "Of the pools, SDSs, devices, volumes and SDCs that are not idle",
	 .flags = ASH_ATTR_LIST, .members = v1_io_rate_attrs},
	{"forecasts", ASH_ATTR_OBJECT, "Of the pools with ten minutes of history on this gateway",
	 .flags = ASH_ATTR_LIST, .members = v1_forecast_attrs},
	{0},
};
/* clang-format on */

static const struct v1_resource *resource_named(const char *table)
{
	for (const struct v1_resource *const *resource = v1_resources; *resource; resource++)
		if (!strcmp((*resource)->table->name, table))
			return *resource;
	abort();
}

/* Not from the resource's table, which is in the order of the ids. */
static json_t *describe_alerts(struct v1_call *c)
{
	Pb__Alerts *alerts = gw_alerts(c->r);
	json_t *list = alerts ? json_array() : NULL;

	for (size_t i = 0; alerts && i < alerts->n_alerts; i++) {
		Pb__Alert *alert = alerts->alerts[i];
		struct gw_object o = {.id = v1_id_of(alert->key, strlen(alert->key)), .pb = alert};

		json_array_append_new(list, v1_describe(c, &v1_alert, &o));
	}
	ash_pb_free(alerts);
	return list;
}

/* ---------------------------------------------------------------- changes */

static uint64_t mix_text(uint64_t hash, const char *text)
{
	return ash_mix64(hash ^ ash_hash64(text, strlen(text)));
}

/* Of what a volume shows besides its usage and its own message. */
static uint64_t hash_context(const struct gw_request *r, uint64_t version)
{
	uint64_t hash = 1;

	GW_EACH(r->view, GW_KIND(VOLUME), o) {
		const Pb__Volume *v = o->pb;
		struct ash_relations rel = ash_volume_relations(r->sample->states, v);
		const char *state = ash_volume_state(r->sample->states, v);

		/* A newer volume is sent anyway. */
		if (v->version > version ||
		    (!rel.publication && !rel.group && !strcmp(state, "available")))
			continue;
		hash = mix_text(hash ^ v->id, state);
		if (rel.publication)
			hash = mix_text(hash, rel.publication->target_name);
		if (rel.group)
			hash = mix_text(hash ^ rel.group->id, rel.role);
	}
	return hash;
}

static void write_cursor(const struct gw_request *r, uint64_t version, char cursor[CURSOR_BYTES])
{
	snprintf(cursor, CURSOR_BYTES, "%" PRIu64 "-%" PRIx64, version, hash_context(r, version));
}

/* The version up to which the caller's long lists are still right, or 0. */
static uint64_t version_of_cursor(const struct v1_call *c)
{
	const char *given = json_string_value(json_object_get(c->args, "changes_after")) ?: "";
	uint64_t version = strtoull(given, NULL, 10);
	char cursor[CURSOR_BYTES];

	if (version < c->r->view->layout_version || version > c->r->view->version)
		return 0;
	write_cursor(c->r, version, cursor);
	return strcmp(cursor, given) != 0 ? 0 : version;
}

/* A mapping's effective limits follow the size of its volume. */
static bool is_unchanged(const struct gw_view *view, Pb__Kind kind, const void *pb, uint64_t since)
{
	const Pb__Mapping *m = pb;

	if (kind != GW_KIND(MAPPING))
		return ((const Pb__Volume *)pb)->version <= since;
	pb = gw_view_find(view, GW_KIND(VOLUME), m->volume)->pb;
	return m->version <= since && ((const Pb__Volume *)pb)->version <= since;
}

/* ---------------------------------------------------------------- the response */

/* Takes @object, which becomes *@previous. All objects of a list have the same members. */
static json_t *without_repeats(json_t *object, json_t **previous)
{
	json_t *rest = json_object(), *value;
	const char *name;

	json_object_foreach(object, name, value)
		if (!json_equal(value, json_object_get(*previous, name)))
			json_object_set_nocheck(rest, name, value);
	json_decref(*previous);
	*previous = object;
	return rest;
}

static bool is_closed(const struct gw_request *r, const struct v1_resource *resource)
{
	char path[100];

	snprintf(path, sizeof(path), V1_PREFIX "%s",
		 resource->singleton ? resource->table->name : resource->table->plural);
	return r->user.tenant && !gw_tenant_may_request("GET", path);
}

/* Writes the objects one by one: as a tree, their JSON takes ten times the memory of its text. */
static bool send_objects(struct v1_call *c, const struct ash_attr *row, uint64_t since)
{
	const struct v1_resource *resource = resource_named(row->refers);
	json_t *unchanged = json_object_get(c->result, "unchanged_ids");
	json_t *object, *previous = NULL;
	size_t sent = 0;
	bool is_list = row->flags & ASH_ATTR_LIST;
	bool compact = row->flags & ASH_ATTR_NULLABLE && v1_flag(c, "compact");
	const struct gw_table *table;

	if (is_closed(c->r, resource))
		return gw_send(c->r, is_list ? json_array() : json_null());
	if (resource == &v1_alert) {
		json_t *alerts = describe_alerts(c);

		return alerts && gw_send(c->r, alerts);
	}
	table = v1_objects(c, resource);
	if (!table)
		return false;
	fputs(is_list ? "[" : table->count ? "" : "null", c->r->out);
	for (size_t i = 0; i < table->count && (is_list || !i); i++) {
		if (since &&
		    is_unchanged(c->r->view, resource->kind, table->objects[i]->pb, since)) {
			json_array_append_new(unchanged, ash_json_id(table->objects[i]->id));
			continue;
		}
		fputs(sent++ ? "," : "", c->r->out);
		object = v1_describe(c, resource, table->objects[i]);
		gw_send(c->r, compact && object ? without_repeats(object, &previous) : object);
	}
	json_decref(previous);
	fputs(is_list ? "]" : "", c->r->out);
	v1_unload(c); /* there are more resources than V1_LOADED_MAX */
	return true;
}

/* The rows without a resource are in c->result. */
static bool send_inventory(struct v1_call *c, bool known)
{
	uint64_t since = known ? 0 : version_of_cursor(c);

	gw_set(c->result, "unchanged_ids", since ? json_array() : json_null());
	c->sent = true;
	for (const struct ash_attr *row = v1_inventory_result; row->name; row++) {
		fprintf(c->r->out, "%c\"%s\":", row == v1_inventory_result ? '{' : ',', row->name);
		if (!row->refers)
			gw_send(c->r, json_incref(json_object_get(c->result, row->name)));
		else if (known && row->flags & ASH_ATTR_NULLABLE)
			fputs("null", c->r->out);
		else if (!send_objects(c, row, row->flags & ASH_ATTR_NULLABLE ? since : 0))
			return false;
	}
	fputc('}', c->r->out);
	return true;
}

static json_t *describe_probe(const json_t *answer)
{
	uint64_t id = (uint64_t)json_integer_value(json_object_get(answer, "id"));
	json_t *why = json_object_get(answer, "why");

	return json_pack("{s:o, s:O, s:O?}", "mdm_id", ash_json_id(id), "state",
			 json_object_get(answer, "state"), "error",
			 json_string_length(why) ? why : NULL);
}

static json_t *describe_outage(const struct gw_request *r)
{
	struct gw_last_state last;
	json_t *mdms, *answer, *json;
	size_t i;

	if (!r->leaderless || !gw_watch_last_state(r->gw->watch, &last))
		return json_null();
	mdms = json_array();
	json_array_foreach(json_object_get(last.outage, "mdms"), i, answer)
		json_array_append_new(mdms, describe_probe(answer));
	json = json_pack("{s:O, s:o}", "age_seconds", json_object_get(last.outage, "seconds"),
			 "mdms", mdms);
	gw_map_text_unref(last.map);
	ash_pb_free(last.status);
	json_decref(last.outage);
	return json;
}

static const char *security_mode(const Pb__System *system)
{
	if (system->security_mode == PB__SECURITY_MODE__SECURITY_OPEN)
		return "open";
	return system->security_mode == PB__SECURITY_MODE__SECURITY_ENFORCED ? "enforced"
									     : "permissive";
}

bool v1_read_inventory(struct v1_call *c)
{
	const struct gw_request *r = c->r;
	const Pb__QueryReply *status = r->sample->status;
	uint64_t version = MIN(r->view->version, r->sample->map_version);
	char cursor[CURSOR_BYTES];

	c->from_sample = true;
	/* A volume's state comes from the sample, so the caller asks again until that is current.
	 */
	gw_set_number(c->result, "version", version);
	write_cursor(r, version, cursor);
	gw_set_text(c->result, "cursor", cursor);
	gw_set(c->result, "outage", describe_outage(r));
	gw_set(c->result, "cluster_unix_ms",
	       status->clock ? json_integer((json_int_t)status->clock->unix_ms) : json_null());
	gw_set_text(c->result, "security_mode", security_mode(gw_view_system(r->view)->pb));
	gw_set(c->result, "work", ash_view_list(&ash_work_view, v1_facts(c), ASH_API));
	gw_set(c->result, "io_rates", v1_all_io_rates(c));
	gw_set(c->result, "forecasts", r->user.tenant ? json_array() : v1_forecasts(c));
	return send_inventory(c, v1_number(c, "known_version") == r->view->version);
}
