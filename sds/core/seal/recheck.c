// SPDX-License-Identifier: MIT
/*
 * A device that was rolled back or salvaged may lack shards unknowingly. The MDM then raises
 * its Device.recheck, and every primary has it verify all shards that its stubs name there.
 *
 * A rollback or a lost journal block of the last seconds cannot be told from a crash. So whenever a
 * holder restarts, its shards of stubs that are still dirty are verified too.
 *
 * Releases before 0.5.0 do not notice the loss of a shard's table entry. The MDM raises every
 * Device.recheck when the cluster leaves them, but cannot while it may have members of those
 * releases. Until then, a primary rechecks a holder that it sees restart, and keeps that in memory.
 */
#include <sys/param.h>

#include "common/base/gate.h"
#include "sds/core/seal/seal_int.h"

#define LOOK_ENTRIES 1024U /* per tick */
#define BATCH 32U
#define RETRY_NS (2 * SEC)
#define BACKLOG_MAX 1024U /* of repairs; beyond it the recheck waits for them */

static void note_reopening(struct sds_dev *dev, const struct ash_map_device *d)
{
	struct seal_named *named = ash_htab_get(&dev->seal->named, d->number);
	const struct ash_map *map = dev->s->map;

	if (!named)
		return;
	if (named->reopened <= dev->seal->recheck.done)
		named->reopened = 0;
	if (named->counted && named->incarnation != d->incarnation &&
	    !(ash_map_features(map) & ASH_GATE_TAGGED_CHECKSUMS))
		named->reopened = ash_map_version(map);
	named->incarnation = d->incarnation;
	dev->seal->pass.reopened |= named->reopened != 0;
}

/* The map version since which the holder may lack shards; 0 = none. */
static uint64_t unverified_since(const struct seal_device *sd, const struct ash_map_device *d)
{
	const struct seal_named *named = ash_htab_get(&sd->named, d->number);

	return MAX(d->recheck, named ? named->reopened : 0);
}

void seal_recheck_look(struct sds_dev *dev, uint64_t led)
{
	struct seal_recheck *r = &dev->seal->recheck;
	const struct ash_map_device *d = NULL;
	uint64_t target = 0;
	bool waits = false;

	while ((d = ash_map_next_device(dev->s->map, d ? d->id : 0)))
		note_reopening(dev, d);
	/* A PG may have come from a primary that had not finished. */
	if (led != r->led || !dev->seal->pass.complete)
		*r = (struct seal_recheck){.led = led};
	while ((d = ash_map_next_device(dev->s->map, d ? d->id : 0))) {
		uint64_t since = unverified_since(dev->seal, d);

		target = MAX(target, since);
		waits |= since > r->done &&
			 ash_map_shard_state(dev->s->map, d) == ASH_SHARDS_AWAY &&
			 ash_htab_get(&dev->seal->named, d->number);
	}
	if (dev->seal->pass.complete && target > r->done && (!r->running || target != r->target))
		*r = (struct seal_recheck){
			.done = r->done, .target = target, .led = led, .running = true};
	r->waits = waits;
}

unsigned seal_recheck_positions(const struct sds_dev *dev, const struct sds_stub *stub)
{
	const struct ash_map *map = dev->s->map;
	unsigned positions = 0;

	for (unsigned i = 0; i < stub->k + stub->m; i++) {
		const struct ash_map_device *d = ash_map_device_by_number(map, stub->device[i]);

		if (d && unverified_since(dev->seal, d) > dev->seal->recheck.done)
			positions |= 1U << i;
	}
	return positions;
}

unsigned seal_reopened_positions(const struct seal_device *sd, const struct sds_stub *stub)
{
	unsigned positions = 0;

	for (unsigned i = 0; sd->pass.reopened && i < stub->k + stub->m; i++) {
		const struct seal_named *named = ash_htab_get(&sd->named, stub->device[i]);

		if (named && named->reopened)
			positions |= 1U << i;
	}
	return positions;
}

static unsigned restarted_holders(const struct sds_dev *dev, const struct sds_pg *pg,
				  const struct seal_view *view)
{
	unsigned positions = view->holders.away;

	/* Any may have restarted before this device became the primary. */
	if (pg->led_since > dev->seal->met_version)
		return shard_all(&view->stub);
	for (unsigned i = 0; i < view->stub.k + view->stub.m; i++) {
		uint16_t number = view->stub.device[i];
		const struct ash_map_device *d = ash_map_device_by_number(dev->s->map, number);
		const struct seal_named *named = ash_htab_get(&dev->seal->named, number);

		if (d && named && named->met && named->met != d->incarnation)
			positions |= 1U << i;
	}
	return positions;
}

bool seal_doubts_are_noted(const struct sds_dev *dev, const struct sds_chunk_info *info,
			   const struct seal_view *view)
{
	const struct seal_device *sd = dev->seal;
	const struct seal_damage *d =
		seal_damage_find(sd, sds_twin_layer(info->node), info->chunk, view->stub.seal);

	if (!info->unsettled || (!d && sd->damage.count >= SEAL_DAMAGE_MAX))
		return true;
	for (unsigned i = 0; i < view->stub.k + view->stub.m; i++) {
		uint16_t number = view->stub.device[i];
		const struct ash_map_device *holder = ash_map_device_by_number(dev->s->map, number);
		const struct seal_named *named = ash_htab_get(&sd->named, number);
		bool restarted = holder && named && named->met && named->met != holder->incarnation;

		if ((restarted || view->holders.away >> i & 1) && !(view->holders.gone >> i & 1) &&
		    !(d && (d->doubted >> i & 1) && d->pass == sd->pass.number))
			return false;
	}
	return true;
}

bool seal_doubt_recent(struct sds_dev *dev, const struct sds_chunk_info *info,
		       const struct seal_view *view)
{
	const struct seal_holders *h = &view->holders;
	uint64_t layer = sds_twin_layer(info->node);
	unsigned positions =
		info->unsettled && ASH_RULE(SHARD_DOUBT)
			? restarted_holders(dev, pg_of(dev->s, layer, info->chunk), view)
			: 0;
	struct seal_damage *d =
		positions ? seal_damage_get(dev->seal, layer, info->chunk, view->stub.seal)
			  : seal_damage_find(dev->seal, layer, info->chunk, view->stub.seal);

	if (!d)
		return false;
	d->doubted = (d->doubted | positions) & ~h->gone;
	if (d->doubted)
		d->pass = dev->seal->pass.number;
	return d->doubted & ~(h->away | h->lost);
}

static void end_round(struct seal_device *sd, uint64_t now)
{
	struct seal_recheck *r = &sd->recheck;

	if (r->failed) {
		r->listed = r->failed = false;
		r->next_ns = now + RETRY_NS;
		return;
	}
	r->done = r->target;
	r->running = false;
	sd->pass.wanted = true;
}

void seal_recheck_advance(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	struct seal_queue *queue = &sd->work[SEAL_VERIFY].queue;
	struct seal_recheck *r = &sd->recheck;
	unsigned look = LOOK_ENTRIES;
	struct sds_chunk_info info;
	struct sds_stub stub;

	if (!r->running || r->waits || now < r->next_ns || queue->count ||
	    sd->work[SEAL_REPAIR].queue.count >= BACKLOG_MAX)
		return;
	if (r->listed) {
		if (!seal_jobs_of(dev, SEAL_VERIFY))
			end_round(sd, now);
		return;
	}
	while (queue->count < BATCH &&
	       sds_store_next_stub(dev->store, &r->cursor, &look, &info, &stub)) {
		struct seal_candidate c = {sds_twin_layer(info.node), info.chunk, 0, SEAL_NO_ENTRY};
		const struct sds_pg *pg = pg_of(dev->s, c.layer, c.chunk);

		if (pg && pg->role == ROLE_PRIMARY && pg->dev == dev &&
		    seal_recheck_positions(dev, &stub))
			seal_queue_push(queue, &c, BATCH);
	}
	r->listed = !r->cursor;
}
