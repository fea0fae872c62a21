// SPDX-License-Identifier: MIT
/* Adding, changing and removing caches. */
#include "common/base/size.h"
#include "common/map/media.h"
#include "mdm/core/apply/caches/caches.h"

#define SHARES_MAX 60
#define RAM_MIN_BYTES (16ULL << 20)
#define RAM_MAX_BYTES (1ULL << 40)

static const char *mode_name(Pb__CacheMode mode)
{
	return mode == PB__CACHE_MODE__CACHE_READ ? "read" : "write-back";
}

/* For a command that has passed its check. NULL if it names none. */
static Pb__Cache *named_cache(const struct mdm_state *st, const Pb__Sds *sds, uint64_t id,
			      const char *path)
{
	Pb__Cache *cache = NULL;
	struct ash_error err = mdm_cache_find(st, sds, id, path, &cache);

	return ash_failed(&err) ? NULL : cache;
}

static struct ash_error check_attach(const struct mdm_state *st, const Pb__Sds *sds,
				     const uint64_t *ids, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		const Pb__Device *dev = mdm_device(st, ids[i]);

		if (!dev)
			return mdm_no_such(PB__KIND__KIND_DEVICE, ids[i]);
		if (dev->sds != sds->id)
			return ash_error_invalid("device_ids",
						 "device \"%s\" does not belong to SDS \"%s\"",
						 dev->name, sds->name);
		if (dev->cache)
			return ash_error_for("device_ids", ASH_E_EXISTS,
					     "device \"%s\" already uses cache %s", dev->name,
					     dev->cache->path);
		for (size_t k = 0; k < i; k++)
			if (ids[k] == ids[i])
				return ash_error_invalid("device_ids",
							 "device \"%s\" is named twice", dev->name);
	}
	return ash_error_ok();
}

/* ---------------------------------------------------------------- add */

static size_t users_of(const struct mdm_state *st, const Pb__CmdCacheAdd *c)
{
	size_t count = c->n_devices;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		count += !c->n_devices && dev->sds == c->sds && mdm_cache_wanted(st, dev);
	return count;
}

static struct ash_error add_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdCacheAdd *c = body;
	const Pb__Sds *sds = mdm_sds(st, c->sds);
	size_t users = users_of(st, c);
	struct ash_error err;

	if (!sds)
		return mdm_no_such(PB__KIND__KIND_SDS, c->sds);
	if (!c->mode || c->mode > PB__CACHE_MODE__CACHE_WRITE_BACK || !mdm_is_uuid(&c->uuid))
		return ash_error_invalid("mode", "a cache needs the mode read or write-back");
	err = mdm_cache_check_path(st, sds, c->path);
	if (ash_failed(&err))
		return err;
	if (!users)
		return ash_error_make(
			ASH_E_STATE,
			"SDS \"%s\" has no hard disk without a cache; name devices with --device, "
			"or correct their media type with `ashlar device set`",
			sds->name);
	if ((c->shares ? c->shares : users) > SHARES_MAX || sds->n_caches >= MDM_CACHES_MAX)
		return ash_error_invalid("shares|device_ids|sds",
					 "the limits are %d shares per cache and %d caches per SDS",
					 SHARES_MAX, MDM_CACHES_MAX);
	if (c->shares && c->shares < c->n_devices)
		return ash_error_invalid("shares", "%zu devices need as many shares, not %u",
					 c->n_devices, c->shares);
	return check_attach(st, sds, c->devices, c->n_devices);
}

static void add_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdCacheAdd *c = body;
	Pb__Sds *sds = mdm_sds(st, c->sds);
	Pb__Cache *cache = mdm_cache_new(st, sds, &c->uuid, c->path);

	res->id = cache->id;
	cache->mode = c->mode;
	cache->shares = c->shares ? c->shares : (uint32_t)users_of(st, c);
	cache->automatic = !c->n_devices;
	cache->force = c->force;
	cache->provisional = c->provisional;
	for (size_t i = 0; i < c->n_devices; i++)
		mdm_cache_attach(st, cache, mdm_device(st, c->devices[i]));
	mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_ADDED", PB__KIND__KIND_SDS, sds->name,
		  "%s cache %s was added to SDS \"%s\"", mode_name(c->mode), c->path, sds->name);
	mdm_caches_settle(st, sds->id);
}

const struct mdm_verb mdm_verb_cache_add = {add_check, add_apply};

/* ---------------------------------------------------------------- set */

static struct ash_error check_members(const struct mdm_state *st, const Pb__Sds *sds,
				      const Pb__Cache *cache, const Pb__CmdCacheSet *c)
{
	unsigned free_shares = mdm_cache_free_shares(st, cache);

	for (size_t i = 0; i < c->n_detach; i++) {
		const Pb__Device *dev = mdm_device(st, c->detach[i]);

		if (!dev)
			return mdm_no_such(PB__KIND__KIND_DEVICE, c->detach[i]);
		if (!mdm_cache_serves(cache, dev))
			return ash_error_invalid("device_ids",
						 "device \"%s\" does not use cache %s", dev->name,
						 cache->path);
	}
	if (c->n_attach > free_shares)
		return ash_error_make(
			ASH_E_CAPACITY,
			"cache %s has %u of %u shares free; detach a device first, or "
			"remove the cache and add it with more --shares",
			cache->path, free_shares, cache->shares);
	return check_attach(st, sds, c->attach, c->n_attach);
}

static struct ash_error set_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdCacheSet *c = body;
	const Pb__Sds *sds = mdm_sds(st, c->sds);
	Pb__Cache *cache = NULL;
	struct ash_error err = ash_error_ok();

	if (!sds)
		return mdm_no_such(PB__KIND__KIND_SDS, c->sds);
	if (c->ram_bytes && (c->ram_bytes < RAM_MIN_BYTES || c->ram_bytes > RAM_MAX_BYTES))
		return ash_error_invalid("ram_bytes",
					 "a RAM cache has 16 MiB to 1 TiB; 0 turns it off");
	if (!c->id && !*c->path && !c->mode && !*c->new_path && !c->n_attach && !c->n_detach &&
	    !c->n_abandon)
		return err;
	err = mdm_cache_find(st, sds, c->id, c->path, &cache);
	if (!cache)
		return err;
	if (c->mode > PB__CACHE_MODE__CACHE_WRITE_BACK)
		return ash_error_invalid("mode", "cache mode %d is unknown", (int)c->mode);
	if (!cache->mode && !c->mode && c->n_attach)
		return ash_error_make(ASH_E_STATE,
				      "cache %s is being removed; give --mode to keep it",
				      cache->path);
	if (*c->new_path)
		err = mdm_cache_check_new_path(st, sds, cache, c->new_path);
	if (!ash_failed(&err))
		err = mdm_cache_check_abandon(st, cache, c);
	return ash_failed(&err) ? err : check_members(st, sds, cache, c);
}

/* A device that is not up has nothing to release, unless the share may hold its data. */
static void release(struct mdm_state *st, Pb__Device *dev, bool force)
{
	if (dev->state != PB__DEVICE_STATE__DEVICE_UP && (force || !dev->cache->bound))
		mdm_cache_detach(st, dev);
	else if (dev->cache->mode)
		mdm_cache_order(st, dev, PB__CACHE_MODE__CACHE_OFF);
}

static void set_cache(struct mdm_state *st, const Pb__Sds *sds, Pb__Cache *cache,
		      const Pb__CmdCacheSet *c)
{
	bool revived = c->mode && !cache->mode;

	mdm_cache_apply_abandon(st, c);
	if (c->mode)
		cache->mode = c->mode;
	if (*c->new_path)
		mdm_cache_set_path(st, sds->id, cache, c->new_path);
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!mdm_cache_serves(cache, dev) || (!c->mode && !*c->new_path))
			continue;
		mdm_cache_order(st, dev,
				dev->cache->mode || revived ? cache->mode : dev->cache->mode);
	}
	for (size_t i = 0; i < c->n_attach; i++)
		mdm_cache_attach(st, cache, mdm_device(st, c->attach[i]));
	for (size_t i = 0; i < c->n_detach; i++) {
		Pb__Device *dev = mdm_device(st, c->detach[i]);

		cache->automatic = false;
		if (dev->cache)
			release(st, dev, false);
	}
	mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_CHANGED", PB__KIND__KIND_SDS, sds->name,
		  "cache %s of SDS \"%s\" was changed%s%s", cache->path, sds->name,
		  c->mode ? " to mode " : "", c->mode ? mode_name(c->mode) : "");
}

static void set_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdCacheSet *c = body;
	Pb__Sds *sds = mdm_sds(st, c->sds);
	Pb__Cache *cache = named_cache(st, sds, c->id, c->path);
	char size[24];

	res->id = cache ? cache->id : sds->id;
	if (cache)
		set_cache(st, sds, cache, c);
	if (c->has_ram) {
		sds->ram_cache_bytes = c->ram_bytes;
		mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_CHANGED", PB__KIND__KIND_SDS,
			  sds->name, "the RAM cache of SDS \"%s\" was set to %s", sds->name,
			  ash_size_format(c->ram_bytes, size, sizeof(size)));
	}
	mdm_touch(st, PB__KIND__KIND_SDS, sds);
	mdm_caches_settle(st, sds->id);
}

const struct mdm_verb mdm_verb_cache_set = {set_check, set_apply};

/* ---------------------------------------------------------------- remove */

static struct ash_error remove_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdCacheRemove *c = body;
	const Pb__Sds *sds = mdm_sds(st, c->sds);
	Pb__Cache *cache = NULL;
	struct ash_error err;

	if (!sds)
		return mdm_no_such(PB__KIND__KIND_SDS, c->sds);
	err = mdm_cache_find(st, sds, c->id, c->path, &cache);
	if (!cache)
		return err;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (!c->force && mdm_cache_serves(cache, dev) && dev->cache->bound &&
		    dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
			return ash_error_make(
				ASH_E_IN_USE,
				"cache %s may hold data of failed device \"%s\"; restore the device, or "
				"first run `ashlar device remove %s`%s",
				cache->path, dev->name, dev->name,
				ash_device_lacks_cache(dev) ? "; if the SSD is lost, add --lost"
							    : "");
	return ash_error_ok();
}

static void begin_removal(struct mdm_state *st, Pb__Sds *sds, Pb__Cache *cache, bool force)
{
	cache->mode = PB__CACHE_MODE__CACHE_OFF;
	mdm_touch(st, PB__KIND__KIND_SDS, sds);
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_cache_serves(cache, dev))
			release(st, dev, force);
}

/* The API's operation finds the reason by the id in this event. */
void mdm_cache_take_back(struct mdm_state *st, Pb__Sds *sds, Pb__Cache *cache, const char *reason)
{
	mdm_event(st, PB__SEVERITY__SEV_WARNING, "CACHE_NOT_ADDED", PB__KIND__KIND_SDS, sds->name,
		  "cache %llu (SDS \"%s\") was not added: %s", (unsigned long long)cache->id,
		  sds->name, reason);
	mdm_event_explain(st, ASH_CAUSE_OTHER, cache->id);
	begin_removal(st, sds, cache, true);
}

static void remove_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdCacheRemove *c = body;
	Pb__Sds *sds = mdm_sds(st, c->sds);
	Pb__Cache *cache = named_cache(st, sds, c->id, c->path);

	res->id = cache->id;
	begin_removal(st, sds, cache, c->force);
	mdm_caches_settle(st, sds->id);
}

const struct mdm_verb mdm_verb_cache_remove = {remove_check, remove_apply};
