// SPDX-License-Identifier: MIT
#include "cli/objects/media.h"

#include "cli/objects/cache.h"
#include "common/map/media.h"

static Pb__Toggle toggle(const struct cli_args *a, const char *option)
{
	if (!cli_given(a, option))
		return PB__TOGGLE__TOGGLE_KEEP;
	return cli_number(a, option) ? PB__TOGGLE__TOGGLE_ON : PB__TOGGLE__TOGGLE_OFF;
}

Pb__PoolMedia *cli_pool_media_read(const struct cli_args *a, Pb__PoolMedia *storage)
{
	pb__pool_media__init(storage);
	storage->has_media = cli_given(a, "media");
	storage->media = (Pb__Media)cli_number(a, "media");
	storage->require_encryption = toggle(a, "require-encryption");
	storage->ram_cache = toggle(a, "ram-cache");
	return storage->has_media || storage->require_encryption || storage->ram_cache ? storage
										       : NULL;
}

static json_t *media_json(unsigned media)
{
	return media ? json_string(ash_media_name(media)) : json_null();
}

void cli_pool_media_show(json_t *row, const Pb__Map *map, const Pb__Pool *pool)
{
	json_object_set_new(row, "media",
			    media_json(ash_pool_media(pool, map->devices, map->n_devices)));
	json_object_set_new(row, "media_override", media_json(pool->media));
	json_object_set_new(row, "require_encryption", json_boolean(pool->require_encryption));
	json_object_set_new(row, "ram_cache", json_boolean(!pool->no_ram_cache));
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
				  cli_share_state_name(cli_share_state(dev)));
		cli_cache_counters(cache, stats->ssd_cache);
	}
	json_object_set_new(row, "cache", cache);
}

int cli_device_set(const struct cli_args *a)
{
	Pb__CmdDeviceMedia c = PB__CMD_DEVICE_MEDIA__INIT;

	c.media = (Pb__Media)cli_number(a, "media");
	return cli_command(a, PB__COMMAND__C_DEVICE_MEDIA, &c, "device \"%s\" has media type %s",
			   cli_text(a, "device"), c.media ? ash_media_name(c.media) : "auto");
}
