// SPDX-License-Identifier: MIT
/* The shards that a primary knows to be destroyed. After a failover, reads and scrub find them
 * again. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/seal/seal_int.h"

#define SALVAGE_AGAIN_NS (30 * SEC)

static uint64_t key_of(uint64_t layer, uint64_t chunk)
{
	return ash_mix64(ash_mix64(layer) + chunk);
}

struct seal_damage *seal_damage_find(const struct seal_device *sd, uint64_t layer, uint64_t chunk,
				     uint64_t seal)
{
	struct seal_damage *d =
		sd->damage.count ? ash_htab_get(&sd->damage, key_of(layer, chunk)) : NULL;

	while (d && (d->layer != layer || d->chunk != chunk || d->seal != seal))
		d = d->next;
	return d;
}

static void insert(struct ash_htab *table, struct seal_damage *d)
{
	uint64_t key = key_of(d->layer, d->chunk);

	d->next = ash_htab_get(table, key);
	if (ash_htab_put(table, key, d))
		abort();
}

struct seal_damage *seal_damage_get(struct seal_device *sd, uint64_t layer, uint64_t chunk,
				    uint64_t seal)
{
	struct seal_damage *d = seal_damage_find(sd, layer, chunk, seal);

	if (d || sd->damage.count >= SEAL_DAMAGE_MAX)
		return d;
	d = ash_xcalloc(1, sizeof(*d));
	*d = (struct seal_damage){.layer = layer, .chunk = chunk, .seal = seal};
	insert(&sd->damage, d);
	return d;
}

bool seal_damage_add(struct sds_dev *dev, uint64_t layer, uint64_t chunk, uint64_t seal,
		     unsigned positions)
{
	struct seal_device *sd = seal_device_of(dev);
	struct seal_damage *d = seal_damage_find(sd, layer, chunk, seal);
	struct seal_candidate repair = {.layer = layer, .chunk = chunk, .entry = SEAL_NO_ENTRY};

	if (!(positions & ~(d ? d->positions : 0)))
		return true;
	d = seal_damage_get(sd, layer, chunk, seal);
	if (!d)
		return false;
	d->positions |= positions;
	d->pass = sd->pass.number;
	sd->work[SEAL_REPAIR].resume_ns = 0;
	sd->pass.wanted = dev->s->seal->dispatch = true;
	seal_queue_push(&sd->work[SEAL_REPAIR].queue, &repair, 2 * seal_queue_limit(dev));
	return true;
}

void seal_damage_clear(struct seal_device *sd, uint64_t layer, uint64_t chunk, uint64_t seal,
		       unsigned positions)
{
	struct seal_damage *d = seal_damage_find(sd, layer, chunk, seal);

	if (d)
		d->positions &= ~positions;
}

bool seal_needs_salvage(const struct seal_view *view)
{
	const struct seal_holders *h = &view->holders;

	return view->health.margin < 0 && h->damaged &&
	       __builtin_popcount(h->away | h->lost | h->gone) <= view->stub.m &&
	       ASH_RULE(SHARD_SALVAGE);
}

void seal_damage_salvaged(struct sds_dev *dev, uint64_t layer, uint64_t chunk, uint64_t seal)
{
	struct seal_damage *d = seal_damage_find(dev->seal, layer, chunk, seal);

	if (d)
		d->salvage_ns = sds_now(dev->s) + SALVAGE_AGAIN_NS;
}

void seal_damage_sweep(struct seal_device *sd, uint64_t pass)
{
	struct ash_htab kept = {0};
	struct seal_damage *d, *next;

	for (size_t at = 0; (d = ash_htab_next(&sd->damage, &at, NULL));)
		for (; d; d = next) {
			next = d->next;
			if ((d->positions || d->doubted) && d->pass >= pass)
				insert(&kept, d);
			else
				free(d);
		}
	ash_htab_done(&sd->damage);
	sd->damage = kept;
}
