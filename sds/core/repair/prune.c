// SPDX-License-Identifier: MIT
/*
 * A fork, such as the deleted base of two clones, cannot be merged. Each device scans for the
 * chunks of forks that every descendant has overwritten or discarded, and frees them under the
 * pool's rebalance policy. See docs/internals/snapshots.md.
 *
 * A stub that its own layer's overlay hides completely is freed in the same way.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "sds/core/repair/repair.h"

#define SCAN_ENTRIES 1024U /* per device and turn */
#define PASS_PAUSE_MS 1000U
#define REST 10 /* times as long as a pass has taken: forks can last for years */

struct blocks {
	uint64_t word[ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS)];
};

static int compare_branches(const void *a, const void *b)
{
	const struct sds_branch *x = a, *y = b;

	if (x->fork != y->fork)
		return x->fork < y->fork ? -1 : 1;
	return (x->child > y->child) - (x->child < y->child);
}

void prune_layers_changed(struct sds *s)
{
	struct sds_merges *m = &s->repair->merges;
	const struct ash_map_layer *layer = NULL;

	m->branches = 0;
	m->layers_version = ash_map_version(s->map);
	while ((layer = ash_map_next_layer(s->map, layer ? layer->id : 0))) {
		if (!layer->parent || !layer->parent->fork)
			continue;
		m->branch = ash_xrealloc(m->branch, (m->branches + 1) * sizeof(*m->branch));
		m->branch[m->branches++] = (struct sds_branch){layer->parent_id, layer->id};
	}
	if (m->branches)
		qsort(m->branch, m->branches, sizeof(*m->branch), compare_branches);
}

static size_t first_branch(const struct sds_merges *m, uint64_t fork)
{
	size_t low = 0, high = m->branches;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (m->branch[middle].fork < fork)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Those of the layer's overlay and of its stub. */
static struct blocks own_blocks(const struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	struct blocks own, overlay;

	chain_stub_shows(dev->store, layer, chunk, own.word);
	if (sds_store_present(dev->store, layer, chunk, overlay.word))
		for (unsigned w = 0; w < ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS); w++)
			own.word[w] |= overlay.word[w];
	return own;
}

/* Whether no volume sees any of the blocks @visible through @fork. Any other layer may be read. */
// NOLINTNEXTLINE(misc-no-recursion): as deep as a chain, which the MDM limits
static bool is_hidden(const struct sds_dev *dev, uint64_t fork, uint64_t chunk,
		      struct blocks visible)
{
	const struct sds_merges *m = &dev->s->repair->merges;
	size_t first = first_branch(m, fork), i;

	for (i = first; i < m->branches && m->branch[i].fork == fork; i++) {
		struct blocks left = own_blocks(dev, m->branch[i].child, chunk);
		uint64_t any = 0;

		for (unsigned w = 0; w < ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS); w++)
			any |= left.word[w] = visible.word[w] & ~left.word[w];
		if (any && !is_hidden(dev, m->branch[i].child, chunk, left))
			return false;
		if (!ASH_RULE(PRUNE_ALL_PATHS))
			return true;
	}
	return i > first;
}

static bool may_free_in(const struct sds_dev *dev, uint64_t node, uint64_t chunk)
{
	const struct sds_pg *pg = op_background_pg(dev, node, chunk);

	return pg && op_may_free_hidden(pg);
}

/* The label keeps an outdated MDM from bringing back a descendant that needs the chunk. */
static bool fork_is_hidden(const struct sds_dev *dev, uint64_t id, uint64_t chunk)
{
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, id);

	return layer && layer->fork && !layer->merge_into && !dev->s->layers_changed &&
	       chain_may_merge(dev, dev->s->repair->merges.layers_version) &&
	       may_free_in(dev, id, chunk) && is_hidden(dev, id, chunk, own_blocks(dev, id, chunk));
}

static bool stub_is_hidden(const struct sds_dev *dev, uint64_t twin, uint64_t chunk)
{
	struct blocks shown;

	return !chain_stub_shows(dev->store, sds_twin_layer(twin), chunk, shown.word) &&
	       may_free_in(dev, twin, chunk);
}

/* No reader sees a block of a hidden fork's overlay or of its stub. */
static bool may_prune(const struct sds_dev *dev, uint64_t node, uint64_t chunk)
{
	return (sds_is_twin(node) && stub_is_hidden(dev, node, chunk)) ||
	       fork_is_hidden(dev, sds_twin_layer(node), chunk);
}

/* One pass follows each note of a hidden stub. The chunk's next seal frees one that it misses. */
static void find_stub(struct sds_dev *dev)
{
	struct sds_prune_state *p = &dev->prune;
	unsigned budget = SCAN_ENTRIES;
	struct sds_chunk_info info;
	struct sds_stub stub;

	if (!p->stub_cursor)
		p->hidden_due = false;
	while (sds_store_next_stub(dev->store, &p->stub_cursor, &budget, &info, &stub)) {
		if (!stub_is_hidden(dev, info.node, info.chunk))
			continue;
		p->layer = info.node;
		p->chunk = info.chunk;
		return;
	}
}

static void find_chunk(struct sds_dev *dev, uint64_t now)
{
	struct sds_prune_state *p = &dev->prune;
	unsigned budget = SCAN_ENTRIES;
	struct sds_chunk_info info;

	if (!p->cursor)
		p->begun_ns = now;
	while (sds_store_next(dev->store, &p->cursor, &budget, &info)) {
		if (!may_prune(dev, info.node, info.chunk))
			continue;
		p->layer = info.node;
		p->chunk = info.chunk;
		p->begun_ns = now; /* the rest is for scans that find nothing */
		return;
	}
	if (!p->cursor)
		p->next_ns = now + PASS_PAUSE_MS * MS + REST * (now - p->begun_ns);
}

static void add_prune(struct sds_op *op, uint64_t node)
{
	bool flushes = !sds_is_twin(node) || ASH_RULE(UNSEAL_FLUSH);

	op->change.step[op->change.steps++] =
		(struct sds_step){.kind = flushes ? SDS_STORE_PRUNE : SDS_STORE_DISCARD,
				  .node = node,
				  .blocks = ASH_CHUNK_BLOCKS};
}

/*
 * Each replica flushes before it prunes, or a power cut could undo the hiding writes. An overlay
 * must also wait for the other replicas' flushes: one that lost those writes would have its only
 * copy. Pruning the stub first, even if there is none, is that barrier. The stub itself needs
 * none, because its shards stay while any replica has it.
 */
static void step_begin(struct sds_op *op)
{
	if (!may_prune(op->dev, op->h.node, op->chunk)) {
		runner_end(op, 0);
		return;
	}
	op->h.flags = ASH_F_MERGE;
	op->change.steps = 0;
	if (!sds_is_twin(op->h.node) && (ash_map_features(op->s->map) & ASH_GATE_SEALING))
		add_prune(op, sds_twin(op->h.node));
	add_prune(op, op->h.node);
	runner_change_all(op, NULL);
}

static void step_done(struct sds_op *op, int status)
{
	op->run.dev->prune.busy = false;
	op->s->repair->merges.step_ended = true;
}

static const struct sds_step_type prune_step = {.kind = STEP_PRUNE,
						.to_begin = PG_TO_BEGIN,
						.to_continue = PG_TO_CONTINUE,
						.pacing = STEP_PACED_AS_MERGE,
						.replicates = true,
						.begin = step_begin,
						.done = step_done};

static void try_step(struct sds_dev *dev)
{
	const struct sds_step_order order = {
		.dev = dev,
		.node = dev->prune.layer,
		.chunk = dev->prune.chunk,
		.blocks = ASH_CHUNK_BLOCKS,
		.policy = sync_policy(dev->s, dev->label.pool, SDS_PACE_REBALANCE),
		.bytes = SYNC_SMALL_BYTES};

	dev->prune.busy = true;
	if (runner_start(dev->s, &prune_step, &order))
		dev->prune.busy = false;
	else
		dev->prune.layer = 0;
}

void prune_turn(struct sds_dev *dev)
{
	struct sds_prune_state *p = &dev->prune;
	struct sds *s = dev->s;

	if (dev->state != DEV_OPEN || p->busy || !dev->leads || !dev_answers(dev))
		return;
	if (!p->layer && s->repair->merges.branches && s->port->turn_ns >= p->next_ns)
		find_chunk(dev, sds_now(s));
	if (!p->layer && (p->hidden_due || p->stub_cursor))
		find_stub(dev);
	if (p->layer)
		try_step(dev);
}
