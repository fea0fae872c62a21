// SPDX-License-Identifier: MIT
#include "common/map/sealing/sealing.h"

#include <errno.h>

#include "common/map/map_int.h"
#include "common/map/replicas.h"
#include "common/map/sealing/seal_memory.h"
#include "common/shared/chunk_pg.h"

#define NUMBER_DIGITS_MAX 3

/* Return: the rest of @text, or NULL if it does not start with a digit. */
static const char *parse_number(const char *text, unsigned *ret_value)
{
	unsigned value = 0, digits = 0;

	while (digits < NUMBER_DIGITS_MAX && text[digits] >= '0' && text[digits] <= '9')
		value = value * 10 + (unsigned)(text[digits++] - '0');
	*ret_value = value;
	return digits ? text + digits : NULL;
}

int ash_code_parse(const char *text, unsigned *ret_data, unsigned *ret_parity)
{
	unsigned data, parity;

	text = parse_number(text, &data);
	if (!text || *text != '+')
		return -EINVAL;
	text = parse_number(text + 1, &parity);
	if (!text || *text)
		return -EINVAL;
	if (!data || !parity || data + parity > ASH_CODE_SHARDS_MAX)
		return -ERANGE;
	*ret_data = data;
	*ret_parity = parity;
	return 0;
}

uint64_t ash_site_hash(const char *site)
{
	uint64_t hash = 0;

	for (const char *c = site; c && *c; c++)
		hash = ash_mix64(hash ^ (uint8_t)*c) | 1;
	return hash;
}

struct ash_sealing ash_pool_sealing(const Pb__Pool *pool)
{
	static const Pb__Sealing unset = PB__SEALING__INIT;
	const Pb__Sealing *pb = pool->sealing ? pool->sealing : &unset;
	unsigned data = 1, parity = ash_pool_replicas(pool) - 1;
	bool coded = pb->erasure_code && !ash_code_parse(pb->erasure_code, &data, &parity);
	struct ash_sealing s = {
		.parity_shards = (uint8_t)parity,
		.shards_per_fault_set = 1,
		.shards_per_site = pool->n_sites ? (uint8_t)parity : 0,
		.compression_level = ASH_COMPRESSION_LEVEL_DEFAULT,
		.compression = pb->compression == PB__COMPRESSION__COMPRESSION_ZSTD,
		.cold = pb->cold_pool != 0,
		.in_use = pb->n_holders != 0,
		.shard_pool = pb->own_pool ? pb->own_pool : pool->id,
		.after_ns = (pb->after_s ? pb->after_s : ASH_SEAL_AFTER_DEFAULT_S) * 1000000000ull,
		.memory_bytes = pb->memory_bytes == ASH_SEAL_MEMORY_AUTO ? 0 : pb->memory_bytes,
	};

	if (coded || s.compression || s.cold)
		s.data_shards = (uint8_t)data;
	if (coded && pb->shards_per_fault_set && pb->shards_per_fault_set <= parity)
		s.shards_per_fault_set = (uint8_t)pb->shards_per_fault_set;
	if (pb->compression_level && pb->compression_level <= ASH_COMPRESSION_LEVEL_MAX)
		s.compression_level = (uint8_t)pb->compression_level;
	if (s.cold)
		s.shard_pool = pb->cold_pool;
	return s;
}

enum ash_shard_state ash_shard_state(const struct ash_shard_holder *holder)
{
	bool drains =
		holder->leaving || holder->maintenance == PB__MAINTENANCE__MAINTENANCE_PROTECTED;

	if (holder->failed || holder->shards_lost || (drains && !holder->up))
		return ASH_SHARDS_LOST;
	if (!holder->up || holder->maintenance == PB__MAINTENANCE__MAINTENANCE_INSTANT)
		return ASH_SHARDS_AWAY;
	return drains ? ASH_SHARDS_DRAIN : ASH_SHARDS_OK;
}

const struct ash_map_device *ash_map_device_by_number(const struct ash_map *map, uint16_t number)
{
	return number ? ash_htab_get(&map->table[MAP_DEVICE].by_key, number) : NULL;
}

uint64_t ash_map_site(const struct ash_map *map, const struct ash_map_sds *sds)
{
	const struct ash_map_fault_set *set =
		sds->fault_set ? map_find(map, MAP_FAULT_SET, sds->fault_set) : NULL;

	return set ? set->site : 0;
}

enum ash_shard_state ash_map_shard_state(const struct ash_map *map,
					 const struct ash_map_device *dev)
{
	const struct ash_map_sds *sds = dev ? ash_map_sds(map, dev->sds) : NULL;

	if (!dev)
		return ASH_SHARDS_GONE;
	return ash_shard_state(&(struct ash_shard_holder){
		.up = sds && sds->up && dev->state == PB__DEVICE_STATE__DEVICE_UP,
		.failed = dev->state == PB__DEVICE_STATE__DEVICE_FAILED,
		.leaving = dev->leaving,
		.shards_lost = dev->shards_lost,
		.maintenance = sds ? sds->maintenance : PB__MAINTENANCE__MAINTENANCE_NONE,
	});
}

static bool is_paused(const struct ash_map *map, const struct ash_map_pool *table)
{
	const struct ash_map_pool *source = table->vtree ? ash_map_pool(map, table->source) : NULL;

	for (unsigned i = 0; source && i < ASH_MIGRATIONS_ACTIVE_MAX; i++)
		if (source->paused[i] == table->id)
			return true;
	return false;
}

int ash_map_seal_goal(const struct ash_map *map, uint64_t node, struct ash_seal_goal *ret_goal)
{
	const struct ash_map_layer *layer = ash_map_layer(map, node);
	const struct ash_map_volume *vol = layer ? NULL : ash_map_volume_by_node(map, node);
	const struct ash_map_pool *pool =
		layer || vol ? ash_map_pool(map, layer ? layer->pool : vol->pool) : NULL;

	if (!pool)
		return -ENOENT;
	*ret_goal = (struct ash_seal_goal){
		.sealing = pool->sealing, .table = pool->id, .paused = is_paused(map, pool)};
	if (layer ? layer->thick || layer->no_seal : !vol->thin || vol->no_seal)
		ret_goal->sealing.data_shards = 0;
	if (ret_goal->sealing.data_shards)
		ret_goal->request = layer ? layer->seal_request : vol->seal_request;
	return 0;
}
