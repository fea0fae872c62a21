/* SPDX-License-Identifier: MIT */
/* The truth about the map, which servers and client hear of later. */
#include "common/shared/chunk_pg.h"
#include "tests/kmod/kmod_sim.h"

struct km_map km_map;

unsigned km_group(uint64_t offset)
{
	return ash_chunk_pg(KM_FIRST_PG, offset / ASH_CHUNK_BYTES, KM_SHIFT, KM_GROUPS);
}

unsigned km_copy_of(unsigned group, unsigned copy)
{
	unsigned first = group % KM_SERVERS, apart = 1 + group / KM_SERVERS;

	return 1 + (first + copy * apart) % KM_SERVERS;
}

unsigned km_secondary_of(const struct km_map *map, unsigned group)
{
	return km_copy_of(group, map->row[group].primary == km_copy_of(group, 0));
}

/* Those that cannot be reached have the first devices. */
uint64_t km_device_of(unsigned sds)
{
	return sds > KM_SERVERS ? sds - KM_SERVERS : km_plan.away + sds;
}

void km_map_init(void)
{
	km_map.version = 10;
	for (unsigned i = 0; i < KM_VOLUMES; i++)
		km_map.epoch[i] = km_map.mapping[i].version = ++km_map.version;
	for (unsigned i = 0; i < KM_GROUPS; i++)
		km_map.row[i] =
			(struct km_row){.gen = ++km_map.version, .primary = km_copy_of(i, 0)};
}

static void changed(unsigned group)
{
	struct km_row *r = &km_map.row[group];

	r->gen = ++km_map.version;
	sim_trace(&km_world, "event=row pg=%u gen=%llu primary=%u cold_at=%llu", group,
		  (unsigned long long)r->gen, r->primary, (unsigned long long)r->cold_at);
	km_sds_learn_soon();
	km_agent_tell_soon();
}

void km_map_move(unsigned group)
{
	struct km_row *r = &km_map.row[group];

	if (r->degraded)
		return;
	r->primary = km_secondary_of(&km_map, group);
	r->led_since = km_map.version + 1;
	km_count.moves++;
	changed(group);
}

void km_map_reopen(unsigned group)
{
	km_map.row[group].led_since = km_map.version + 1;
	changed(group);
}

void km_map_cold(unsigned group)
{
	km_map.row[group].cold_at = km_map.version + 1;
	changed(group);
}

void km_map_degrade(unsigned group, bool degraded)
{
	km_map.row[group].degraded = degraded;
	changed(group);
}

void km_map_share(unsigned volume, bool shared)
{
	km_map.mapping[volume] = (struct km_mapping){++km_map.version, shared};
	sim_trace(&km_world, "event=mapping volume=%u version=%llu shared=%d", volume,
		  (unsigned long long)km_map.version, shared);
	km_sds_learn_soon();
	km_agent_tell_soon();
}

uint64_t km_map_new_epoch(unsigned volume)
{
	km_map.epoch[volume] = km_map.mapping[volume].version = ++km_map.version;
	km_count.new_epochs++;
	km_sds_learn_soon();
	return km_map.epoch[volume];
}
