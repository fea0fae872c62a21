// SPDX-License-Identifier: MIT
/*
 * A pass goes through a device's table, updates the ages of all extents, and counts and queues the
 * chunks that the device leads. It never waits for jobs, so reports stay fresh during long work.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/repair/repair.h"
#include "sds/core/seal/seal_int.h"

/* The work of one turn, in table entries; a chunk that is examined costs more. */
#define SLICE_ENTRIES 16384U
#define OVERLAY_COST 4U
#define STUB_COST 32U
#define URGENT_SLICE_NS (4 * MS)

#define PAUSE_NS SEC
#define REST 10 /* times as long as the pass took */
#define EARLY_PAUSE_NS (150 * MS)
#define BACKOFF_MAX_SHIFT 5U /* of PAUSE_NS, after rounds of nothing but failures */
#define LOST_VERIFY_NS (30 * SEC)
#define MERGE_WAIT_NS (60 * SEC) /* without another failed attempt, a merge no longer waits */

#define QUEUE_MIN 1024U
#define EXTENTS_PER_CANDIDATE 256U
#define RANK_SHIFT 24 /* the bits below are random, so that failing chunks starve no others */

uint32_t seal_queue_limit(const struct sds_dev *dev)
{
	return MAX(QUEUE_MIN, (uint32_t)(dev->label.extents / EXTENTS_PER_CANDIDATE));
}

static void offer_stub(struct sds_dev *dev, enum seal_kind kind, uint64_t layer, uint64_t chunk,
		       unsigned order)
{
	uint64_t hash = ash_mix64(ash_mix64(layer + dev->seal->pass.number) + chunk);
	struct seal_candidate candidate = {
		.layer = layer,
		.chunk = chunk,
		.rank = order << RANK_SHIFT | (uint32_t)(hash >> (64 - RANK_SHIFT)),
		.entry = SEAL_NO_ENTRY,
	};

	seal_queue_offer(&dev->seal->work[kind].queue, &candidate, seal_queue_limit(dev));
}

static unsigned widest_for(struct sds_dev *dev, const struct seal_node *node)
{
	struct seal_pass *pass = &dev->seal->pass;

	if (!node->goal.sealing.data_shards)
		return 0;
	if (pass->widest.table != node->goal.table) {
		pass->widest.table = node->goal.table;
		pass->widest.k = shard_widest(dev->s, &node->goal.sealing);
	}
	return pass->widest.k;
}

/* ------------------------------------------------------------ one chunk */

static void visit_overlay(struct sds_dev *dev, struct seal_node *node,
			  const struct sds_chunk_info *info, uint32_t entry,
			  const struct seal_age *age, uint64_t now)
{
	uint64_t chunk = info->chunk;
	struct seal_candidate candidate = {node->id, chunk, age->rank, entry};
	struct seal_counts *counts = &node->counting;
	struct seal_device *sd = dev->seal;

	if (info->small)
		candidate.rank = seal_small_rank(age, info->bytes / ASH_BLOCK_BYTES);
	counts->hot_bytes += info->bytes;
	counts->requested += node->merging && node->request;
	if (!seal_overlay_is_due(dev, node, chunk, age, now))
		return;
	counts->due++;
	counts->requested += seal_is_requested(node, age);
	counts->no_holder += sd->work[SEAL_OVERLAY].no_holder;
	if (sd->pass.summary.memory_limited && !sds_store_stub(dev->store, node->id, chunk, NULL))
		return;
	sd->pass.due++;
	seal_queue_offer(&sd->work[SEAL_OVERLAY].queue, &candidate, seal_queue_limit(dev));
}

static void count_named(struct seal_device *sd, uint16_t number, const struct ash_map_device *d)
{
	struct seal_named *named = ash_htab_get(&sd->named, number);

	if (!named) {
		named = ash_xcalloc(1, sizeof(*named));
		named->incarnation = d ? d->incarnation : 0;
		if (ash_htab_put(&sd->named, number, named))
			abort();
	}
	if (!named->counting++)
		named->meeting = d ? d->incarnation : 0;
}

static uint32_t count_equal(const uint64_t *ids, unsigned last)
{
	uint32_t count = 0;

	for (unsigned i = 0; i <= last; i++)
		count += ids[i] == ids[last];
	return count;
}

static void count_holders(struct sds_dev *dev, const struct seal_view *view)
{
	uint64_t server[SDS_STUB_SHARDS], unit[SDS_STUB_SHARDS];
	struct seal_summary *summary = &dev->seal->pass.summary;
	const struct ash_map *map = dev->s->map;
	/* They cannot be moved. Maintenance need not wait, and a removal has the holder's count. */
	unsigned abandoned = view->health.lost ? view->holders.damaged & view->holders.draining : 0;
	unsigned n = 0;

	for (unsigned i = 0; i < view->stub.k + view->stub.m; i++) {
		const struct ash_map_device *d =
			ash_map_device_by_number(map, view->stub.device[i]);
		const struct ash_map_sds *sds = d ? ash_map_sds(map, d->sds) : NULL;

		if (!(abandoned >> i & 1))
			count_named(dev->seal, view->stub.device[i], d);
		if (!sds || view->health.missing >> i & 1)
			continue;
		server[n] = sds->id;
		unit[n] = sds->fault_set ? sds->fault_set : sds->id;
		summary->most_per_server = MAX(summary->most_per_server, count_equal(server, n));
		summary->most_per_unit = MAX(summary->most_per_unit, count_equal(unit, n));
		n++;
	}
}

static void count_stub(struct seal_node *node, const struct seal_view *view)
{
	struct seal_counts *counts = &node->counting;

	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS / 64; i++)
		counts->sealed_bytes +=
			(uint64_t)__builtin_popcountll(view->stub.visible[i]) * ASH_BLOCK_BYTES;
	counts->stubs++;
	counts->shard_bytes += seal_raw_bytes(&view->stub);
	counts->to_unseal += !node->goal.sealing.data_shards;
	counts->foreign += view->holders.foreign != 0;
	counts->misplaced += view->outdated || view->holders.misplaced;
	if (view->outdated || (node->goal.sealing.data_shards && view->holders.foreign))
		counts->growth_bytes +=
			seal_growth_bytes(&view->stub, &node->goal.sealing, view->holders.foreign);
	counts->degraded += view->health.missing || view->health.repair;
	counts->unavailable += view->health.margin < 0;
	counts->lost += view->health.lost;
	counts->to_repair += view->health.repair != 0;
	counts->to_move += view->holders.draining != 0;
	if (view->health.margin >= 0)
		counts->by_margin[MIN(view->health.margin, (int)SHARD_PARITY_MAX)]++;
}

/* A disk's errors may pass, so the holders of a lost chunk are asked again from time to time. */
static void keep_damage(struct sds_dev *dev, uint64_t layer, uint64_t chunk,
			const struct seal_view *view, uint64_t now)
{
	struct seal_damage *d = seal_damage_find(dev->seal, layer, chunk, view->stub.seal);

	d->pass = dev->seal->pass.number;
	dev->seal->pass.damage_left |= !view->health.lost;
	if (view->health.margin >= 0 || now < d->verify_ns)
		return;
	d->verify_ns = now + LOST_VERIFY_NS;
	offer_stub(dev, SEAL_VERIFY, layer, chunk, 0);
}

/* Until a salvage has tried every stripe, the chunk is not known to have lost any block. */
static void await_salvage(struct sds_dev *dev, uint64_t layer, uint64_t chunk,
			  struct seal_view *view, uint64_t now)
{
	const struct seal_damage *d = seal_damage_find(dev->seal, layer, chunk, view->stub.seal);

	if (!d->salvage_ns) {
		view->health.margin = 0;
		view->health.lost = false;
		view->health.repair = view->holders.damaged;
	} else if (now >= d->salvage_ns) {
		offer_stub(dev, SEAL_REPAIR, layer, chunk, SHARD_PARITY_MAX);
	}
}

/* A salvage has been tried, or fewer than k holders could supply a stripe. */
static bool is_beyond_salvage(const struct sds_dev *dev, uint64_t layer, uint64_t chunk,
			      const struct seal_view *view)
{
	const struct seal_damage *d = seal_damage_find(dev->seal, layer, chunk, view->stub.seal);
	const struct seal_holders *h = &view->holders;
	unsigned present = shard_all(&view->stub) & ~(h->away | h->lost | h->gone);

	return (d && d->salvage_ns) || __builtin_popcount(present) < view->stub.k;
}

static void visit_stub(struct sds_dev *dev, struct seal_node *node,
		       const struct sds_chunk_info *info, uint64_t now)
{
	uint64_t chunk = info->chunk;
	struct seal_device *sd = dev->seal;
	struct seal_view view;
	enum seal_recode recode;
	unsigned margin;

	if (!sds_store_stub(dev->store, node->id, chunk, &view.stub))
		return;
	seal_view_fill(dev, node, chunk, &view);
	recode = seal_recode_needed(dev, node, chunk, &view, widest_for(dev, node));
	if (seal_needs_salvage(&view))
		await_salvage(dev, node->id, chunk, &view, now);
	ASH_ASSERT_SLOW(!view.health.lost || is_beyond_salvage(dev, node->id, chunk, &view));
	if (view.health.lost)
		sd->lost_pass = sd->pass.number;
	count_stub(node, &view);
	seal_count_protection(dev, node, &view);
	count_holders(dev, &view);
	if (view.holders.damaged)
		keep_damage(dev, node->id, chunk, &view, now);
	margin = (unsigned)MAX(view.health.margin, 0);
	if (seal_doubt_recent(dev, info, &view))
		offer_stub(dev, SEAL_VERIFY, node->id, chunk, margin);
	ASH_ASSERT_SLOW(seal_doubts_are_noted(dev, info, &view));
	if (view.health.repair)
		offer_stub(dev, SEAL_REPAIR, node->id, chunk, margin);
	if (view.move)
		offer_stub(dev, SEAL_MOVE, node->id, chunk,
			   view.holders.draining ? margin : SDS_STUB_SHARDS);
	if (recode != RECODE_NONE)
		offer_stub(dev, SEAL_RECODE, node->id, chunk, margin);
	if (recode == RECODE_RESEAL) {
		node->counting.due++;
		node->counting.requested += node->request != 0;
	}
	node->counting.no_holder += (view.health.repair && sd->work[SEAL_REPAIR].no_holder) ||
				    (view.move && sd->work[SEAL_MOVE].no_holder) ||
				    (recode == RECODE_RESEAL && sd->work[SEAL_RECODE].no_holder);
}

/* A map from before the PG's row may lack devices that its stubs name. */
static bool leads(const struct sds_dev *dev, const struct sds_pg *pg)
{
	return pg && pg->role == ROLE_PRIMARY && pg->dev == dev && !pg->pool->gone &&
	       pg_has_its_map(pg);
}

static bool is_lost(struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	const struct seal_node *node = seal_node_of(dev, layer);
	struct seal_view view;

	if (!node || !sds_store_stub(dev->store, layer, chunk, &view.stub))
		return false;
	seal_view_fill(dev, node, chunk, &view);
	return view.health.lost &&
	       (!seal_needs_salvage(&view) ||
		seal_damage_find(dev->seal, layer, chunk, view.stub.seal)->salvage_ns);
}

/* A volume that has overwritten a lost chunk of its snapshot reads without errors. */
static void count_hidden_losses(struct sds_dev *dev, const struct sds_chunk_info *info)
{
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, sds_twin_layer(info->node));
	uint64_t blocks[ASH_CHUNK_BLOCKS / 64], chunk = info->chunk;
	struct seal_node *node;

	if (!layer || !leads(dev, pg_of(dev->s, layer->id, chunk)) ||
	    (sds_is_twin(info->node) && sds_store_present(dev->store, layer->id, chunk, blocks)))
		return;
	node = seal_node_of(dev, layer->id);
	for (const struct ash_map_layer *old = layer->parent; node && old; old = old->parent)
		node->counting.hides_lost +=
			op_stub_supplies(dev, layer->parent_id, old->id, chunk, blocks) &&
			!op_stub_supplies(dev, layer->id, old->id, chunk, blocks) &&
			is_lost(dev, old->id, chunk);
}

/* Return: the cost beyond the entry itself. */
static unsigned visit(struct sds_dev *dev, const struct sds_chunk_info *info, uint64_t now)
{
	uint64_t layer = sds_twin_layer(info->node), entry = dev->seal->pass.cursor - 1;
	bool is_stub = sds_is_twin(info->node);
	struct seal_age age = {0};
	struct seal_node *node;

	if (dev->seal->lost_pass && dev->seal->lost_pass + 1 >= dev->seal->pass.number)
		count_hidden_losses(dev, info);
	if (!is_stub && info->no_extent)
		return 0;
	if (!is_stub)
		age = seal_age_of(dev, (uint32_t)entry, now);
	node = leads(dev, pg_of(dev->s, layer, info->chunk)) ? seal_node_of(dev, layer) : NULL;
	if (!node)
		return 1;
	if (is_stub)
		visit_stub(dev, node, info, now);
	else if (node->goal.sealing.in_use)
		visit_overlay(dev, node, info, (uint32_t)entry, &age, now);
	return is_stub || info->small ? STUB_COST : OVERLAY_COST;
}

/* ------------------------------------------------------------ the start of a pass */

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

/* Sets pass->complete. Return: a hash of the PGs that the device leads. */
static uint64_t survey_pgs(struct sds_dev *dev, bool map_changed)
{
	struct seal_device *sd = dev->seal;
	uint32_t serving = 0;
	uint64_t led = 0;

	if (map_changed || sd->rows_seen != dev->s->rows_seen)
		sd->assigned = count_assigned(dev);
	sd->rows_seen = dev->s->rows_seen;
	ash_list_each(l, &dev->s->local_pgs) {
		const struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		if (!leads(dev, pg))
			continue;
		serving += pg_may(pg, PG_TO_VOUCH);
		led += ash_mix64(ash_mix64(pg->pool->id + pg->led_since) + pg->pg +
				 pg->pool->layout);
	}
	sd->pass.complete = dev_admitted(dev) && serving == sd->assigned;
	return led;
}

/* A seal that gained nothing may gain with other settings. */
static void follow_settings(struct sds_dev *dev)
{
	const struct ash_map_pool *pool = NULL;
	struct seal_device *sd = dev->seal;
	uint64_t hash = 0;

	while ((pool = ash_map_next_pool(dev->s->map, pool ? pool->id : 0))) {
		const struct ash_sealing *sealing = &pool->sealing;

		if (!ash_map_pool_spans(pool, dev->label.pool) || !sealing->data_shards)
			continue;
		hash = ash_mix64(ash_mix64(hash + sealing->shard_pool) +
				 sealing->compression_level);
		hash = ash_mix64(hash +
				 (pool->replicas << 24 | (unsigned)sealing->data_shards << 16 |
				  (unsigned)sealing->parity_shards << 8 | sealing->compression));
		sd->pass.summary.memory_limited |= !seal_has_memory(dev, sealing);
	}
	if (hash != sd->settings)
		seal_ages_forget_verdicts(dev);
	sd->settings = hash;
}

static void begin_pass(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	uint64_t version = ash_map_version(dev->s->map);
	bool map_changed = version != sd->pass.version;

	sd->pass = (struct seal_pass){
		.running = true,
		.urgent = map_changed || sd->pass.wanted,
		.settled = !dev->built && !dev->s->repair->merges.runs,
		.pressed = seal_is_pressed(dev, now),
		.number = sd->pass.number + 1,
		.version = version,
		.begun_ns = now,
	};
	seal_recheck_look(dev, survey_pgs(dev, map_changed));
	sd->pass.summary.as_of = sd->pass.complete ? version : 0;
	sd->pass.summary.rechecked = sd->recheck.done;
	follow_settings(dev);
	for (unsigned kind = 0; map_changed && kind < SEAL_KINDS; kind++) {
		sd->work[kind].idle_rounds = 0;
		sd->work[kind].resume_ns = 0;
	}
}

/* ------------------------------------------------------------ its end */

/* Return: the node still has chunks here. */
static bool publish_node(struct sds_dev *dev, struct seal_node *node, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	struct seal_counts *counts = &node->counting;

	counts->table = node->goal.table;
	counts->request = node->request <= sd->pass.version ? node->request : 0;
	if (counts->request && node->cover_ns == ASH_TIME_NEVER && sd->pass.complete &&
	    sd->pass.settled)
		node->cover_ns = now;
	if (node->merging && now < node->merge_wait_ns + MERGE_WAIT_NS)
		counts->merge_wait = node->merge_wait;
	if (counts->lost > node->counted.lost)
		sds_trace(dev->s, ASH_LOG_ERROR,
			  "event=sealed_data_lost device=%llu node=%llu chunks=%llu",
			  (unsigned long long)dev->id, (unsigned long long)node->id,
			  (unsigned long long)counts->lost);
	sd->news |= memcmp(counts, &node->counted, sizeof(*counts)) != 0;
	node->counted = *counts;
	*counts = (struct seal_counts){0};
	return seal_counts_matter(&node->counted);
}

static void publish_nodes(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	struct ash_htab kept = {0};
	struct seal_node *node;

	for (size_t at = 0; (node = ash_htab_next(&sd->nodes, &at, NULL));)
		if (!publish_node(dev, node, now))
			free(node);
		else if (ash_htab_put(&kept, node->id, node))
			abort();
	ash_htab_done(&sd->nodes);
	sd->nodes = kept;
}

static void publish_summary(struct seal_device *sd)
{
	struct seal_summary *summary = &sd->pass.summary;
	struct seal_named *named;

	for (size_t at = 0; (named = ash_htab_next(&sd->named, &at, NULL));) {
		sd->news |= named->counted != named->counting;
		named->counted = named->counting;
		named->counting = 0;
		if (sd->pass.complete)
			named->met = named->meeting;
	}
	if (sd->pass.complete)
		sd->met_version = sd->pass.version;
	/* The MDM then forgets the recheck, and a failover would lose the damage that it found. */
	if (sd->pass.damage_left)
		summary->rechecked = MIN(summary->rechecked, sd->summary.rechecked);
	sd->news |= summary->as_of != sd->summary.as_of ||
		    summary->rechecked != sd->summary.rechecked ||
		    summary->memory_limited != sd->summary.memory_limited;
	sd->summary = *summary;
}

static void next_round(struct seal_work *work, uint64_t now)
{
	if (work->succeeded) {
		work->idle_rounds = 0;
		work->resume_ns = 0;
	} else if (work->failed) {
		work->resume_ns = now + (PAUSE_NS << work->idle_rounds) / 2;
		work->idle_rounds = MIN(work->idle_rounds + 1, BACKOFF_MAX_SHIFT);
	}
	work->succeeded = work->failed = false;
	seal_queue_publish(&work->queue);
}

static void end_pass(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;

	sd->pass.running = false;
	sd->pass.ended_ns = now;
	sd->pass.took_ns = now - sd->pass.begun_ns;
	sd->exhausted = sd->pass.pressed && !sd->pass.due;
	publish_nodes(dev, now);
	publish_summary(sd);
	seal_damage_sweep(sd, sd->pass.number);
	for (unsigned kind = 0; kind < SEAL_KINDS; kind++)
		if (kind != SEAL_PROMOTE && (kind != SEAL_VERIFY || !sd->recheck.running))
			next_round(&sd->work[kind], now);
	dev->s->seal->dispatch = true;
}

/* ------------------------------------------------------------ schedule */

/* Whether a queue has run dry after useful work: there may be more, and the counts are old. */
static bool work_has_ended(const struct sds_dev *dev)
{
	for (unsigned kind = 0; kind < SEAL_KINDS; kind++) {
		const struct seal_work *work = &dev->seal->work[kind];

		if (kind != SEAL_VERIFY && kind != SEAL_PROMOTE && kind != SEAL_FOLD &&
		    work->succeeded && !work->queue.count && !seal_jobs_of(dev, kind))
			return true;
	}
	return false;
}

static bool pass_is_due(struct sds_dev *dev, uint64_t now)
{
	struct seal_pass *pass = &dev->seal->pass;
	uint64_t version = ash_map_version(dev->s->map), rested_ns = now - pass->ended_ns;

	/* A stub that an older map allowed could appear behind the cursor. */
	if (seal_commits_before(dev, version) && ASH_RULE(SCAN_COMMITS))
		return false;
	if (!pass->number || rested_ns >= PAUSE_NS + REST * pass->took_ns)
		return true;
	if (rested_ns < EARLY_PAUSE_NS + pass->took_ns / 2)
		return false;
	pass->wanted |= work_has_ended(dev) || pass->pressed != seal_is_pressed(dev, now);
	return pass->wanted || version != pass->version || !pass->complete;
}

static void advance(struct sds_dev *dev, unsigned *budget, uint64_t now)
{
	struct seal_pass *pass = &dev->seal->pass;
	struct sds_chunk_info info;

	while (sds_store_next(dev->store, &pass->cursor, budget, &info)) {
		unsigned cost = visit(dev, &info, now);

		*budget -= MIN(*budget, cost);
	}
	if (!pass->cursor)
		end_pass(dev, now);
}

void seal_scan_turn(struct sds *s, uint64_t now)
{
	unsigned scanning = 0;

	s->seal->slice_ns = ASH_TIME_NEVER;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (!dev->seal || dev->state != DEV_OPEN)
			continue;
		if (!dev->seal->pass.running && pass_is_due(dev, now))
			begin_pass(dev, now);
		scanning += dev->seal->pass.running;
	}
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		unsigned budget = SLICE_ENTRIES / MAX(scanning, 1);

		if (!dev->seal || dev->state != DEV_OPEN || !dev->seal->pass.running)
			continue;
		advance(dev, &budget, now);
		if (dev->seal->pass.running && dev->seal->pass.urgent)
			s->seal->slice_ns = now + URGENT_SLICE_NS;
	}
}
