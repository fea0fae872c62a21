// SPDX-License-Identifier: MIT
/*
 * The basis of a pass is what its counts depend on in the map: the holders, the pools' settings,
 * the PGs that the device leads, and the goals of its layers. While that is unchanged, the counts
 * hold for newer maps too, and no chunk is visited.
 *
 * A change that is undone still counts, because stubs may have been committed in between.
 */
#include <string.h>

#include "common/base/check.h"
#include "common/map/sealing/sealing_version.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/seal/seal_int.h"

#define REVIEW_PAUSE_NS (50 * MS)
#define REVIEW_NS_PER_LAYER 20000U /* keeps reviews to a small share of the reactor's time */

/* The PGs whose rows name the device as the primary, whether or not it has taken the role. */
static uint32_t count_assigned(const struct sds_dev *dev)
{
	const struct sds_pool *pool;
	uint32_t count = 0;

	for (size_t at = 0; (pool = ash_htab_next(&dev->s->pool_by_id, &at, NULL));) {
		if (pool->gone || !ash_map_spans(dev->s->map, pool->id, dev->label.pool))
			continue;
		for (uint32_t i = 0; i < pool->pgs; i++) {
			const struct sds_pg *pg = pg_in(pool, i);

			count += pg_is_placed(pg) && pg->row.primary != ASH_NO_PRIMARY &&
				 pg->row.replica[pg->row.primary].device == dev->id;
		}
	}
	return count;
}

/* @ret_led: a hash of the PGs that the device leads. Return: all its assigned PGs are ready. */
static bool survey_pgs(struct sds_dev *dev, uint64_t *ret_led)
{
	struct seal_device *sd = dev->seal;
	uint32_t serving = 0;
	uint64_t led = 0;

	if (sd->basis.sealing_version != ash_map_sealing_version(dev->s->map) ||
	    sd->rows_seen != dev->s->rows_seen)
		sd->assigned = count_assigned(dev);
	ASH_ASSERT_SLOW(sd->assigned == count_assigned(dev));
	sd->rows_seen = dev->s->rows_seen;
	ash_list_each(l, &dev->s->local_pgs) {
		const struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		if (!seal_leads(dev, pg))
			continue;
		serving += pg_may(pg, PG_TO_VOUCH);
		led += ash_mix64(ash_mix64(pg->pool->id + pg->led_since) + pg->pg +
				 pg->pool->layout);
	}
	*ret_led = led;
	return dev_admitted(dev) && serving == sd->assigned;
}

/* ------------------------------------------------------------ layers */

static void watch_layer(void *arg, uint64_t layer, uint64_t stubs, uint64_t blocks)
{
	seal_node_record(arg, layer)->had_stubs = true;
}

/* A layer's first stub counts as a change, since those of its goal may have gone unnoticed. */
static void check_watched(void *arg, uint64_t layer, uint64_t stubs, uint64_t blocks)
{
	struct seal_node *node = seal_node_record(arg, layer);

	node->changed |= !node->had_stubs;
	node->had_stubs = true;
}

/* Return: the layer needs no new count. */
static bool review_layer(struct sds_dev *dev, struct seal_node *node)
{
	struct seal_device *sd = dev->seal;

	seal_node_record(dev, node->id);
	/* These wait for merges, resyncs and rows, which new maps announce. */
	sd->pass.wanted |= node->request || node->counted.to_unseal || node->counted.merge_wait;
	if (!node->changed)
		return true;
	if (node->had_stubs || node->counting.stubs || node->counted.stubs)
		return false;
	if (node->deleted) {
		sd->news |= seal_counts_matter(&node->counted);
		node->counting = node->counted = (struct seal_counts){0};
	}
	return !seal_counts_matter(&node->counting) && !seal_counts_matter(&node->counted);
}

static bool review_layers(struct sds_dev *dev)
{
	struct seal_node *node;

	/* Any new layer may hide a lost chunk. */
	if (seal_has_lost(dev->seal))
		return false;
	sds_store_stub_use(dev->store, check_watched, dev);
	for (size_t at = 0; (node = ash_htab_next(&dev->seal->nodes, &at, NULL));)
		if (!review_layer(dev, node))
			return false;
	return true;
}

/* ------------------------------------------------------------ the basis */

/* An incomplete pass is of no use to the MDM, so it gives way as soon as all PGs are ready. */
static void await_pgs(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	uint64_t led;

	sd->basis.review_ns = now + REVIEW_PAUSE_NS;
	if (!survey_pgs(dev, &led))
		return;
	sd->basis.state = BASIS_VOID;
	sd->pass.awaited = false;
}

void seal_basis_review(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	struct seal_basis *basis = &sd->basis;
	uint64_t version = ash_map_version(dev->s->map), led;

	if (now < basis->review_ns)
		return;
	if (!sd->pass.complete)
		await_pgs(dev, now);
	if (basis->state == BASIS_VOID || version == basis->reviewed)
		return;
	basis->reviewed = version;
	basis->review_ns = now + REVIEW_PAUSE_NS + sd->nodes.count * REVIEW_NS_PER_LAYER;
	if (!sd->pass.complete || basis->sealing_version != ash_map_sealing_version(dev->s->map) ||
	    !survey_pgs(dev, &led) || led != basis->led)
		basis->state = BASIS_VOID;
	else if (basis->state == BASIS_HOLDS && !review_layers(dev))
		basis->state = BASIS_OLD;
	if (basis->state != BASIS_HOLDS)
		return;
	ASH_ASSERT_SLOW(seal_audit_agrees(dev));
	sd->pass.wanted |= sd->blocked;
	sd->pass.summary.as_of = version;
	if (!basis->published)
		return;
	sd->summary.as_of = version;
	sd->news = true;
}

void seal_basis_take(struct sds_dev *dev)
{
	struct seal_device *sd = dev->seal;
	struct seal_basis *basis = &sd->basis;
	uint64_t version = ash_map_version(dev->s->map), led;
	struct seal_node *node;

	sd->pass.complete = survey_pgs(dev, &led);
	basis->published &= basis->state == BASIS_HOLDS && basis->reviewed == version &&
			    basis->led == led && sd->pass.complete;
	basis->state = BASIS_HOLDS;
	basis->reviewed = version;
	basis->sealing_version = ash_map_sealing_version(dev->s->map);
	basis->led = led;
	for (size_t at = 0; (node = ash_htab_next(&sd->nodes, &at, NULL));) {
		seal_node_record(dev, node->id);
		node->changed = node->had_stubs = false;
	}
	sds_store_stub_use(dev->store, watch_layer, dev);
	ash_htab_done(&basis->verdicts);
}

/* ------------------------------------------------------------ slow assertions */

static uint64_t hash_words(uint64_t hash, const void *from, size_t bytes)
{
	for (size_t at = 0; at < bytes; at += sizeof(uint64_t)) {
		uint64_t word;

		memcpy(&word, (const char *)from + at, sizeof(word));
		hash = ash_mix64(hash + word) + 1;
	}
	return hash;
}

/* A hash of all that the stub adds to a report, from the current map and without any cache. */
static uint64_t verdict_of(struct sds_dev *dev, uint64_t layer, uint64_t chunk,
			   struct seal_view *view)
{
	struct seal_node node = {.id = layer};
	uint64_t hash;

	seal_node_refresh(dev->s, &node);
	if (!node.known || !seal_leads(dev, pg_of(dev->s, layer, chunk)))
		return 0;
	seal_view_fill(dev, &node, chunk, view);
	seal_count_stub(&node, view);
	hash = hash_words(node.goal.table + node.request, &node.counting, sizeof(node.counting));
	return hash + (view->spread.per_server << 24 | view->spread.per_unit << 16 | view->move);
}

bool seal_audit_stub(struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	struct ash_htab *verdicts = &dev->seal->basis.verdicts;
	const struct seal_damage *d;
	struct seal_view view;
	uint64_t key, verdict;
	void *before;

	if (!sds_store_stub(dev->store, layer, chunk, &view.stub))
		return true;
	d = seal_damage_find(dev->seal, layer, chunk, view.stub.seal);
	key = ash_mix64(ash_mix64(layer) + chunk) + (d ? d->positions : 0);
	key = hash_words(key, &view.stub, sizeof(view.stub)) | 1;
	verdict = verdict_of(dev, layer, chunk, &view) << 1 | 1;
	before = ash_htab_get(verdicts, key);
	if (before)
		return (uintptr_t)before == verdict;
	return !ash_htab_put(verdicts, key, (void *)(uintptr_t)verdict);
}

bool seal_audit_agrees(struct sds_dev *dev)
{
	struct sds_chunk_info info;
	struct sds_stub stub;
	unsigned look = UINT32_MAX;
	uint64_t cursor = 0;

	while (sds_store_next_stub(dev->store, &cursor, &look, &info, &stub))
		if (!seal_audit_stub(dev, sds_twin_layer(info.node), info.chunk))
			return false;
	return true;
}
