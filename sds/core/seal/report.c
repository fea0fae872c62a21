// SPDX-License-Identifier: MIT
/* A device's part of the heartbeat: what its store holds, and the counts of its last pass. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "sds/core/seal/seal_int.h"
#include "sds/core/seal/survey.h"
#include "sds/core/shard/memory_limit.h"

#define NS_PER_ENTRY (SEC / 10000) /* between two reports of a device; bounds the MDM's work */
#define HEARTBEAT_ENTRIES 50000U   /* further devices wait for the next heartbeat */

static void count_protection(struct seal_node *node, const struct seal_view *view)
{
	const struct seal_spread *spread = &view->spread;
	struct ash_survival placed = {spread->placed_servers, spread->placed_units,
				      spread->placed_site};
	struct seal_counts *c = &node->counting;

	c->narrowed_bytes += seal_narrowed_bytes(&view->stub, &node->goal.sealing);
	if (view->health.lost)
		return;
	c->underprotected += ash_survival_below(placed, ash_sealing_survival(&node->goal.sealing));
	c->servers_short = MAX(c->servers_short, ASH_SURVIVAL_MAX - spread->servers);
	c->units_short = MAX(c->units_short, ASH_SURVIVAL_MAX - spread->units);
	c->site_short |= !spread->site;
}

void seal_count_stub(struct seal_node *node, const struct seal_view *view)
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
	count_protection(node, view);
}

static Pb__Survival *new_survival(const struct seal_counts *c)
{
	Pb__Survival *survival = ash_xcalloc(1, sizeof(*survival));

	pb__survival__init(survival);
	survival->servers = ASH_SURVIVAL_MAX - (uint32_t)c->servers_short;
	survival->units = ASH_SURVIVAL_MAX - (uint32_t)c->units_short;
	survival->site = !c->site_short;
	return survival;
}

static Pb__SealUse *new_use(struct seal_node *node)
{
	Pb__SealUse *use = ash_xcalloc(1, sizeof(*use));
	struct seal_counts *c = &node->counted;

	pb__seal_use__init(use);
	use->node = node->id;
	use->table = c->table;
	use->hot_bytes = c->hot_bytes;
	use->sealed_bytes = c->sealed_bytes;
	use->shard_bytes = c->shard_bytes;
	use->stubs = c->stubs;
	use->due = c->due;
	use->requested = c->requested;
	use->request = c->request;
	use->to_unseal = c->to_unseal;
	use->foreign = c->foreign;
	use->misplaced = c->misplaced;
	use->growth_bytes = c->growth_bytes;
	use->degraded = c->degraded;
	use->unavailable = c->unavailable;
	use->lost = c->lost;
	use->to_repair = c->to_repair;
	use->to_move = c->to_move;
	use->no_holder = c->no_holder;
	use->overwrites_delayed = node->delayed;
	use->survival = new_survival(c);
	use->underprotected = c->underprotected;
	use->narrowed_bytes = c->narrowed_bytes;
	use->merge_lacks_room = c->merge_wait == MERGE_LACKS_ROOM;
	use->merge_lacks_shards = c->merge_wait == MERGE_LACKS_SHARDS;
	use->hides_lost = c->hides_lost;
	use->by_margin = c->by_margin;
	for (unsigned i = 0; i <= SHARD_PARITY_MAX; i++)
		if (c->by_margin[i])
			use->n_by_margin = i + 1;
	return use;
}

static void add_named(const struct seal_device *sd, Pb__SealReport *report)
{
	const struct seal_named *named;
	uint64_t number;

	report->named = ash_xcalloc(sd->named.count + 1, sizeof(Pb__ShardsOn *));
	for (size_t at = 0; (named = ash_htab_next(&sd->named, &at, &number));) {
		Pb__ShardsOn *on;

		if (!named->counted)
			continue;
		on = ash_xcalloc(1, sizeof(*on));
		pb__shards_on__init(on);
		on->number = (uint32_t)number;
		on->shards = named->counted;
		on->of_lost = named->counted_lost;
		report->named[report->n_named++] = on;
	}
}

static Pb__SealReport *new_report(const struct seal_device *sd)
{
	Pb__SealReport *report = ash_xcalloc(1, sizeof(*report));
	struct seal_node *node;

	pb__seal_report__init(report);
	report->as_of = sd->summary.as_of;
	report->rechecked = sd->summary.rechecked;
	report->memory_limited = sd->summary.memory_limited;
	report->most_per_server = sd->summary.most_per_server;
	report->most_per_unit = sd->summary.most_per_unit;
	report->uses = ash_xcalloc(sd->nodes.count + 1, sizeof(Pb__SealUse *));
	for (size_t at = 0; (node = ash_htab_next(&sd->nodes, &at, NULL));)
		if (seal_counts_matter(&node->counted))
			report->uses[report->n_uses++] = new_use(node);
	add_named(sd, report);
	return report;
}

/* The figures by which overlay_policy() decides, for the MDM's forecast. */
static void report_memory(const struct sds_dev *dev, Pb__DeviceStats *stats)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	struct space_entries entries;

	if (!pool || !(ash_map_features(dev->s->map) & ASH_GATE_SMALL_OVERLAYS))
		return;
	entries = space_entries(dev->s);
	stats->seal_memory_bytes = entries.bytes;
	stats->seal_memory_parts = entries.parts;
	stats->seal_memory_limit_bytes = shard_memory_limit(dev->s, &pool->sealing);
}

void seal_report_begin(struct sds_dev *dev, Pb__DeviceStats *stats, bool slow)
{
	struct seal_device *sd = dev->seal;
	uint64_t now = dev->s->port->turn_ns;
	struct sds_seal_stats held;

	stats->space = census_report(dev, slow);
	stats->sample = sample_report(dev);
	if (!(ash_map_features(dev->s->map) & ASH_GATE_SEALING))
		return;
	sds_store_seal_stats(dev->store, &held);
	stats->shards = held.shards + shard_puts_running(dev);
	stats->shard_bytes = held.shard_extents * ASH_CHUNK_BYTES;
	stats->stubs = held.stubs;
	stats->seal_memory_percent = seal_memory_percent(dev);
	report_memory(dev, stats);
	if (!sd)
		return;
	stats->sealed_total = sd->sealed;
	stats->unsealed_total = sd->unsealed;
	stats->repaired_total = sd->repaired;
	stats->moved_total = sd->moved;
	sd->news |= slow;
	if (!sd->news || now < sd->report_ns ||
	    dev->s->seal->reported >= HEARTBEAT_ENTRIES / MAX(dev->s->cfg.reactors, 1U))
		return;
	stats->seal = new_report(sd);
	dev->s->seal->reported += stats->seal->n_uses;
	sd->news = false;
	sd->sent_ns = sd->counted_ns;
	sd->report_ns = now + stats->seal->n_uses * NS_PER_ENTRY;
}

bool seal_has_sent(const struct sds *s, uint64_t since_ns)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN && dev->seal && dev->seal->sent_ns <= since_ns)
			return false;
	}
	return true;
}

void seal_report_again(struct sds *s)
{
	ash_list_each(l, &s->devs) {
		struct seal_device *sd = ash_container_of(l, struct sds_dev, link)->seal;

		if (!sd)
			continue;
		sd->news = true;
		sd->sent_ns = 0;
	}
}

void seal_report_end(struct sds *s, Pb__DeviceStats *stats)
{
	Pb__SealReport *report = stats->seal;

	if (!report)
		return;
	s->seal->reported -= report->n_uses;
	for (size_t i = 0; i < report->n_uses; i++) {
		free(report->uses[i]->survival);
		free(report->uses[i]);
	}
	for (size_t i = 0; i < report->n_named; i++)
		free(report->named[i]);
	free(report->uses);
	free(report->named);
	free(report);
	stats->seal = NULL;
}
