// SPDX-License-Identifier: MIT
/* Compact views of the cluster in Ashlar's own terms, for the console. Sizes are in bytes. */
#include "gateway/http/routes.h"
#include "gateway/names.h"
#include "gateway/scaleio/scaleio.h"

#define EVENTS_MAX 1000

typedef void describe_fn(struct gw_request *r, const void *pb, json_t *json);

static json_t *rate_json(const Pb__IoCounter *c)
{
	return json_pack("{s:I, s:I, s:I, s:I}", "iops", (json_int_t)c->ops, "bytes",
			 (json_int_t)c->bytes, "meanUs", (json_int_t)ash_iostat_mean_us(c), "p99Us",
			 (json_int_t)ash_iostat_p99_us(c));
}

static void set_rates(struct gw_request *r, json_t *json, uint64_t id, bool device)
{
	const struct ash_iostat *rates = &r->sample->rates;

	gw_set(json, "read",
	       rate_json(ash_iostat_find(rates, id,
					 device ? PB__IO_OP__IO_DEVICE_READ : PB__IO_OP__IO_READ)));
	gw_set(json, "write",
	       rate_json(ash_iostat_find(
		       rates, id, device ? PB__IO_OP__IO_DEVICE_WRITE : PB__IO_OP__IO_WRITE)));
}

/* Null until a new leader has heard from every device. */
static json_t *capacity_json(const Pb__CapacityUse *c)
{
	json_t *json;

	if (!c || c->untold)
		return json_null();
	json = json_object();
	gw_set_number(json, "raw", c->raw);
	gw_set_number(json, "spare", c->spare);
	gw_set_number(json, "spareSpent", c->spare_spent);
	gw_set_number(json, "usable", c->usable);
	gw_set_number(json, "used", c->used);
	gw_set_number(json, "reservedThick", c->reserved_thick);
	gw_set_number(json, "reservedMigration", c->reserved_migration);
	gw_set_number(json, "free", c->free);
	gw_set_number(json, "provisioned", c->provisioned);
	return json;
}

/* Zeros where sealing is not in use, so that a monitoring item always has a value. */
static json_t *sealing_json(const Pb__SealStatus *status)
{
	static const Pb__SealStatus unused;
	const Pb__SealStatus *s = status ? status : &unused;
	json_t *json = json_object();

	gw_set_number(json, "sealed", s->sealed_bytes);
	gw_set_number(json, "shards", s->shard_bytes);
	gw_set_number(json, "degradedChunks", s->degraded_chunks);
	gw_set_number(json, "unavailableChunks", s->unavailable_chunks);
	return json;
}

static void describe_pool(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Pool *pool = pb;
	const Pb__PoolStatus *status = gw_sample_pool(r->sample, pool->id);

	gw_set_id(json, "domain", pool->domain);
	gw_set_number(json, "sparePercent", pool->spare_pct);
	gw_set(json, "capacity", capacity_json(status ? status->capacity : NULL));
	gw_set(json, "sealing", sealing_json(status ? status->sealing : NULL));
	gw_set(json, "rebuild", gw_policy_json(pool->rebuild));
	gw_set(json, "rebalance", gw_policy_json(pool->rebalance));
	set_rates(r, json, pool->id, false);
}

static const char *sds_state(const Pb__Sds *sds)
{
	if (sds->maintenance && !sds->maintenance_ends)
		return "maintenance";
	if (!sds->up)
		return "down";
	if (sds->maintenance_ends)
		return "resyncing";
	return sds->leaving ? "removing" : "up";
}

static void describe_sds(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Sds *sds = pb;

	gw_set_id(json, "domain", sds->domain);
	gw_set_id(json, "faultSet", sds->fault_set);
	gw_set_text(json, "address", sds->control_address);
	gw_set_text(json, "state", gw_sds_is_draining(r, sds) ? "draining" : sds_state(sds));
	set_rates(r, json, sds->id, false);
}

static const char *device_state(const Pb__Device *device)
{
	switch (device->state) {
	case PB__DEVICE_STATE__DEVICE_ADDING:
		return "adding";
	case PB__DEVICE_STATE__DEVICE_UP:
		return device->leaving ? "removing" : "up";
	case PB__DEVICE_STATE__DEVICE_FAILED:
		return "failed";
	default:
		return "down";
	}
}

static void describe_device(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Device *device = pb;
	const Pb__DeviceStats *stats = gw_sample_device(r->sample, device->id);

	gw_set_id(json, "sds", device->sds);
	gw_set_id(json, "pool", device->pool);
	gw_set_text(json, "path", device->path);
	gw_set_text(json, "state", device_state(device));
	gw_set_number(json, "capacity", device->capacity);
	gw_set(json, "used", stats ? json_integer((json_int_t)stats->used) : json_null());
	gw_set(json, "recentErrors", stats ? json_integer(stats->recent_errors) : json_null());
	set_rates(r, json, device->id, true);
}

static void describe_sdc(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Sdc *sdc = pb;

	gw_set_bool(json, "connected", gw_sample_session(r->sample, sdc->id));
	gw_set(json, "address", gw_sdc_ip(r, sdc->id));
	gw_set(json, "guid", gw_sdc_guid(sdc));
	set_rates(r, json, sdc->id, false);
}

static const char *volume_type(const Pb__Volume *volume)
{
	if (volume->type == PB__VOLUME_TYPE__VOLUME_BASE)
		return volume->thin ? "thin" : "thick";
	return volume->type == PB__VOLUME_TYPE__VOLUME_CLONE ? "clone" : "snapshot";
}

static void describe_volume(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Volume *volume = pb;
	const Pb__VolumeUse *use = gw_sample_usage(r->sample, volume);

	gw_set_id(json, "pool", volume->pool);
	gw_set_number(json, "size", volume->size);
	gw_set(json, "allocated", use ? json_integer((json_int_t)use->allocated) : json_null());
	gw_set_text(json, "type", volume_type(volume));
	gw_set_number(json, "created", volume->created_unix_s);
	gw_set_id(json, "parent", volume->parent);
	gw_set_id(json, "group", volume->group);
	gw_set_id(json, "sourcePolicy", volume->source_policy);
	gw_set_bool(json, "readOnly", volume->read_only || volume->secure_until_unix_s);
	gw_set(json, "mappings", gw_mappings_json(r, volume));
	set_rates(r, json, volume->id, false);
}

static json_t *object_json(struct gw_request *r, const struct gw_object *o, describe_fn *describe)
{
	json_t *json =
		json_pack("{s:o, s:o}", "id", gw_json_id(o->id), "name", gw_json_name(o->name));

	if (describe)
		describe(r, o->pb, json);
	return json;
}

static json_t *list_json(struct gw_request *r, Pb__Kind kind, describe_fn *describe)
{
	json_t *list = json_array();

	GW_EACH(r->view, kind, o)
		json_array_append_new(list, object_json(r, o, describe));
	return list;
}

static const char *health_name(Pb__Health health)
{
	if (health == PB__HEALTH__HEALTH_OK)
		return "ok";
	return health == PB__HEALTH__HEALTH_DEGRADED ? "degraded" : "failed";
}

static json_t *reasons_json(const Pb__QueryReply *q)
{
	json_t *list = json_array();

	for (size_t i = 0; i < q->n_reasons; i++) {
		const Pb__ReasonDetail *detail =
			i < q->n_reason_details ? q->reason_details[i] : NULL;
		json_t *json = json_object();

		gw_set_text(json, "code", detail ? detail->code : "");
		gw_set_text(json, "severity",
			    detail && detail->severity ? health_name(detail->severity) : "warning");
		gw_set_text(json, "message", q->reasons[i]);
		json_array_append_new(list, json);
	}
	return list;
}

static json_t *work_json(const Pb__QueryReply *q)
{
	json_t *list = json_array();

	for (size_t i = 0; i < q->n_work; i++) {
		const Pb__Work *w = q->work[i];
		json_t *json = json_object();

		gw_set_id(json, "pool", w->pool);
		gw_set_text(json, "kind", w->kind);
		gw_set(json, "subject", gw_json_name(*w->object ? w->object : w->pool_name));
		gw_set_number(json, "pgsDone", w->groups_done);
		gw_set_number(json, "pgsLeft", w->groups_left);
		gw_set_number(json, "pgsWaiting", w->waiting);
		gw_set_number(json, "bytesLeft", w->bytes_left);
		gw_set_number(json, "bytesPerSecond", w->bytes_per_s);
		gw_set_number(json, "secondsLeft", w->seconds_left);
		json_array_append_new(list, json);
	}
	return list;
}

static json_t *mdms_json(const Pb__QueryReply *q)
{
	json_t *list = json_array();

	for (size_t i = 0; i < q->n_mdms; i++) {
		json_t *json = json_object();

		gw_set_text(json, "name", q->mdms[i]->name);
		gw_set_text(json, "address", q->mdms[i]->client_address);
		gw_set_text(json, "state", q->mdms[i]->reachable ? q->mdms[i]->state : "down");
		json_array_append_new(list, json);
	}
	return list;
}

static void describe_system(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__QueryReply *q = r->sample->status;

	gw_set_text(json, "user", r->user.name);
	gw_set_text(json, "role", ash_role_name(r->user.role));
	gw_set_bool(json, "clusterUser", r->user.has_ticket);
	gw_set_text(json, "health", health_name(q->health));
	gw_set(json, "reasons", reasons_json(q));
	gw_set(json, "capacity", capacity_json(q->capacity));
	gw_set_number(json, "pgs", q->pgs);
	gw_set_number(json, "degradedPgs", q->degraded_pgs);
	gw_set_number(json, "failedPgs", q->failed_pgs);
	gw_set_number(json, "volumes", r->view->table[GW_KIND(VOLUME)].count);
	set_rates(r, json, 0, false);
	gw_set(json, "work", work_json(q));
	gw_set(json, "mdms", mdms_json(q));
	gw_set(json, "domains", list_json(r, GW_KIND(DOMAIN), NULL));
	gw_set(json, "faultSets", list_json(r, GW_KIND(FAULT_SET), NULL));
	gw_set(json, "pools", list_json(r, GW_KIND(POOL), describe_pool));
	gw_set(json, "sdss", list_json(r, GW_KIND(SDS), describe_sds));
	gw_set(json, "devices", list_json(r, GW_KIND(DEVICE), describe_device));
	gw_set(json, "sdcs", list_json(r, GW_KIND(SDC), describe_sdc));
}

bool gw_serve_overview(struct gw_request *r)
{
	return gw_load_cluster(r) &&
	       gw_send(r, object_json(r, gw_view_system(r->view), describe_system));
}

bool gw_serve_volumes(struct gw_request *r)
{
	size_t sent = 0;

	if (!gw_load_cluster(r))
		return false;
	fputc('[', r->out);
	GW_EACH(r->view, GW_KIND(VOLUME), o) {
		fputs(sent++ ? "," : "", r->out);
		gw_send(r, object_json(r, o, describe_volume));
	}
	fputc(']', r->out);
	return true;
}

bool gw_serve_events(struct gw_request *r)
{
	static const char *const severities[] = {"info", "warning", "error", "critical"};
	struct gw_link *link = r->gw->cache.link;
	struct ash_error err;
	Pb__Reply *reply = gw_link_confirm_leader(link, &err)
				   ? gw_link_query(link, "events", EVENTS_MAX, &err)
				   : NULL;
	json_t *list;

	if (!reply)
		return gw_fail_mdm(r, &err);
	list = json_array();
	for (size_t i = 0; i < reply->query->n_events; i++) {
		const Pb__Event *e = reply->query->events[i];
		json_t *json = json_object();

		gw_set_number(json, "seq", e->seq);
		gw_set_number(json, "unixMs", e->unix_ms);
		gw_set_text(json, "severity",
			    (unsigned)e->severity <= PB__SEVERITY__SEV_CRITICAL
				    ? severities[e->severity]
				    : "unknown");
		gw_set_text(json, "code", e->code);
		gw_set_text(json, "object", e->object);
		gw_set_text(json, "message", e->message);
		json_array_append_new(list, json);
	}
	ash_pb_free(reply);
	return gw_send(r, list);
}

bool gw_serve_audit(struct gw_request *r)
{
	Pb__Reply *reply;
	json_t *list;

	if (r->user.role < ASH_USER_ADMINISTRATOR)
		return gw_fail(r, 403, GW_E_DENIED,
			       "Permission denied: the role cannot read the audit log");
	reply = gw_access_list(r, PB__ACCESS_LIST__LIST_AUDIT);
	if (!reply)
		return false;
	list = json_array();
	for (size_t i = 0; i < reply->access->n_audit; i++) {
		const Pb__AuditRecord *record = reply->access->audit[i];
		json_t *json = json_object();

		gw_set_number(json, "unixMs", record->unix_ms);
		gw_set_text(json, "actor", record->actor);
		gw_set_text(json, "source", record->source);
		gw_set_text(json, "via", record->via);
		gw_set_text(json, "action", record->action);
		gw_set_text(json, "detail", record->detail);
		gw_set_bool(json, "denied", record->denied);
		json_array_append_new(list, json);
	}
	ash_pb_free(reply);
	return gw_send(r, list);
}
