// SPDX-License-Identifier: MIT
/* SSD and RAM caches. Their state and statistics are sums over their devices' shares. */
#include "common/map/caches.h"
#include "common/view/views.h"

ASH_RELATION(shares, map, devices, o->cache ? o->cache->id : 0);

ASH_GET(hit_percent, Pb__CacheStats,
	ash_cache_hit_percent(o) >= 0 ? json_real(ash_cache_hit_percent(o)) : json_null());

/* clang-format off */
/* The gauges are those of each device's share. */
const struct ash_attr ash_cache_statistics[] = {
	{"capacity_bytes", ASH_ATTR_NUMBER, "Space that open devices have in it", ASH_UNIT_BYTES,
	 .stored = "bytes", ASH_GAUGE("cache_size_bytes", "Capacity of its share")},
	{"used_bytes", ASH_ATTR_NUMBER, "Cached data", ASH_UNIT_BYTES, .stored = "used_bytes",
	 ASH_GAUGE("cache_used_bytes", NULL)},
	{"dirty_bytes", ASH_ATTR_NUMBER, "Data that is not on the disks yet", ASH_UNIT_BYTES,
	 .stored = "dirty_bytes", ASH_GAUGE("cache_dirty_bytes", "Data that is not on the disk yet")},
	{"drained_bytes", ASH_ATTR_NUMBER, "Data that was written back", ASH_UNIT_BYTES,
	 .stored = "drained_bytes", ASH_GAUGE("cache_drained_bytes_total", "Data written back")},
	{"read_hits", ASH_ATTR_NUMBER, "Reads that it served", .stored = "read_hits",
	 ASH_GAUGE("cache_read_hits_total", "Reads served by the cache")},
	{"read_misses", ASH_ATTR_NUMBER, "Reads that went to a disk", .stored = "read_misses",
	 ASH_GAUGE("cache_read_misses_total", "Reads passed on")},
	{"write_hits", ASH_ATTR_NUMBER, "Writes that it absorbed", .stored = "write_hits",
	 ASH_GAUGE("cache_write_hits_total", "Writes absorbed")},
	{"write_misses", ASH_ATTR_NUMBER, "Writes that went to a disk", .stored = "write_misses",
	 ASH_GAUGE("cache_write_misses_total", "Writes passed on")},
	{"bad_blocks", ASH_ATTR_NUMBER, "Blocks that failed or were damaged", .stored = "errors",
	 ASH_GAUGE("cache_bad_blocks_total",
		   "Blocks that the cache could not read or write, or returned damaged")},
	{"kept_bytes", ASH_ATTR_NUMBER, "Clean data that it kept across the last restart",
	 ASH_UNIT_BYTES, .stored = "kept_bytes",
	 ASH_GAUGE("cache_kept_bytes", "Clean data kept across the last restart")},
	{"dropped_bytes", ASH_ATTR_NUMBER, "Clean data of the last clean stop that it did not keep",
	 ASH_UNIT_BYTES, .stored = "dropped_bytes",
	 ASH_GAUGE("cache_dropped_bytes", "Clean data of the last clean stop that was not kept")},
	{"hit_percent", ASH_ATTR_REAL, "Share of read hits; null without reads", ASH_UNIT_PERCENT,
	 ASH_ATTR_NULLABLE, .get = hit_percent},
	{0},
};
/* clang-format on */

json_t *ash_json_cache_statistics(const struct ash_subject *s, const Pb__CacheStats *stats)
{
	return stats && stats->bytes ? ash_view_object(ash_cache_statistics, s, stats)
				     : json_null();
}

/* Of a cache, or of an SDS's RAM cache. Appends the devices' ids to @ids, which may be NULL. */
static struct ash_cache_sum sum_of(const struct ash_subject *s, json_t *ids)
{
	bool ram = ((const ProtobufCMessage *)s->object)->descriptor == &pb__sds__descriptor;
	struct ash_cache_sum sum = ASH_CACHE_SUM_INIT;
	const Pb__Cache *cache = s->object;
	const Pb__Sds *sds = s->object;

	ASH_EACH(Pb__Device, dev,
		 ram ? ash_sds_devices(s->facts, sds->ram_cache_bytes ? sds->id : 0)
		     : ash_facts_related(s->facts, &shares, cache->id)) {
		const Pb__DeviceStats *stats = ash_facts_device(s->facts, dev->id);

		if (!ram)
			ash_cache_sum_add(&sum, dev, stats);
		if ((!ram || ash_cache_sum_add_ram(&sum, dev, stats)) && ids)
			json_array_append_new(ids, ash_json_id(dev->id));
	}
	if (ram && !sds->up)
		sum.state = ASH_SHARE_OFFLINE;
	return sum;
}

json_t *ash_get_cache_devices(const struct ash_subject *s)
{
	json_t *ids = json_array();

	sum_of(s, ids);
	return ids;
}

json_t *ash_get_cache_statistics(const struct ash_subject *s)
{
	struct ash_cache_sum sum = sum_of(s, NULL);

	return ash_json_cache_statistics(s, &sum.stats);
}

json_t *ash_get_cache_state(const struct ash_subject *s)
{
	return json_string(ash_share_state_name(sum_of(s, NULL).state));
}

static json_t *host(const struct ash_subject *s)
{
	const Pb__Sds *sds = ash_facts_cache_host(s->facts, ((const Pb__Cache *)s->object)->id);

	return ash_json_id(sds ? sds->id : 0);
}

static json_t *failure(const struct ash_subject *s)
{
	const char *text = sum_of(s, NULL).error;

	return text ? ash_json_text(text) : json_null();
}

ASH_GET(encrypted, Pb__Cache, json_boolean(sum_of(s, NULL).encrypted));
ASH_GET(size, Pb__Cache, ash_json_nonzero(o->bytes * o->shares));
ASH_GET_TEXT(ssd_kind, Pb__Cache, "ssd");
ASH_GET_TEXT(ram_kind, Pb__Sds, "ram");
ASH_GET_TEXT(ram_path, Pb__Sds, "RAM");
ASH_GET_TEXT(ram_mode, Pb__Sds, "read");
ASH_GET_NUMBER(ram_size, Pb__Sds, sum_of(s, NULL).stats.bytes ?: o->ram_cache_bytes);

/* clang-format off */
static const struct ash_attr ssd[] = {
	{ASH_AMEND("sds_id"), .get = host, .cli = "sds"},
	{ASH_AMEND("device_ids"), .get = ash_get_cache_devices, .cli = "devices"},
	{"automatic", ASH_ATTR_BOOL, "Hard disks without a cache get its free shares",
	 .stored = "automatic"},
	{"state", ASH_ATTR_CHOICE, "The worst state of its shares", .choices = ASH_SHARE_STATES,
	 .get = ash_get_cache_state},
	{"error", ASH_ATTR_TEXT, "Why a share has failed or cannot drain", .flags = ASH_ATTR_NULLABLE,
	 .get = failure},
	{"encrypted", ASH_ATTR_BOOL, "It is on dm-crypt", .get = encrypted},
	{"size_bytes", ASH_ATTR_NUMBER, "Of all shares; null until it is formatted", ASH_UNIT_BYTES,
	 ASH_ATTR_NULLABLE, .get = size},
	{"statistics", ASH_ATTR_OBJECT, "Null while no open device uses it",
	 .flags = ASH_ATTR_NULLABLE, .members = ash_cache_statistics, .get = ash_get_cache_statistics,
	 .cli = ""},
	{ASH_CLI_ONLY("kind", TEXT), .get = ssd_kind},
	{ASH_CLI_ONLY("mode", CHOICE), .choices = "off|read|write-back", .stored = "mode"},
	{0},
};

ASH_VIEW(ash_cache_view, ssd, &ash_cache_table, .id = "id");

/* The API has these as attributes of the SDS. */
static const struct ash_attr ram[] = {
	{ASH_CLI_ONLY("sds", TEXT), .stored = "name"},
	{ASH_CLI_ONLY("kind", TEXT), .get = ram_kind},
	{ASH_CLI_ONLY("path", TEXT), .get = ram_path},
	{ASH_CLI_ONLY("mode", TEXT), .get = ram_mode},
	{ASH_CLI_ONLY("state", TEXT), .get = ash_get_cache_state},
	{ASH_CLI_ONLY("size_bytes", NUMBER), .get = ram_size},
	{ASH_CLI_ONLY("devices", ID), .flags = ASH_ATTR_LIST, .refers = "device", .get = ash_get_cache_devices},
	{ASH_CLI_ONLY("", OBJECT), .members = ash_cache_statistics, .get = ash_get_cache_statistics},
	{0},
};

ASH_VIEW(ash_ram_cache_view, ram, .table = {"ram-cache", .stored_type = &pb__sds__descriptor});
/* clang-format on */
