// SPDX-License-Identifier: MIT
#include "gateway/shared/health.h"

#include <inttypes.h>
#include <string.h>

#include "common/attr/settings.h"
#include "common/map/replicas.h"
#include "common/map/replication/replication.h"
#include "common/map/thresholds.h"
#include "gateway/console_api/pb_json.h"
#include "gateway/shared/watch.h"

/* Without a leader, the gateway probes the MDMs itself, and what the last status says is stale. */
static void drop_mdm_alerts(Pb__Alerts *alerts)
{
	size_t kept = 0;

	for (size_t i = 0; i < alerts->n_alerts; i++) {
		if (gw_after(alerts->alerts[i]->key, "MDM_"))
			ash_pb_free(alerts->alerts[i]);
		else
			alerts->alerts[kept++] = alerts->alerts[i];
	}
	alerts->n_alerts = kept;
}

/* NULL unless the request is served from the last known state. */
static Pb__Alerts *last_alerts(struct gw_request *r)
{
	struct gw_last_state last;
	Pb__Alerts *alerts;

	if (!r->leaderless || !gw_watch_last_state(r->gw->watch, &last))
		return NULL;
	alerts = ash_alerts_new(r->sample->status, gw_map_text_map(last.map), r->sample->states,
				false);
	drop_mdm_alerts(alerts);
	gw_map_text_unref(last.map);
	ash_pb_free(last.status);
	json_decref(last.outage);
	return alerts;
}

Pb__Alerts *gw_alerts(struct gw_request *r)
{
	const Pb__QueryReply *status = r->sample->status;
	struct gw_map_text *map = NULL;
	Pb__Alerts *alerts = last_alerts(r);
	struct ash_error err;

	if (alerts)
		return alerts;
	if (status->n_reasons) {
		map = gw_watch_map(r->gw->watch, r->view, &err);
		if (!map) {
			gw_fail_mdm(r, &err);
			return NULL;
		}
	}
	alerts = ash_alerts_new(status, map ? gw_map_text_map(map) : NULL, r->sample->states, true);
	gw_map_text_unref(map);
	return alerts;
}

static void set_state(json_t *states, uint64_t id, const char *state)
{
	char key[24];

	snprintf(key, sizeof(key), "%" PRIu64, id);
	gw_set_text(states, key, state);
}

/* The settings in effect where the map has 0 for a default. */
static json_t *pools_json(const Pb__Map *map)
{
	json_t *pools = json_array();

	for (size_t i = 0; map->system && i < map->n_pools; i++) {
		const Pb__Pool *pool = map->pools[i];
		struct ash_thresholds t = ash_thresholds_of(map->system, pool);

		json_array_append_new(
			pools,
			json_pack("{s:I, s:i, s:i, s:i, s:I}", "id", (json_int_t)pool->id,
				  "replicas", (int)ash_pool_replicas(pool), "high", (int)t.high_pct,
				  "critical", (int)t.critical_pct, "overprovision",
				  (json_int_t)ash_setting(&ash_pool_table, "overprovision", pool)));
	}
	return pools;
}

/* Volumes that are available are left out. */
static json_t *states_json(const Pb__QueryReply *status, const Pb__Map *map,
			   const Pb__Targets *targets, const struct ash_states *s)
{
	json_t *objects = json_object(), *published = json_object();
	json_t *needed = json_array(), *full = json_array();
	const Pb__ReplicationStatus *replication = status->replication;

	for (size_t i = 0; i < map->n_volumes; i++) {
		const char *state = ash_volume_state(s, map->volumes[i]);

		if (strcmp(state, "available") != 0)
			set_state(objects, map->volumes[i]->id, state);
	}
	for (size_t i = 0; i < status->n_pools; i++) {
		uint64_t pool = status->pools[i]->pool;

		set_state(objects, pool, ash_pool_state(s, pool));
		if (ash_pool_is_full(s, pool))
			json_array_append_new(full, json_integer((json_int_t)pool));
	}
	for (size_t i = 0; replication && i < replication->n_groups; i++)
		set_state(objects, replication->groups[i]->id,
			  ash_group_state(s, replication->groups[i]));
	for (size_t i = 0; targets && i < targets->n_publications; i++) {
		const Pb__Publication *p = targets->publications[i];

		set_state(published, p->volume,
			  ash_publication_state(s, p, ASH_PB_FIND(targets, nodes, sdc, p->owner)));
	}
	for (size_t i = 0; i < map->n_devices; i++)
		if (ash_device_is_needed(s, map->devices[i]->id))
			json_array_append_new(needed,
					      json_integer((json_int_t)map->devices[i]->id));
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "objects", objects, "publications", published,
			 "neededDevices", needed, "fullPools", full, "pools", pools_json(map));
}

void gw_health_write(FILE *out, const Pb__QueryReply *status, const Pb__Map *map,
		     const Pb__Targets *targets, const struct ash_states *states, bool current)
{
	json_auto_t *json = states_json(status, map, targets, states);
	Pb__Alerts *alerts = ash_alerts_new(status, map, states, current);

	if (!current)
		drop_mdm_alerts(alerts);
	fputs("\"alerts\":", out);
	gw_pb_write_field(out, alerts, &pb__alerts__descriptor.fields[0]);
	fputs(",\"states\":", out);
	json_dumpf(json, out, JSON_COMPACT);
	ash_pb_free(alerts);
}
