// SPDX-License-Identifier: MIT
/* Where a cache's SSD is: look-ups by path, new paths, and moves to another SDS. */
#include <stdio.h>
#include <string.h>

#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/gate.h"

Pb__Cache *mdm_cache_at(const Pb__Sds *sds, const char *path)
{
	for (size_t i = 0; i < sds->n_caches; i++)
		if (!strcmp(sds->caches[i]->path, path))
			return sds->caches[i];
	return NULL;
}

const Pb__Device *mdm_device_open_at(const struct mdm_state *st, uint64_t sds, const char *path)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds && dev->state == PB__DEVICE_STATE__DEVICE_UP &&
		    !strcmp(dev->path, path))
			return dev;
	return NULL;
}

struct ash_error mdm_cache_find_id(const Pb__Sds *sds, uint64_t id, Pb__Cache **ret_cache)
{
	for (size_t i = 0; i < sds->n_caches; i++)
		if (sds->caches[i]->id == id) {
			*ret_cache = sds->caches[i];
			return ash_error_ok();
		}
	return ash_error_make(ASH_E_NOT_FOUND,
			      "SDS \"%s\" has no cache with ID %llu; see `ashlar cache list`",
			      sds->name, (unsigned long long)id);
}

static struct ash_error check_unique(const struct mdm_state *st, const Pb__Sds *sds,
				     const Pb__Cache *first)
{
	const Pb__Device *dev = mdm_device_open_at(st, sds->id, first->path);
	char others[160] = "";

	if (dev)
		snprintf(others, sizeof(others), " and device \"%s\"", dev->name);
	for (size_t i = 0; i < sds->n_caches; i++) {
		size_t used = strlen(others);

		if (sds->caches[i] != first && !strcmp(sds->caches[i]->path, first->path))
			snprintf(others + used, sizeof(others) - used, " and cache %llu",
				 (unsigned long long)sds->caches[i]->id);
	}
	if (!*others || !mdm_gate_enabled(st, ASH_GATE_CACHE_RECOVERY))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_INVALID,
		"cache %llu%s were last seen at %s; name the cache with --id, from `ashlar cache list`",
		(unsigned long long)first->id, others, first->path);
}

struct ash_error mdm_cache_find(const struct mdm_state *st, const Pb__Sds *sds, uint64_t id,
				const char *path, Pb__Cache **ret_cache)
{
	Pb__Cache *cache = mdm_cache_at(sds, path);
	struct ash_error err;

	if (id) {
		err = mdm_gate_require(st, ASH_GATE_CACHE_RECOVERY, "naming a cache by its ID");
		return ash_failed(&err) ? err : mdm_cache_find_id(sds, id, ret_cache);
	}
	if (!cache)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"SDS \"%s\" has no cache at \"%.255s\"; see `ashlar cache list`", sds->name,
			path);
	err = check_unique(st, sds, cache);
	if (!ash_failed(&err))
		*ret_cache = cache;
	return err;
}

/* ---------------------------------------------------------------- new paths */

struct ash_error mdm_cache_check_path(const struct mdm_state *st, const Pb__Sds *sds,
				      const char *path)
{
	if (*path != '/' || strlen(path) > 255)
		return ash_error_invalid(
			"cache_path|path",
			"a cache's path must be absolute and have at most 255 characters");
	if (mdm_cache_at(sds, path))
		return ash_error_for("cache_path|path", ASH_E_EXISTS,
				     "%s of SDS \"%s\" is already a cache", path, sds->name);
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && !strcmp(dev->path, path))
			return ash_error_for("cache_path|path", ASH_E_EXISTS,
					     "%s of SDS \"%s\" is already device \"%s\"", path,
					     sds->name, dev->name);
	return ash_error_ok();
}

static const Pb__Device *open_user(const struct mdm_state *st, const Pb__Sds *sds,
				   const Pb__Cache *cache)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_cache_serves(cache, dev) && sds->up &&
		    dev->state == PB__DEVICE_STATE__DEVICE_UP &&
		    dev->cache->state != PB__CACHE_STATE__CACHE_FAILED)
			return dev;
	return NULL;
}

/* An open share is not looked up again, so a wrong path would be listed as the active cache. */
struct ash_error mdm_cache_check_new_path(const struct mdm_state *st, const Pb__Sds *sds,
					  const Pb__Cache *cache, const char *path)
{
	const Pb__Device *user = open_user(st, sds, cache);

	if (user)
		return ash_error_make(ASH_E_IN_USE,
				      "device \"%s\" is using cache %s; its path can change "
				      "only while it has failed or its SDS is down",
				      user->name, cache->path);
	return mdm_cache_check_path(st, sds, path);
}

void mdm_cache_set_path(struct mdm_state *st, uint64_t sds, Pb__Cache *cache, const char *path)
{
	mdm_set_string(&cache->path, path);
	mdm_touch(st, PB__KIND__KIND_SDS, mdm_sds(st, sds));
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!mdm_cache_serves(cache, dev))
			continue;
		mdm_set_string(&dev->cache->path, path);
		mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
	}
}

/* ---------------------------------------------------------------- moves */

/* The devices of an SSD move one by one. Meanwhile both SDSs have a cache with its UUID. */
static Pb__Cache *same_ssd(const Pb__Sds *sds, const Pb__DeviceCache *share)
{
	for (size_t i = 0; share && i < sds->n_caches; i++)
		if (mdm_bytes_equal(&sds->caches[i]->uuid, &share->uuid))
			return sds->caches[i];
	return NULL;
}

static struct ash_error check_left_behind(const struct mdm_state *st, const Pb__Device *dev,
					  const Pb__Sds *to)
{
	if (!dev->cache || !dev->cache->bound || same_ssd(to, dev->cache))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"write-back cache %.200s may hold data of device \"%s\"; move that SSD too, and add "
		"`--cache-path PATH` with its path on SDS \"%s\"; or remove the cache while the "
		"device is up",
		dev->cache->path, dev->name, to->name);
}

static struct ash_error check_carried(const struct mdm_state *st, const Pb__Device *dev,
				      const Pb__Sds *to, const char *path)
{
	const Pb__Cache *from = mdm_cache_of(st, dev), *there = same_ssd(to, dev->cache);
	const Pb__Device *user;

	if (!from || !from->bytes)
		return ash_error_make(
			ASH_E_STATE, "device \"%s\" has no formatted cache; leave out --cache-path",
			dev->name);
	if (there)
		return strcmp(there->path, path) ? mdm_cache_check_new_path(st, to, there, path)
						 : ash_error_ok();
	user = open_user(st, mdm_sds(st, dev->sds), from);
	if (user)
		return ash_error_make(
			ASH_E_IN_USE,
			"device \"%s\" is still using cache %s on SDS \"%s\"; stop that SDS and move the SSD first",
			user->name, from->path, mdm_name(st, PB__KIND__KIND_SDS, dev->sds));
	if (to->n_caches >= MDM_CACHES_MAX)
		return ash_error_invalid("sds", "the limit is %d caches per SDS", MDM_CACHES_MAX);
	return mdm_cache_check_path(st, to, path);
}

struct ash_error mdm_cache_check_move(const struct mdm_state *st, const Pb__Device *dev,
				      const Pb__CmdDeviceMove *c)
{
	const Pb__Sds *to = mdm_sds(st, c->sds);
	struct ash_error err;

	if (!*c->cache_path)
		return check_left_behind(st, dev, to);
	err = ash_error_in("cache_path", mdm_gate_require(st, ASH_GATE_CACHE_RECOVERY,
							  "moving a disk with its cache"));
	if (ash_failed(&err))
		return err;
	if (!strcmp(c->cache_path, *c->path ? c->path : dev->path))
		return ash_error_invalid("cache_path",
					 "%.255s is given for both the disk and the SSD",
					 c->cache_path);
	return check_carried(st, dev, to, c->cache_path);
}

/* It is not automatic: the hard disks of the new SDS did not ask for a cache. */
static Pb__Cache *arrive(struct mdm_state *st, const Pb__Cache *from, Pb__Sds *to, const char *path)
{
	Pb__Cache *cache = mdm_cache_new(st, to, &from->uuid, path);

	cache->mode = from->mode;
	cache->shares = from->shares;
	cache->bytes = from->bytes;
	mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_MOVED", PB__KIND__KIND_SDS, to->name,
		  "cache %s moved to %s of SDS \"%s\"", from->path, path, to->name);
	return cache;
}

void mdm_cache_apply_move(struct mdm_state *st, Pb__Device *dev, const Pb__CmdDeviceMove *c)
{
	Pb__Sds *to = mdm_sds(st, c->sds);
	Pb__Cache *from = mdm_cache_of(st, dev), *there = same_ssd(to, dev->cache);

	if (!*c->cache_path && dev->sds == c->sds)
		return;
	if (!*c->cache_path && !there) {
		mdm_cache_detach(st, dev);
		return;
	}
	if (!there)
		there = arrive(st, from, to, c->cache_path);
	dev->cache->id = there->id;
	mdm_set_string(&dev->cache->path, there->path);
	if (*c->cache_path)
		mdm_cache_set_path(st, to->id, there, c->cache_path);
	mdm_cache_order(st, dev, dev->cache->mode ? there->mode : PB__CACHE_MODE__CACHE_OFF);
	if (!from || from == there)
		return;
	from->automatic = false;
	if (!mdm_cache_users(st, from))
		from->mode = PB__CACHE_MODE__CACHE_OFF;
	mdm_touch(st, PB__KIND__KIND_SDS, mdm_sds(st, dev->sds));
}
