// SPDX-License-Identifier: MIT
/* The upcalls of the I/O path and of the shard layer. They only take notes for the next turn. */
#include <sys/param.h>

#include "common/base/clean.h"
#include "sds/core/seal/seal_int.h"

#define PROMOTIONS_MAX 256U
/* With nothing to seal here, writes wait this long for other primaries to make room. */
#define EXHAUSTED_NS (5 * SEC)
#define EPISODE_GAP_NS (10 * SEC)

static void damaged(struct sds *s, uint64_t layer, uint64_t chunk, uint64_t seal,
		    unsigned positions)
{
	struct sds_pg *pg = pg_of(s, layer, chunk);

	if (!pg || pg->role != ROLE_PRIMARY || pg->dev->state != DEV_OPEN)
		return;
	if (!seal_damage_add(pg->dev, layer, chunk, seal, positions))
		pg->dev->seal->recheck.failed = true;
}

static void sealed_read(struct sds_dev *dev, uint64_t layer, uint64_t chunk, unsigned blocks)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	struct seal_candidate candidate = {layer, chunk, 0, SEAL_NO_ENTRY};
	struct seal_device *sd = dev->seal;

	if (!sd || !pool || !pool->sealing.cold)
		return;
	if (!sd->heat)
		sd->heat = ash_xcalloc(1, sizeof(*sd->heat));
	if (seal_heat_read(sd->heat, layer, chunk, blocks, (uint32_t)(dev->s->port->turn_ns / SEC)))
		seal_queue_push(&sd->work[SEAL_PROMOTE].queue, &candidate, PROMOTIONS_MAX);
}

static bool seals(const struct sds_pg *pg)
{
	const struct ash_map_pool *pool = ash_map_pool(pg->s->map, pg->pool->id);

	return pool && pool->sealing.data_shards && pg->dev && pg->dev->state == DEV_OPEN;
}

static bool starved(struct sds_pg *pg, uint64_t layer)
{
	uint64_t now = sds_now(pg->s);
	struct seal_device *sd;
	struct seal_node *node;

	if (!seals(pg))
		return false;
	sd = seal_device_of(pg->dev);
	if (!sd->starved_ns || now > sd->starved_ns + EPISODE_GAP_NS)
		sd->starved_since_ns = now;
	sd->starved_ns = now;
	sd->pass.wanted |= !sd->work[SEAL_OVERLAY].queue.count;
	if (sd->exhausted && now > MAX(sd->starved_since_ns, sd->freed_ns) + EXHAUSTED_NS)
		return false;
	node = seal_node_of(pg->dev, layer);
	if (node)
		node->delayed++;
	return true;
}

static bool under_pressure(const struct sds_pg *pg)
{
	return seals(pg) && seal_is_pressed(pg->dev, pg->s->port->turn_ns);
}

static struct seal_node *node_of(struct sds_dev *dev, uint64_t layer)
{
	seal_device_of(dev);
	return seal_node_of(dev, layer);
}

static bool seals_layer(struct sds_dev *dev, uint64_t layer)
{
	const struct seal_node *node = node_of(dev, layer);

	return node && node->goal.sealing.data_shards;
}

static void merge_waits(struct sds_dev *dev, uint64_t source, enum sds_merge_wait why)
{
	struct seal_node *node = node_of(dev, source);

	if (!node)
		return;
	node->merge_wait = why;
	node->merge_wait_ns = dev->s->port->turn_ns;
}

static bool has_scanned(const struct sds_pg *pg)
{
	return pg->dev->seal && pg->led_since <= pg->dev->seal->met_version;
}

const struct sds_seal_events seal_op_events = {
	.read = sealed_read,
	.starved = starved,
	.under_pressure = under_pressure,
	.seals_layer = seals_layer,
	.fold = seal_start_fold,
	.merge_waits = merge_waits,
	.has_scanned = has_scanned,
};

const struct sds_shard_events seal_shard_events = {.damaged = damaged, .judge = seal_judge};
