// SPDX-License-Identifier: MIT
/* Compares what is sent, or withheld, with mdm_map_for(), which scans the whole state. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/packed_map.h"

static uint8_t *pack(const Pb__Map *map, size_t *ret_bytes)
{
	uint8_t *data = ash_xcalloc(1, pb__map__get_packed_size(map) + 1);

	*ret_bytes = pb__map__pack(map, data);
	return data;
}

/* A delta can have rows of a migration table without its pool, so only the state tells them apart.
 */
static void hide_tables(const struct mdm_state *st, Pb__Map *map)
{
	size_t kept = 0;

	mdm_tables_hide(map);
	for (size_t i = 0; i < map->n_rows; i++)
		if (mdm_pool(st, map->rows[i]->pool)->table)
			ash_pb_free(map->rows[i]);
		else
			map->rows[kept++] = map->rows[i];
	map->n_rows = kept;
}

bool mdm_map_is_exact(const struct mdm_state *st, enum mdm_audience audience, uint64_t id,
		      uint64_t have, const Pb__Map *packed)
{
	Pb__Map *expected = mdm_map_for(st, audience, id, have), *sent = ash_pb_clone(packed);
	ash_auto_free uint8_t *a = NULL, *b = NULL;
	size_t a_bytes, b_bytes;

	if (audience == MDM_FOR_ADMIN)
		hide_tables(st, expected);
	/* An SDC gets them pool by pool. */
	mdm_objects_sort(
		&(struct mdm_objects){.obj = (void **)sent->devices, .count = sent->n_devices});
	a = pack(expected, &a_bytes);
	b = pack(sent, &b_bytes);
	ash_pb_free(expected);
	ash_pb_free(sent);
	return a_bytes == b_bytes && !memcmp(a, b, a_bytes);
}

/* A removed mapping no longer names its SDC, so this cannot tell whether one is missing. */
static bool has_urgent_removal(const Pb__Map *map, uint64_t sdc)
{
	for (size_t i = 0; i < map->n_removed; i++)
		if (map->removed[i]->kind <= PB__KIND__KIND_POOL ||
		    map->removed[i]->kind == PB__KIND__KIND_MDM || map->removed[i]->id == sdc)
			return true;
	return false;
}

bool mdm_sdc_is_current(const struct mdm_state *st, uint64_t sdc, uint64_t have)
{
	Pb__Map *map = mdm_map_for(st, MDM_FOR_SDC, sdc, have);
	bool news = !map->base_version || map->system || map->n_sdss || map->n_devices ||
		    map->n_pools || map->n_rows || map->n_volumes || map->n_sdcs ||
		    map->n_mappings || map->n_mdms || has_urgent_removal(map, sdc);

	ash_pb_free(map);
	return !news;
}
