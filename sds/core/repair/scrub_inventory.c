// SPDX-License-Identifier: MIT
/*
 * The other direction of a scrub. A primary walks only its own chunks, so each device also asks the
 * primaries whether they have the chunks of which it is a secondary. One that a primary lacks is
 * referred to it piece by piece; the primary compares it under the range lock.
 *
 * A pass begins with every ordered scrub, which waits for it, and otherwise once per scrub period.
 * It first has the store rewrite its tables.
 */
#include "common/base/gate.h"
#include "sds/core/repair/repair.h"

#define FIRST_PASS_MS 600000U /* after the open */
#define LOOKS 4096U

static void prepare(struct sds_preq *preq)
{
	const struct sds_inventory_check *c = preq->owner;

	referral_fill(&preq->msg.h, &c->block);
	preq->msg.h.mark = c->lacking ? 0 : REFERRAL_LOOK_UP;
}

static struct sds_link *link_for(const struct sds_dev *dev, const struct sds_block_id *block)
{
	struct sds_pg *pg = pg_of(dev->s, block->node, block->chunk);

	return pg && pg->dev == dev && pg->role == ROLE_SECONDARY ? referral_link(pg) : NULL;
}

/* Return: a request is in flight. */
static bool ask_next(struct sds_inventory_check *c, struct sds_dev *dev)
{
	struct sds_link *link =
		c->lacking && c->device == dev->id ? link_for(dev, &c->block) : NULL;
	struct sds_inventory_pass *pass = &dev->scrub.inventory;
	struct sds_chunk_info info;
	unsigned look = LOOKS;

	c->lacking = link != NULL;
	c->device = dev->id;
	while (!link && sds_store_next(dev->store, &pass->cursor, &look, &info)) {
		c->block = (struct sds_block_id){info.node, info.chunk, 0};
		link = link_for(dev, &c->block);
	}
	if (link)
		preq_send(link, &c->query.preq);
	else if (!pass->cursor)
		pass->active = pass->ordered = false;
	return link != NULL;
}

static void answered(struct sds_preq *preq, struct ash_msg *m)
{
	struct sds_inventory_check *c = preq->owner;
	struct sds_dev *dev = dev_by_id(preq->s, c->device);
	bool ok = m && m->h.status == ASH_ST_OK;

	if (!dev || (m && !ok && (m->h.flags & ASH_F_THROTTLE)))
		return; /* the next tick repeats the piece */
	if (!c->lacking) {
		c->lacking = ok && (m->h.flags & ASH_F_NO_EXTENT);
		/* A primary of release 0.4.0 has taken the question for a bad block. */
		if (ok && !(m->h.flags & (ASH_F_NO_EXTENT | ASH_F_MORE)))
			dev->scrub.inventory.active = dev->scrub.inventory.ordered = false;
	} else {
		c->block.block += SYNC_STEP_BLOCKS;
		c->lacking = ok && !sds_is_twin(c->block.node) && c->block.block < ASH_CHUNK_BLOCKS;
	}
	if (m && dev->scrub.inventory.ordered && !preq->s->stopping)
		ask_next(c, dev);
}

void scrub_inventory_order(struct sds_dev *dev)
{
	struct sds_inventory_pass *pass = &dev->scrub.inventory;

	pass->active = pass->ordered = ash_map_features(dev->s->map) & ASH_GATE_LOCALITY;
	pass->cursor = 0;
	sds_store_refresh_tables(dev->store);
}

/* Return: whether the device is in a pass that may go on. */
static bool follow_schedule(struct sds_dev *dev, uint64_t now)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	struct sds_inventory_pass *pass = &dev->scrub.inventory;

	if (!pool || dev->state != DEV_OPEN || pool->scrub.paused)
		return false;
	if (!pass->due_ns)
		pass->due_ns = now + FIRST_PASS_MS * MS;
	if (!pass->active && now >= pass->due_ns) {
		scrub_inventory_order(dev);
		pass->ordered = false;
		pass->due_ns = now + pool->scrub.period_ns;
	}
	return pass->active && !sds_store_is_refreshing(dev->store);
}

/* Return: a request is in flight. */
static bool serve_pass(struct sds *s, uint64_t now, bool ordered)
{
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (follow_schedule(dev, now) && dev->scrub.inventory.ordered == ordered &&
		    ask_next(&s->repair->inventory, dev))
			return true;
	}
	return false;
}

void scrub_inventory_tick(struct sds *s, uint64_t now)
{
	struct sds_inventory_check *c = &s->repair->inventory;

	if (runner_query_expire(&c->query, now) && !s->stopping && !serve_pass(s, now, true))
		serve_pass(s, now, false);
}

void scrub_inventory_init(struct sds *s)
{
	struct sds_inventory_check *c = &s->repair->inventory;

	runner_query_init(s, &c->query, STEP_INVENTORY, c, prepare, answered);
}
