// SPDX-License-Identifier: MIT
#include "cli/objects/media.h"

#include "cli/core/settings.h"
#include "cli/objects/cache.h"
#include "common/map/media.h"

static json_t *media_json(unsigned media)
{
	return media ? json_string(ash_media_name(media)) : json_null();
}

void cli_pool_media_show(json_t *row, const Pb__Map *map, const Pb__Pool *pool)
{
	json_object_set_new(row, "media",
			    media_json(ash_pool_media(pool, map->devices, map->n_devices)));
	json_object_set_new(row, "media_override", media_json(pool->media));
}

void cli_device_media_show(json_t *row, const Pb__Map *map, const Pb__Device *dev,
			   const Pb__DeviceStats *stats)
{
	const Pb__Pool *pool = cli_find(map->pools, map->n_pools, dev->pool);
	json_t *cache = json_null();

	json_object_set_new(row, "media", media_json(ash_device_media(dev, pool)));
	json_object_set_new(row, "media_override", media_json(dev->media));
	json_object_set_new(row, "detected_media", media_json(dev->detected_media));
	json_object_set_new(row, "encrypted",
			    dev->detected_media ? json_boolean(dev->encrypted) : json_null());
	if (dev->cache) {
		cache = json_pack("{s:o, s:s}", "path", cli_json_text(dev->cache->path), "state",
				  ash_share_state_name(ash_share_state(dev)));
		cli_cache_counters(cache, stats->ssd_cache);
	}
	json_object_set_new(row, "cache", cache);
}

int cli_device_set(const struct cli_args *a)
{
	Pb__CmdDeviceMedia c = PB__CMD_DEVICE_MEDIA__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	return cli_command(a, PB__COMMAND__C_DEVICE_MEDIA, &c, "device \"%s\" has media type %s",
			   cli_text(a, "device"), c.media ? ash_media_name(c.media) : "auto");
}
