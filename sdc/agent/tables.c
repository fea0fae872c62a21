// SPDX-License-Identifier: MIT
#include "sdc/agent/tables.h"

#include <errno.h>
#include <sys/ioctl.h>

bool tables_supported(int ctl)
{
	struct ash_ctl_table none = {0};

	return ioctl(ctl, ASH_CTL_TABLE, &none) == 0 || errno != ENOTTY;
}

struct ash_ctl_table tables_describe(const struct ash_map_pool *pool)
{
	return (struct ash_ctl_table){.pool = pool->id,
				      .servers = pool->vtree ? pool->source : pool->id,
				      .pg_count = pool->pg_count,
				      .pg_shift = pool->pg_shift,
				      .layout = pool->layout};
}

/* By the map, not by the agent's volumes: a former agent's devices are not adopted yet. */
int tables_move_devices(int ctl, const struct ash_map *map)
{
	const struct ash_map_volume *v = NULL;

	while ((v = ash_map_next_volume(map, v ? v->id : 0))) {
		struct ash_ctl_move move = {.volume = v->id,
					    .pool = v->pool,
					    .cold_at = v->cold_at,
					    .pg_shift = v->pg_shift};

		if (v->pg_shift && ioctl(ctl, ASH_CTL_MOVE, &move) && errno != ENOENT)
			return -errno;
	}
	return 0;
}

bool tables_forget(int ctl, uint64_t pool)
{
	struct ash_ctl_table table = {.pool = pool};

	return ioctl(ctl, ASH_CTL_TABLE, &table) == 0 || errno != EBUSY;
}
