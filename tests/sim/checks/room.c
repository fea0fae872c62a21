/* SPDX-License-Identifier: MIT */
#include "tests/sim/checks/room.h"

#include <sys/param.h>

#include "mdm/core/state/state.h"
#include "sds/core/device/device.h"

/* Extents that other changes may have reserved at the moment. */
#define UNDER_WAY 16
#define SEAL_MARGIN_PCT 5 /* of a device, in a pool that seals */
#define LOOK_MS 10	  /* longer than between two looks */
/* A pool whose devices are filled so far on average is full in some places: groups differ by a
 * chunk or two, and devices by a copy. */
#define EVEN_PCT 80

struct room {
	uint64_t all, used, free, kept; /* extents */
};

static bool look_at(const struct sim_cluster *c, unsigned sds, unsigned disk, struct room *ret)
{
	const struct sim_sds *s = &c->sds[sds];
	struct sds_store *store = sim_store(s, s->device[disk]);
	struct sds_store_stats st;
	uint64_t share;

	if (!store)
		return false;
	sds_store_stats(store, &st);
	*ret = (struct room){.all = st.extents,
			     .used = st.used,
			     .free = st.extents - st.used - st.retired - st.mark_tables,
			     .kept = sds_store_floor(store, SDS_SPACE_THIN)};
	share = share_room(dev_by_id(sim_owner(s, s->device[disk])->core, s->device[disk]),
			   SDS_SPACE_SEALED);
	ret->kept = MAX(ret->kept, ret->free - MIN(ret->free, share));
	if (ash_map_pool(c->map, c->pool[sim_pool_of_disk(&c->shape, sds, disk)])->sealing.in_use)
		ret->kept += st.extents * SEAL_MARGIN_PCT / 100;
	return true;
}

void room_look(struct sim_cluster *c, struct room_watch *w)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			struct room r;

			if (!look_at(c, i, d, &r))
				continue;
			if (r.free <= r.kept + UNDER_WAY)
				w->closed_ns[i][d] = c->w->now;
			if (r.free <= UNDER_WAY)
				w->empty_ns[i][d] = c->w->now;
		}
}

static bool had_full_replica(struct sim_cluster *c, const struct room_watch *w,
			     const struct ash_row *row, unsigned volume, uint64_t since)
{
	for (unsigned i = 0; i < row->replicas; i++) {
		unsigned d;
		const struct sim_sds *s = sim_sds_of_device(c, row->replica[i].device, &d);
		uint64_t seen = !s			 ? 0
				: c->shape.thick[volume] ? w->empty_ns[s->index][d]
							 : w->closed_ns[s->index][d];

		if (seen && seen + LOOK_MS * SIM_MS >= since)
			return true;
	}
	return false;
}

/* The row by which the primary of @row replicates: it may not have heard of a replica's removal. */
static const struct ash_row *row_at_primary(struct sim_cluster *c, const struct ash_row *row,
					    unsigned volume, uint64_t chunk)
{
	uint64_t device = row->primary == ASH_NO_PRIMARY ? 0 : row->replica[row->primary].device;
	unsigned d;
	const struct sim_sds *s = device ? sim_sds_of_device(c, device, &d) : NULL;
	struct ash_map_pool *pool;
	uint32_t pg;

	if (!s || !s->p ||
	    ash_map_locate(sds_map(sim_owner(s, device)->core), c->volume_node[volume], chunk,
			   &pool, &pg))
		return row;
	return &pool->rows[pg];
}

bool room_refusal_is_right(struct sim_cluster *c, struct room_watch *w, unsigned volume,
			   uint64_t chunk, uint64_t since)
{
	const struct ash_row *row;
	struct ash_map_pool *pool;
	uint32_t pg;

	room_look(c, w);
	if (ash_map_locate(c->map, c->volume_node[volume], chunk, &pool, &pg))
		return room_is_short(c); /* the volume has just been deleted */
	row = &pool->rows[pg];
	if (had_full_replica(c, w, row, volume, since) ||
	    had_full_replica(c, w, row_at_primary(c, row, volume, chunk), volume, since))
		return true;
	for (unsigned i = 0; i < row->replicas; i++) {
		unsigned d;
		struct room r;
		const struct sim_sds *s = sim_sds_of_device(c, row->replica[i].device, &d);

		if (s && look_at(c, s->index, d, &r))
			sim_trace(c->w,
				  "event=room pg=%u device=%llu extents=%llu used=%llu free=%llu "
				  "kept=%llu",
				  pg, (unsigned long long)row->replica[i].device,
				  (unsigned long long)r.all, (unsigned long long)r.used,
				  (unsigned long long)r.free, (unsigned long long)r.kept);
	}
	return false;
}

bool room_is_short(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			struct room r;

			if (look_at(c, i, d, &r) && r.free < r.all / 2)
				return true;
		}
	return false;
}

bool room_is_nearly_out(struct sim_cluster *c, unsigned pct)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			struct room r;

			if (look_at(c, i, d, &r) &&
			    r.free <= r.kept + r.all * pct / 100 + UNDER_WAY)
				return true;
		}
	return false;
}

/* Return: is any device full? @ret_pool: the pool is. */
static bool any_full(struct sim_cluster *c, bool *ret_pool)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	struct mdm_capacity cap;
	uint64_t used = 0;
	bool closed = false;

	*ret_pool = false;
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			struct room r;

			if (!look_at(c, i, d, &r))
				continue;
			used += r.used * ASH_CHUNK_BYTES /
				ash_map_pool(c->map, c->pool[0])->replicas;
			closed |= r.free <= r.kept;
		}
	if (!closed || !st)
		return false;
	/* Where one is filled there is no other. */
	mdm_capacity(st, mdm_pool(st, c->pool[0]), mdm_pool(st, c->pool[0])->spare_pct, &cap);
	*ret_pool = used * 100 > cap.usable * EVEN_PCT;
	return true;
}

bool room_is_even(struct sim_cluster *c)
{
	bool pool;

	return !any_full(c, &pool) || pool;
}

bool room_is_out(struct sim_cluster *c)
{
	bool pool;

	return any_full(c, &pool) && pool;
}
