// SPDX-License-Identifier: MIT
/* Media types, required encryption, and what SDSs report about disks and their caches. */
#include <string.h>

#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/gate.h"

#define ERROR_MAX 400

struct ash_error mdm_check_media(Pb__Media media)
{
	if (media > PB__MEDIA__MEDIA_HDD)
		return ash_error_invalid("media", "media type %d is unknown", (int)media);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- pools */

static struct ash_error check_encrypted(const Pb__Pool *pool, const Pb__Device *dev)
{
	if (!dev->encrypted)
		return ash_error_make(
			ASH_E_STATE,
			"device \"%s\" of storage pool \"%s\" is not %sencrypted; remove it, "
			"prepare it with ashlar-luks and add it again",
			dev->name, pool->name, dev->detected_media ? "" : "known to be ");
	if (dev->cache && !dev->cache->encrypted)
		return ash_error_make(
			ASH_E_STATE,
			"cache %s of device \"%s\" is not encrypted; remove it, prepare it with "
			"ashlar-luks and add it again",
			dev->cache->path, dev->name);
	return ash_error_ok();
}

struct ash_error mdm_check_pool_media(const struct mdm_state *st, const Pb__Pool *pool,
				      const Pb__PoolMedia *media)
{
	struct ash_error err = ash_error_ok();

	if (!media)
		return err;
	err = mdm_gate_require(st, ASH_GATE_CACHES, "setting media, caching or encryption");
	if (!ash_failed(&err))
		err = mdm_check_media(media->media);
	if (media->require_encryption != PB__TOGGLE__TOGGLE_ON || pool->require_encryption)
		return err;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && !ash_failed(&err))
			err = check_encrypted(pool, dev);
	return err;
}

void mdm_pool_media_stored(struct mdm_state *st, const Pb__PoolMedia *media)
{
	if (!media || !media->has_media)
		return;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		mdm_caches_settle(st, sds->id);
}

/* ---------------------------------------------------------------- devices */

static struct ash_error device_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdDeviceMedia *c = body;

	if (!mdm_device(st, c->device))
		return mdm_no_such(PB__KIND__KIND_DEVICE, c->device);
	return mdm_check_media(c->media);
}

static void device_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdDeviceMedia *c = body;
	Pb__Device *dev = mdm_device(st, c->device);

	res->id = dev->id;
	dev->media = c->media;
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
	mdm_caches_settle(st, dev->sds);
}

const struct mdm_verb mdm_verb_device_media = {device_check, device_apply};

/* ---------------------------------------------------------------- reports */

static bool answers_order(const Pb__Device *dev, const Pb__MediaReport *r)
{
	return dev->cache && dev->cache->order == r->order &&
	       r->state != PB__CACHE_STATE__CACHE_PENDING;
}

/* In write-back mode the SDS may bind the share at any moment. */
static bool may_be_bound(const Pb__DeviceCache *share, const Pb__MediaReport *r)
{
	return r->bound || share->mode == PB__CACHE_MODE__CACHE_WRITE_BACK;
}

static bool has_new_path(const Pb__DeviceCache *share, const Pb__MediaReport *r)
{
	return *r->path && strcmp(r->path, share->path) != 0;
}

bool mdm_media_report_is_news(const Pb__Device *dev, const Pb__MediaReport *r)
{
	const Pb__DeviceCache *share = dev->cache;

	if (dev->detected_media != r->detected || dev->encrypted != r->encrypted)
		return true;
	return answers_order(dev, r) &&
	       (has_new_path(share, r) || share->state != r->state ||
		strcmp(share->error, r->error) != 0 || share->bound != may_be_bound(share, r) ||
		(r->share_bytes && (share->format || share->encrypted != r->cache_encrypted)));
}

static struct ash_error report_check(const struct mdm_state *st, const void *body)
{
	const Pb__MediaReport *r = body;
	const Pb__Device *dev = mdm_device(st, r->device);

	if (!dev)
		return mdm_no_such(PB__KIND__KIND_DEVICE, r->device);
	if (dev->state != PB__DEVICE_STATE__DEVICE_UP)
		return ash_error_make(ASH_E_STALE, "device \"%s\" is not up", dev->name);
	if (r->state > PB__CACHE_STATE__CACHE_RELEASED || strlen(r->error) > ERROR_MAX ||
	    (*r->path && (*r->path != '/' || strlen(r->path) > 255)))
		return ash_error_make(ASH_E_INVALID, "the cache report is malformed");
	return mdm_check_media(r->detected);
}

/* From now on a disk without the cache's label is refused, not formatted. */
static void note_formatted(struct mdm_state *st, const Pb__Device *user, uint64_t bytes)
{
	Pb__Cache *cache = mdm_cache_of(st, user);

	if (!cache || cache->bytes)
		return;
	cache->bytes = bytes;
	cache->force = cache->provisional = false;
	mdm_touch(st, PB__KIND__KIND_SDS, mdm_sds(st, user->sds));
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!dev->cache || dev->cache->id != cache->id)
			continue;
		dev->cache->format = dev->cache->force = false;
		mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
	}
}

static void take_path(struct mdm_state *st, const Pb__Device *dev, const char *path)
{
	const char *sds = mdm_name(st, PB__KIND__KIND_SDS, dev->sds);
	Pb__Cache *cache = mdm_cache_of(st, dev);

	if (!cache)
		return;
	mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_MOVED", PB__KIND__KIND_SDS, sds,
		  "cache %s of SDS \"%s\" is now at %s", cache->path, sds, path);
	mdm_cache_set_path(st, dev->sds, cache, path);
}

static void take_cache_state(struct mdm_state *st, Pb__Device *dev, const Pb__MediaReport *r)
{
	enum ash_cause cause = ash_cause_of(ASH_MESSAGE_FAILURE, r->cause, r->error);
	Pb__DeviceCache *share = dev->cache;

	if (has_new_path(share, r)) {
		take_path(st, dev, r->path);
		/* The next report ends a removal, so that a waiting client sees the path. */
		if (r->state == PB__CACHE_STATE__CACHE_RELEASED)
			return;
	}
	share->bound = may_be_bound(share, r);
	if (r->share_bytes) {
		share->encrypted = r->cache_encrypted;
		note_formatted(st, dev, r->share_bytes);
	}
	if (r->state == PB__CACHE_STATE__CACHE_FAILED) {
		Pb__Cache *cache = mdm_cache_of(st, dev);

		if (cache && cache->provisional && cache->mode) {
			mdm_cache_take_back(st, mdm_sds(st, dev->sds), cache, r->error);
			return;
		}
		mdm_cache_failed(st, dev, cause, r->error);
		return;
	}
	if (share->state == PB__CACHE_STATE__CACHE_FAILED)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_RESTORED", PB__KIND__KIND_DEVICE,
			  dev->name, "device \"%s\" can use cache %s again", dev->name,
			  share->path);
	share->state = r->state;
	mdm_set_string(&share->error, r->error);
	share->cause = *r->error ? mdm_stored_cause(st, cause) : ASH_CAUSE_UNSTATED;
	if (r->state == PB__CACHE_STATE__CACHE_RELEASED && !share->mode && !share->bound)
		mdm_cache_detach(st, dev);
}

static void report_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__MediaReport *r = body;
	Pb__Device *dev = mdm_device(st, r->device);

	res->id = dev->id;
	dev->detected_media = r->detected;
	dev->encrypted = r->encrypted;
	if (answers_order(dev, r))
		take_cache_state(st, dev, r);
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
	mdm_caches_settle(st, dev->sds);
}

const struct mdm_verb mdm_verb_media_report = {report_check, report_apply};
