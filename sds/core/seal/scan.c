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
#define CLASS_COST 8U /* a stub of a known class */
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
			  const struct seal_age *age)
{
	uint64_t chunk = info->chunk;
	struct seal_candidate candidate = {node->id, chunk, age->rank, entry};
	struct seal_counts *counts = &node->counting;
	struct seal_device *sd = dev->seal;

	if (info->small)
		candidate.rank = seal_small_rank(age, info->bytes / ASH_BLOCK_BYTES);
	counts->hot_bytes += info->bytes;
	counts->requested += node->merging && node->request;
	if (!seal_overlay_is_due(dev, node, chunk, age))
		return;
	counts->due++;
	if (seal_awaits_window(dev, node))
		return;
	counts->requested += seal_is_requested(node, age);
	counts->no_holder += sd->work[SEAL_OVERLAY].no_holder;
	if (sd->pass.summary.memory_limited && !sds_store_stub(dev->store, node->id, chunk, NULL))
		return;
	sd->pass.due++;
	seal_queue_offer(&sd->work[SEAL_OVERLAY].queue, &candidate, seal_queue_limit(dev));
}

static void count_holders(struct seal_summary *summary, const struct seal_view *view,
			  struct seal_named *const *named)
{
	/* They cannot be moved. Maintenance need not wait, and a removal has the holder's count. */
	unsigned abandoned = view->health.lost ? view->holders.damaged & view->holders.draining : 0;

	for (unsigned i = 0; i < view->stub.k + view->stub.m; i++) {
		if (abandoned >> i & 1)
			continue;
		named[i]->counting_lost |= view->health.lost;
		if (!named[i]->counting++)
			named[i]->meeting = named[i]->holder.incarnation;
	}
	summary->most_per_server = MAX(summary->most_per_server, view->spread.per_server);
	summary->most_per_unit = MAX(summary->most_per_unit, view->spread.per_unit);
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

/* Return: its cost. */
static unsigned visit_stub(struct sds_dev *dev, struct seal_node *node,
			   const struct sds_chunk_info *info, uint64_t entry, uint64_t now)
{
	uint64_t chunk = info->chunk;
	struct seal_device *sd = dev->seal;
	struct seal_named *named[SDS_STUB_SHARDS];
	struct sds_chunk_info same;
	struct seal_view view;
	enum seal_recode recode;
	unsigned margin, look = 1;
	bool known;

	/* By its position, which spares a look-up in the index. */
	if (!sds_store_next_stub(dev->store, &entry, &look, &same, &view.stub))
		abort();
	seal_find_holders(dev, &view.stub, named);
	known = seal_view_by_class(dev, node, chunk, named, &view);
	sd->visited++;
	sd->evaluated += !known;
	recode = seal_recode_needed(dev, node, chunk, &view, widest_for(dev, node));
	if (seal_needs_salvage(&view))
		await_salvage(dev, node->id, chunk, &view, now);
	ASH_ASSERT_SLOW(!view.health.lost || is_beyond_salvage(dev, node->id, chunk, &view));
	if (view.health.lost)
		sd->lost_pass = sd->pass.number;
	seal_count_stub(node, &view);
	count_holders(&sd->pass.summary, &view, named);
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
	return known ? CLASS_COST : STUB_COST;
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

	if (!layer || !seal_leads(dev, pg_of(dev->s, layer->id, chunk)) ||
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
	const struct sds_pg *pg;
	struct seal_node *node;

	if (seal_has_lost(dev->seal))
		count_hidden_losses(dev, info);
	if (!is_stub && info->no_extent)
		return 0;
	if (!is_stub)
		age = seal_age_of(dev, (uint32_t)entry, now);
	else if (ash_slow_asserts)
		seal_audit_stub(dev, layer, info->chunk);
	pg = pg_of(dev->s, layer, info->chunk);
	node = seal_leads(dev, pg) ? seal_node_of(dev, layer) : NULL;
	if (!node)
		return 1;
	/* The PG may leave again before a review sees it. */
	if (pg->led_since > dev->seal->pass.version)
		dev->seal->basis.state = BASIS_VOID;
	if (is_stub)
		return visit_stub(dev, node, info, entry, now);
	if (node->goal.sealing.in_use)
		visit_overlay(dev, node, info, (uint32_t)entry, &age);
	return info->small ? STUB_COST : OVERLAY_COST;
}

/* ------------------------------------------------------------ the start of a pass */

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

/* The next pass takes the number of this one, as if it had never run. */
static void abandon_pass(struct seal_device *sd)
{
	struct seal_named *named;
	struct seal_node *node;

	for (size_t at = 0; (node = ash_htab_next(&sd->nodes, &at, NULL));)
		node->counting = (struct seal_counts){0};
	for (size_t at = 0; (named = ash_htab_next(&sd->named, &at, NULL));) {
		named->counting = 0;
		named->counting_lost = false;
	}
	for (unsigned kind = 0; kind < SEAL_KINDS; kind++)
		seal_queue_withdraw(&sd->work[kind].queue);
	sd->pass.number--;
}

static void begin_pass(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	uint64_t version = ash_map_version(dev->s->map);
	bool map_changed = version != sd->pass.version;

	sd->pass = (struct seal_pass){
		.running = true,
		.urgent = sd->basis.state != BASIS_HOLDS || sd->pass.wanted,
		.awaited = sd->basis.state == BASIS_VOID,
		.settled = !dev->built && !dev->s->repair->merges.runs,
		.pressed = seal_is_pressed(dev, now),
		.number = sd->pass.number + 1,
		.version = version,
		.begun_ns = now,
	};
	seal_basis_take(dev);
	seal_recheck_look(dev, sd->basis.led);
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
	return seal_counts_matter(&node->counted) ||
	       sds_store_chunks_of(dev->store, sds_twin(node->id));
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
		sd->news |= named->counted != named->counting ||
			    named->counted_lost != named->counting_lost;
		named->counted = named->counting;
		named->counted_lost = named->counting_lost;
		named->counting = 0;
		named->counting_lost = false;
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
	sd->basis.published = sd->pass.complete;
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
	sd->counted_ns = sd->pass.begun_ns;
	sd->pass.took_ns = now - sd->pass.begun_ns;
	sd->blocked = false;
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

/* The MDM learns of a short repair only from the counts of the pass that found it. */
static bool repair_is_unreported(const struct seal_device *sd)
{
	return sd->news && sd->work[SEAL_REPAIR].succeeded;
}

void seal_want_pass(struct seal_device *sd, uint64_t since_ns)
{
	sd->pass.wanted |= sd->pass.begun_ns <= since_ns && !repair_is_unreported(sd);
}

static bool pass_is_due(struct sds_dev *dev, uint64_t now)
{
	enum seal_basis_state basis = dev->seal->basis.state;
	struct seal_pass *pass = &dev->seal->pass;
	uint64_t rested_ns = now - pass->ended_ns;

	if (!pass->number || rested_ns >= PAUSE_NS + REST * pass->took_ns)
		return true;
	if (rested_ns < EARLY_PAUSE_NS + (basis == BASIS_VOID ? 0 : pass->took_ns / 2))
		return false;
	pass->wanted |= (work_has_ended(dev) && !repair_is_unreported(dev->seal)) ||
			pass->pressed != seal_is_pressed(dev, now) || !pass->complete;
	return pass->wanted || basis != BASIS_HOLDS;
}

static void schedule(struct sds_dev *dev, uint64_t now)
{
	struct seal_device *sd = dev->seal;

	/* A stub that an older map allowed could appear behind the cursor. */
	if (seal_commits_before(dev, ash_map_version(dev->s->map)) && ASH_RULE(SCAN_COMMITS))
		return;
	seal_basis_review(dev, now);
	if (!sd->pass.running) {
		if (pass_is_due(dev, now))
			begin_pass(dev, now);
	} else if (sd->basis.state == BASIS_VOID && !sd->pass.awaited) {
		abandon_pass(sd);
		begin_pass(dev, now);
	} else {
		sd->pass.urgent |= sd->basis.state != BASIS_HOLDS || sd->pass.wanted;
	}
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
		schedule(dev, now);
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
