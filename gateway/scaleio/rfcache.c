// SPDX-License-Identifier: MIT
/*
 * RfcacheDevice, an SSD cache in read mode, and the rfcache switches of domains, pools and SDSs.
 * A switch attaches or detaches the devices in its scope, and is on while any of them is attached.
 * Write-back caches have no counterpart in ScaleIO, so the API neither shows nor changes them.
 */
#include <time.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/map/media.h"
#include "gateway/scaleio/scaleio_int.h"

#define RELEASE_WAIT_NS 20000000000ull
#define POLL_NS 100000000

static bool is_rfcache(const Pb__Cache *cache)
{
	return cache->mode == PB__CACHE_MODE__CACHE_READ;
}

static bool is_cached(const Pb__Device *d)
{
	return d->cache && d->cache->mode == PB__CACHE_MODE__CACHE_READ;
}

static bool uses(const Pb__Device *d, const Pb__Cache *cache)
{
	return d->cache && d->cache->id == cache->id;
}

static const struct gw_table *caches(struct gw_request *r)
{
	struct gw_table *t = &r->derived[GW_RFCACHES];

	if (t->objects)
		return t;
	*t = gw_table_new(0);
	GW_EACH(r->view, GW_KIND(SDS), o) {
		const Pb__Sds *sds = o->pb;

		for (size_t i = 0; i < sds->n_caches; i++) {
			struct gw_object *cache =
				is_rfcache(sds->caches[i]) ? gw_object_new(sds->caches[i]) : NULL;

			if (!cache)
				continue;
			cache->name = ((const Pb__Cache *)cache->pb)->path;
			gw_table_insert(t, cache);
		}
	}
	return t;
}

static const struct gw_object *sds_of(const struct gw_view *view, const Pb__Cache *cache)
{
	GW_EACH(view, GW_KIND(SDS), o) {
		const Pb__Sds *sds = o->pb;

		for (size_t i = 0; i < sds->n_caches; i++)
			if (sds->caches[i]->id == cache->id)
				return o;
	}
	abort();
}

static bool belongs(struct gw_request *r, const struct gw_object *o, uint64_t owner)
{
	return gw_view_belongs(r->view, GW_KIND(SDS), sds_of(r->view, o->pb), owner);
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Cache *cache = pb;
	json_t *devices = json_array();
	const char *error = NULL;

	GW_EACH(r->view, GW_KIND(DEVICE), o) {
		const Pb__Device *d = o->pb;

		if (!uses(d, cache) || !is_cached(d))
			continue;
		json_array_append_new(devices, gw_json_id(d->id));
		if (d->cache->state == PB__CACHE_STATE__CACHE_FAILED)
			error = d->cache->error;
	}
	gw_set_id(json, "sdsId", sds_of(r->view, cache)->id);
	gw_set_text(json, "deviceCurrentPathName", cache->path);
	gw_set_text(json, "deviceOriginalPathName", cache->path);
	gw_set_text(json, "deviceState", cache->bytes ? "Normal" : "InitialTest");
	gw_set_text(json, "errorState", error ? "Error" : "None");
	gw_set(json, "errorMessage", error ? gw_json_text(error) : json_null());
	gw_set_number(json, "maxCapacityInKb", cache->bytes * cache->shares >> 10);
	gw_set(json, "cachedDeviceIds", devices);
}

/* Hard disks, and every device of a pool that asks for the cache. */
static bool wants_cache(const struct api_call *c, const Pb__Device *d)
{
	const struct gw_object *pool = gw_view_find(c->r->view, GW_KIND(POOL), d->pool);
	json_auto_t *stored = api_stored(pool->pb);

	if (d->leaving || d->state == PB__DEVICE_STATE__DEVICE_FAILED ||
	    (d->cache && d->cache->mode))
		return false;
	return c->object == pool || json_is_true(json_object_get(stored, "useRfcache")) ||
	       ash_device_media(d, pool->pb) == PB__MEDIA__MEDIA_HDD;
}

static uint64_t *room_for_devices(const struct api_call *c)
{
	return ash_xcalloc(c->r->view->table[GW_KIND(DEVICE)].count + 1, sizeof(uint64_t));
}

static bool create(struct api_call *c)
{
	Pb__CmdCacheAdd cmd = PB__CMD_CACHE_ADD__INIT;
	bool ok;

	cmd.sds = api_number(c, "sdsId");
	cmd.path = api_text(c, "deviceCurrentPathname");
	cmd.mode = PB__CACHE_MODE__CACHE_READ;
	cmd.force = api_number(c, "forceDeviceTakeover") != 0;
	cmd.devices = room_for_devices(c);
	GW_EACH(c->r->view, GW_KIND(DEVICE), o)
		if (((const Pb__Device *)o->pb)->sds == cmd.sds && wants_cache(c, o->pb))
			cmd.devices[cmd.n_devices++] = o->id;
	ok = api_create(c, PB__COMMAND__C_CACHE_ADD, &cmd);
	free(cmd.devices);
	return ok;
}

static bool remove_cache(struct api_call *c)
{
	Pb__CmdCacheRemove cmd = PB__CMD_CACHE_REMOVE__INIT;

	cmd.sds = sds_of(c->r->view, c->object->pb)->id;
	cmd.path = ((const Pb__Cache *)c->object->pb)->path;
	return api_command(c, PB__COMMAND__C_CACHE_REMOVE, &cmd);
}

/* ---------------------------------------------------------------- switches */

void api_describe_rfcache(struct gw_request *r, uint64_t owner, const char *key, json_t *json)
{
	GW_EACH(r->view, GW_KIND(DEVICE), o)
		if (is_cached(o->pb) && gw_view_belongs(r->view, GW_KIND(DEVICE), o, owner))
			gw_set_bool(json, key, true);
}

/* @handled has the devices that an earlier cache of the SDS has taken. */
static bool switch_cache(struct api_call *c, const Pb__Cache *cache, bool on,
			 struct ash_htab *handled)
{
	Pb__CmdCacheSet cmd = PB__CMD_CACHE_SET__INIT;
	size_t count = 0, free_shares = cache->shares;
	uint64_t *ids = room_for_devices(c);
	bool ok;

	cmd.sds = sds_of(c->r->view, cache)->id;
	cmd.path = cache->path;
	GW_EACH(c->r->view, GW_KIND(DEVICE), o)
		free_shares -= uses(o->pb, cache) && ((const Pb__Device *)o->pb)->cache->mode;
	GW_EACH(c->r->view, GW_KIND(DEVICE), o) {
		const Pb__Device *d = o->pb;

		if (d->sds != cmd.sds || ash_htab_get(handled, d->id) ||
		    !gw_view_belongs(c->r->view, GW_KIND(DEVICE), o, c->object->id) ||
		    !(on ? count < free_shares && wants_cache(c, d)
			 : uses(d, cache) && is_cached(d)))
			continue;
		ids[count++] = d->id;
		if (ash_htab_put(handled, d->id, o))
			abort();
	}
	cmd.attach = cmd.detach = ids;
	*(on ? &cmd.n_attach : &cmd.n_detach) = count;
	ok = !count || api_command(c, PB__COMMAND__C_CACHE_SET, &cmd);
	free(ids);
	return ok;
}

static bool is_releasing(const struct gw_view *view, uint64_t owner)
{
	GW_EACH(view, GW_KIND(DEVICE), o) {
		const Pb__Device *d = o->pb;

		if (d->cache && !d->cache->mode && !d->cache->bound &&
		    gw_view_belongs(view, GW_KIND(DEVICE), o, owner))
			return true;
	}
	return false;
}

/* A detached device keeps its share until its SDS has released it, and cannot be attached again. */
static void wait_until_released(struct api_call *c, uint64_t owner)
{
	uint64_t deadline = ash_clock_ns() + RELEASE_WAIT_NS;

	while (ash_clock_ns() < deadline && api_reload(c->r)) {
		if (!is_releasing(c->r->view, owner))
			return;
		nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
	}
	gw_set_text(c->result, "note",
		    "an SDS has not released its cache yet; it can be enabled again after that");
}

bool api_switch_rfcache(struct api_call *c)
{
	bool on = api_number(c, c->action->params[0].key), ok = true;
	struct ash_htab handled = {0};

	GW_EACH_IN(caches(c->r), o)
		ok = ok && switch_cache(c, o->pb, on, &handled);
	ash_htab_done(&handled);
	ok = ok && api_store(c);
	if (ok && !on)
		wait_until_released(c, c->object->id);
	return ok;
}

static const struct api_action actions[] = {
	{"removeRfcacheDevice", remove_cache, NULL},
	{0},
};

const struct api_type api_rfcache = {
	.name = "RfcacheDevice",
	.noun = "RFcache device",
	.table = caches,
	.belongs = belongs,
	.statistics = api_no_statistics,
	.not_found = GW_E_DEVICE_NOT_FOUND,
	.exists = GW_E_DEVICE_EXISTS,
	.describe = describe,
	.create = {"create", create,
		   API_PARAMS({"deviceCurrentPathname", .required = true},
			      {"sdsId", API_ID, .required = true, .of = &api_sds},
			      {"forceDeviceTakeover", .type = API_BOOL})},
	.actions = actions,
};
