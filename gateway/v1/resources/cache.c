// SPDX-License-Identifier: MIT
#include "common/map/caches.h"
#include "common/map/media.h"
#include "gateway/v1/resources/storage.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	GW_EACH(c->r->view, GW_KIND(SDS), o) {
		const Pb__Sds *sds = o->pb;

		for (size_t i = 0; i < sds->n_caches; i++)
			v1_insert(table, sds->caches[i]->id, sds->caches[i]);
	}
	return true;
}

static uint64_t sds_of(struct v1_call *c, uint64_t cache)
{
	const Pb__Sds *sds = ash_facts_cache_host(v1_facts(c), cache);

	return sds ? sds->id : 0;
}

/* ---------------------------------------------------------------- operations */

static bool poll_shares(struct v1_call *c, const Pb__Cache *cache, struct v1_progress *p)
{
	struct ash_error err = ash_error_ok();
	struct ash_cache_wait w = {0};

	GW_EACH(c->r->view, GW_KIND(DEVICE), dev)
		if (!ash_failed(&err) && ash_device_uses_cache(dev->pb, cache->id))
			err = ash_cache_wait_add(&w, dev->pb,
						 gw_sample_device(c->r->sample, dev->id));
	if (ash_failed(&err))
		return v1_set_state(p, V1_FAILED, "%.400s%s", err.message,
				    w.unused ? "; delete the cache before adding it again" : "");
	*p = (struct v1_progress){
		.done = cache->shares - w.shares_left, .total = cache->shares, .unit = "shares"};
	return v1_set_state(p, *w.pending || !cache->mode ? V1_RUNNING : V1_SUCCEEDED, "%s",
			    w.pending);
}

static const Pb__Cache *find(struct v1_call *c, uint64_t id)
{
	const struct gw_object *o = gw_table_find(v1_objects(c, &v1_cache), id);

	return o ? o->pb : NULL;
}

static bool poll_change(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const Pb__Cache *cache = find(c, id);

	if (cache && cache->provisional && !cache->mode)
		return v1_set_state(p, V1_RUNNING, "it was not formatted, and is being removed");
	if (cache)
		return poll_shares(c, cache, p);
	return v1_set_state(p, V1_FAILED, "the cache was removed") &&
	       v1_find_refusal(c, "CACHE_NOT_ADDED", id, p);
}

static bool poll_removal(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const Pb__Cache *cache = find(c, id);

	p->state = V1_SUCCEEDED;
	if (cache && cache->mode)
		return v1_set_state(p, V1_FAILED, "the removal was cancelled");
	return !cache || poll_shares(c, cache, p);
}

/* A share whose device is merely down has no order to carry out. */
static bool is_changing(const struct v1_call *c, uint64_t cache)
{
	GW_EACH(c->r->view, GW_KIND(DEVICE), dev)
		if (ash_device_uses_cache(dev->pb, cache) &&
		    ash_share_state(dev->pb) >= ASH_SHARE_PENDING &&
		    ash_share_state(dev->pb) != ASH_SHARE_FAILED)
			return true;
	return false;
}

static bool list_changes(struct v1_call *c)
{
	GW_EACH_IN(v1_objects(c, &v1_cache), o)
		if (((Pb__Cache *)o->pb)->mode && is_changing(c, o->id) &&
		    !v1_list_operation(c, &v1_cache_change, o->id, 0))
			return false;
	return true;
}

static bool list_removals(struct v1_call *c)
{
	GW_EACH_IN(v1_objects(c, &v1_cache), o)
		if (!((Pb__Cache *)o->pb)->mode &&
		    !v1_list_operation(c, &v1_cache_removal, o->id, 0))
			return false;
	return true;
}

const struct v1_operation v1_cache_change = {"cache-change", "cache", poll_change, list_changes};
const struct v1_operation v1_cache_removal = {"cache-removal", "cache", poll_removal,
					      list_removals};

/* ---------------------------------------------------------------- changes */

static bool check_mode(struct v1_call *c, Pb__Request *req)
{
	return !json_is_null(json_object_get(c->args, "mode")) ||
	       v1_fail(c, V1_INVALID, "mode", "mode must be one of read|write-back");
}

static bool prepare_addition(struct v1_call *c, Pb__Request *req)
{
	req->admin->command->cache_add->provisional =
		(v1_features(c) & ASH_GATE_CONDITIONAL_CHANGES) != 0;
	return check_mode(c, req);
}

static bool name_addition(struct v1_call *c)
{
	return v1_fail_if_refused(c, &v1_cache, "CACHE_NOT_ADDED") &&
	       v1_started(c, &v1_cache_change, c->created, 0);
}

static bool prepare_change(struct v1_call *c, Pb__Request *req)
{
	bool stays = ((Pb__Cache *)c->object->pb)->mode || v1_given(c, "mode");

	req->admin->command->cache_set->sds = sds_of(c, c->object->id);
	return check_mode(c, req) &&
	       v1_started(c, stays ? &v1_cache_change : &v1_cache_removal, c->object->id, 0);
}

static bool prepare_removal(struct v1_call *c, Pb__Request *req)
{
	req->admin->command->cache_remove->sds = sds_of(c, c->object->id);
	return v1_started(c, &v1_cache_removal, c->object->id, 0);
}

/* ---------------------------------------------------------------- a lost SSD */

/* clang-format off */
static const struct ash_attr removed_device[] = {
	{"name", ASH_ATTR_NAME, "Its name", .stored = "name"},
	{"sds_id", ASH_ATTR_ID, "Its SDS", .refers = "sds", .stored = "sds"},
	{"pool_id", ASH_ATTR_ID, "Its pool", .refers = "pool", .stored = "pool"},
	{"path", ASH_ATTR_TEXT, "Where its disk is", .stored = "path"},
	{"media", ASH_ATTR_CHOICE, "Its media type", .choices = "auto|ssd|hdd", .stored = "media"},
	{0},
};
/* clang-format on */

/* The MDM refuses a device that has the only current replica of a PG. */
static bool remove_device(struct v1_call *c, const Pb__Device *dev, json_t *removed)
{
	Pb__Request *req = v1_request(c, "remove.kind=KIND_DEVICE remove.force=1");
	bool ok;

	req->admin->command->remove->id = dev->id;
	ok = v1_send_for(c, dev->id, req);
	ash_pb_free(req);
	if (ok)
		json_array_append_new(removed, ash_attrs_read(removed_device, dev, NULL));
	return ok;
}

/* The caller needs their paths to add the disks again. */
static bool fail_partway(struct v1_call *c, const json_t *removed)
{
	for (size_t i = 0; i < json_array_size(removed); i++) {
		const json_t *dev = json_array_get(removed, i);

		gw_set(c->r->error, "message",
		       json_sprintf("%s; device \"%s\" at %s was removed",
				    json_string_value(json_object_get(c->r->error, "message")),
				    json_string_value(json_object_get(dev, "name")),
				    json_string_value(json_object_get(dev, "path"))));
	}
	return false;
}

static bool remove_lost(struct v1_call *c, Pb__Request *req)
{
	const Pb__Cache *cache = c->object->pb;
	json_t *removed = json_array();
	struct ash_error err = ash_error_ok();

	gw_set(c->result, "removed_devices", removed);
	GW_EACH(c->r->view, GW_KIND(DEVICE), dev)
		if (!ash_failed(&err) && ash_device_uses_cache(dev->pb, cache->id))
			err = ash_cache_check_lost(dev->pb, cache->path);
	if (ash_failed(&err))
		return gw_fail_mdm(c->r, &err);
	GW_EACH(c->r->view, GW_KIND(DEVICE), dev)
		if (ash_device_uses_cache(dev->pb, cache->id) && ash_device_lacks_cache(dev->pb) &&
		    !remove_device(c, dev->pb, removed))
			return fail_partway(c, removed);
	return (prepare_removal(c, req) && v1_send(c, req)) || fail_partway(c, removed);
}

static bool run_remove_lost(struct v1_call *c)
{
	Pb__Request *req = v1_request(c, "cache_remove.id=$id");
	bool ok;

	req->admin->command->cache_remove->force = v1_flag(c, "force");
	ok = remove_lost(c, req);
	ash_pb_free(req);
	return ok;
}

/* clang-format off */
#define DEVICES(text, path) \
	{"device_ids", ASH_ATTR_ID, text, .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, \
	 .max_items = 60, .refers = "device", .input = (path)}

static const struct ash_attr removal_params[] = {
	{"force", ASH_ATTR_BOOL, "Skip devices that are not up; they cannot open without the SSD",
	 ASH_DEFAULT(false), .input = "cache_remove.force"},
	{0},
};

static const struct v1_action actions[] = {
	{"attach", "Give free shares to devices",
	 ASH_ATTRS(DEVICES("Devices of its SDS without a cache", "cache_set.attach")),
	 "cache_set.id=$id", ASH_GATE_CACHES, .prepare = prepare_change},
	{"detach", "Drain and free the shares of devices",
	 ASH_ATTRS(DEVICES("Devices that it serves", "cache_set.detach")),
	 "cache_set.id=$id", ASH_GATE_CACHES, .prepare = prepare_change},
	{"abandon", "Salvage failed devices without the damaged parts of their shares",
	 ASH_ATTRS(DEVICES("Devices whose share is damaged", "cache_set.abandon"),
		   {"accept_data_loss", ASH_ATTR_BOOL, "Even if PGs have no other current replica",
		    ASH_DEFAULT(false), .input = "cache_set.accept_loss"}),
	 "cache_set.id=$id", ASH_GATE_CACHE_RECOVERY, .prepare = prepare_change},
	{"remove-lost", "Remove a cache whose SSD is gone, and the devices that failed with it",
	 removal_params, .feature = ASH_GATE_CACHES, .run = run_remove_lost,
	 .result = ASH_ATTRS({"removed_devices", ASH_ATTR_OBJECT,
			      "Their disks are sound. Post each to /devices to add it again, empty",
			      .flags = ASH_ATTR_LIST, .members = removed_device}),
	 .id = "removeLostCache"},
	{0},
};
/* clang-format on */

const struct v1_resource v1_cache = {
	V1_VIEW(ash_cache_view),
	.load = load,
	.create = V1_ACTION(.help = "Add a cache; the SSD is formatted and loses its contents",
			    .request = "cache_add", .feature = ASH_GATE_CACHES,
			    .prepare = prepare_addition, .finish = name_addition),
	.patch = V1_ACTION(.help = "Change a cache", .request = "cache_set.id=$id",
			   .feature = ASH_GATE_CACHES, .prepare = prepare_change),
	.remove = V1_ACTION(.help = "Drain and remove a cache; keep the SSD until that succeeds",
			    .params = removal_params, .request = "cache_remove.id=$id",
			    .feature = ASH_GATE_CACHES, .prepare = prepare_removal),
	.actions = actions,
};
