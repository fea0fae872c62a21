// SPDX-License-Identifier: MIT
#include "sds/core/pg/pg.h"

#define LOOK_ENTRIES 4096u
#define REST 10 /* times as long as the table took */

static void add(struct sds_damaged *d, uint32_t pg)
{
	for (unsigned i = 0; i < d->count; i++)
		if (d->pg[i] == pg)
			return;
	if (d->count == DAMAGED_MAX)
		d->more = true;
	else
		d->pg[d->count++] = pg;
}

struct found {
	const struct sds_dev *dev;
	struct sds_damaged *in;
};

static void found(void *arg, uint64_t node, uint64_t chunk)
{
	const struct found *f = arg;
	const struct sds_pg *pg = pg_of(f->dev->s, node, chunk);

	if (pg)
		add(f->in, pg->pg);
}

/* No client may ever read such a block, and it keeps its cache from draining. */
static void note_stranded(struct sds_dev *dev)
{
	uint64_t node, chunk;

	while (sds_store_take_stranded(dev->store, &node, &chunk)) {
		struct sds_pg *pg = pg_of(dev->s, node, chunk);

		if (!pg || pg->dev != dev || pg->role == ROLE_BUILDING)
			continue;
		pg_distrust(pg, dev);
		pg->worn = dev->damage.worn = true;
	}
}

/* A little with each tick, for the table of a large disk is long; then a rest of many times that
 * long, for it costs the same when nobody uses the disk. */
void damage_tick(struct sds_dev *dev, uint64_t now)
{
	struct sds_damage *d = &dev->damage;
	struct found f = {dev, &d->next};

	note_stranded(dev);
	if (now < d->next_ns)
		return;
	if (!d->cursor) {
		d->begun_ns = now;
		d->next = (struct sds_damaged){0};
		d->sum = 0;
	}
	d->sum += sds_store_bad_blocks(dev->store, &d->cursor, LOOK_ENTRIES, found, &f);
	if (d->cursor)
		return;
	d->blocks = d->sum;
	d->marked = d->next;
	d->next_ns = now + SEC + REST * (now - d->begun_ns);
}

void damage_groups(const struct sds_dev *dev, struct sds_damaged *ret)
{
	struct found f = {dev, ret};

	*ret = dev->damage.marked;
	sds_store_ill_blocks(dev->store, found, &f);
}

void damage_worn(struct sds_dev *dev, struct sds_worn *ret)
{
	if (!dev->damage.worn)
		return;
	ash_list_each(l, &dev->s->local_pgs) {
		const struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		if (!pg->worn || pg->dev != dev || ret->count == DAMAGED_MAX)
			continue;
		ret->pool[ret->count] = pg->pool->id;
		ret->pg[ret->count++] = pg->pg;
	}
	dev->damage.worn = ret->count;
}

void damage_follow_role(struct sds_pg *pg, const struct role_change *before)
{
	pg->worn &= pg->dev == before->dev && pg->role != ROLE_BUILDING;
	/* The resync that has just ended has checked all that pg_distrust() doubted. */
	if (pg->dev && pg->dev == before->built && pg->role != ROLE_BUILDING &&
	    pg->failed_device == pg->dev->id)
		pg->failed_device = 0;
}
