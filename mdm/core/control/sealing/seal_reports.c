// SPDX-License-Identifier: MIT
/* Keeps the primaries' seal reports, sums them, and decides whether they are current. */
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/switches.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/snapshots/vtree.h"

#define TALLY_NS_PER_USE 4000 /* keeps the sums to a small share of the leader's time */

struct kept_report {
	uint64_t incarnation;
	Pb__SealReport *pb;
};

static void put(struct ash_htab *t, uint64_t key, void *value)
{
	if (ash_htab_put(t, key, value))
		abort();
}

static void *find_or_add(struct ash_htab *t, uint64_t key, size_t bytes)
{
	void *value = ash_htab_get(t, key);

	if (!value) {
		value = ash_xcalloc(1, bytes);
		put(t, key, value);
	}
	return value;
}

static void free_all(struct ash_htab *t, void (*release)(void *))
{
	void *value;

	for (size_t at = 0; (value = ash_htab_next(t, &at, NULL));)
		release(value);
	ash_htab_done(t);
}

static void free_report(void *value)
{
	ash_pb_free(((struct kept_report *)value)->pb);
	free(value);
}

static void free_table(void *value)
{
	struct seal_table *t = value;

	ash_htab_done(&t->leaders);
	free(t->lead);
	free(t);
}

void seal_forget(struct mdm_service *svc)
{
	struct svc_seal *seal = seal_of(svc);

	free_all(&seal->tables, free_table);
	free_all(&seal->reports, free_report);
	free_all(&seal->nodes, free);
	ash_htab_done(&seal->named);
	ash_htab_done(&seal->of_lost);
}

void seal_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from)
{
	struct kept_report *kept;

	if (!from->seal)
		return;
	seal_of(svc)->active = true;
	kept = find_or_add(&seal_of(svc)->reports, dev->id, sizeof(*kept));
	ash_pb_free(kept->pb);
	*kept = (struct kept_report){from->incarnation, ash_pb_clone(from->seal)};
	seal_of(svc)->changed = true;
}

const Pb__SealReport *seal_report(struct mdm_service *svc, const Pb__Device *dev)
{
	const struct kept_report *kept = ash_htab_get(&seal_of(svc)->reports, dev->id);

	return kept && kept->incarnation == dev->incarnation && mdm_device_usable(svc->st, dev)
		       ? kept->pb
		       : NULL;
}

/* ---------------------------------------------------------------- following the map */

static uint64_t mix(uint64_t hash, uint64_t value)
{
	return ash_mix64(hash ^ value) + 1;
}

/* Of everything in the map that the reports on @pool depend on, except its rows. */
static uint64_t hash_of(const struct mdm_state *st, const Pb__Pool *pool)
{
	uint64_t hash = mix(0, pool->version);

	if (!mdm_sealing_in_use(pool))
		return hash;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!mdm_pool_has_holder(pool, dev->pool))
			continue;
		hash = mix(mix(mix(hash, dev->id), dev->incarnation), dev->recheck);
		hash = mix(mix(mix(hash, dev->sds), mdm_unit_of(st, dev->id)),
			   mdm_shard_state(st, dev));
	}
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->no_seal && MDM_PLACED_BY(vol) == pool->id)
			hash = mix(hash, vol->id);
	return hash;
}

/* A rebuild changes rows for hours, but few primaries. UINT64_MAX leads the unavailable PGs. */
static void follow_rows(const struct mdm_state *st, const Pb__Pool *pool, struct seal_table *t)
{
	const struct mdm_rows *rows = mdm_rows(st, pool->id);

	ash_htab_done(&t->leaders);
	if (t->pgs != rows->pg_count) {
		free(t->lead);
		t->pgs = rows->pg_count;
		t->lead = ash_xcalloc(t->pgs, sizeof(*t->lead));
	}
	for (uint32_t pg = 0; pg < t->pgs && pool->had_volume; pg++) {
		const struct mdm_row *row = &rows->row[pg];
		uint64_t device = row->primary ? row->replica[row->primary - 1].device : UINT64_MAX;
		struct seal_lead *lead = &t->lead[pg];

		if (lead->device != device)
			*lead = (struct seal_lead){device, MAX(row->gen, 1)};
		if (lead->since > (uintptr_t)ash_htab_get(&t->leaders, device))
			put(&t->leaders, device, (void *)(uintptr_t)lead->since);
	}
}

static void follow_map(struct mdm_service *svc)
{
	struct svc_seal *seal = seal_of(svc);
	struct ash_htab tables = {0}, reports = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct seal_table *t = find_or_add(&seal->tables, pool->id, sizeof(*t));
		uint64_t hash = hash_of(svc->st, pool);

		put(&tables, pool->id, ash_htab_remove(&seal->tables, pool->id));
		t->id = pool->id;
		t->since = hash == t->hash ? t->since : svc->st->version;
		t->hash = hash;
		follow_rows(svc->st, pool, t);
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (ash_htab_get(&seal->reports, dev->id))
			put(&reports, dev->id, ash_htab_remove(&seal->reports, dev->id));
	free_all(&seal->tables, free_table);
	free_all(&seal->reports, free_report);
	seal->tables = tables;
	seal->reports = reports;
	seal->version = svc->st->version;
}

/* ---------------------------------------------------------------- sums */

void seal_counts_add(struct seal_counts *to, const struct seal_counts *from)
{
	to->hot_bytes += from->hot_bytes;
	to->sealed_bytes += from->sealed_bytes;
	to->shard_bytes += from->shard_bytes;
	to->stubs += from->stubs;
	to->due += from->due;
	to->requested += from->requested;
	to->to_unseal += from->to_unseal;
	to->foreign += from->foreign;
	to->misplaced += from->misplaced;
	to->growth_bytes += from->growth_bytes;
	to->degraded += from->degraded;
	to->at_risk += from->at_risk;
	to->unavailable += from->unavailable;
	to->lost += from->lost;
	to->to_repair += from->to_repair;
	to->to_move += from->to_move;
	to->merge_lacks_room += from->merge_lacks_room;
	to->merge_lacks_shards += from->merge_lacks_shards;
	to->hides_lost += from->hides_lost;
	to->no_holder += from->no_holder;
	to->overwrites_delayed += from->overwrites_delayed;
	to->underprotected += from->underprotected;
	to->narrowed_bytes += from->narrowed_bytes;
}

/* Clamped, so that differences of the sums cannot be negative. */
static struct seal_counts counts_of(const Pb__SealUse *use)
{
	uint64_t degraded = MIN(use->degraded, use->stubs);
	uint64_t unavailable = MIN(use->unavailable, degraded);

	return (struct seal_counts){
		.hot_bytes = use->hot_bytes,
		.sealed_bytes = use->sealed_bytes,
		.shard_bytes = use->shard_bytes,
		.stubs = use->stubs,
		.due = use->due,
		.requested = use->requested,
		.to_unseal = MIN(use->to_unseal, use->stubs),
		.foreign = MIN(use->foreign, use->stubs),
		.misplaced = use->misplaced,
		.growth_bytes = use->growth_bytes,
		.degraded = degraded,
		.at_risk = use->n_by_margin ? use->by_margin[0] : 0,
		.unavailable = unavailable,
		.lost = MIN(use->lost, unavailable),
		.to_repair = use->to_repair,
		.to_move = use->to_move,
		.merge_lacks_room = use->merge_lacks_room != 0,
		.merge_lacks_shards = use->merge_lacks_shards != 0,
		.hides_lost = use->hides_lost,
		.no_holder = use->no_holder,
		.overwrites_delayed = use->overwrites_delayed,
		/* SDSs before 0.5.0 do not say which of the misplaced chunks are weaker. */
		.underprotected = MIN(use->survival ? use->underprotected : use->misplaced,
				      use->stubs - MIN(use->lost, unavailable)),
		.narrowed_bytes = MIN(use->narrowed_bytes, use->shard_bytes),
	};
}

/* For an SDS before 0.5.0 it is a lower bound. */
static struct ash_survival survival_of(const Pb__SealUse *use)
{
	unsigned margin = 0;

	if (use->survival)
		return (struct ash_survival){use->survival->servers, use->survival->units,
					     use->survival->site};
	if (use->unavailable > use->lost)
		return (struct ash_survival){0};
	while (margin < use->n_by_margin && !use->by_margin[margin])
		margin++;
	if (margin == use->n_by_margin)
		return ASH_SURVIVES_ALL;
	return (struct ash_survival){margin, use->misplaced ? MIN(margin, 1) : margin,
				     !use->misplaced && use->degraded == use->lost};
}

static void add_use(struct svc_seal *seal, struct seal_table *t, const Pb__SealUse *use)
{
	struct seal_counts counts = counts_of(use);

	seal_counts_add(&t->sum, &counts);
	seal_counts_add(find_or_add(&seal->nodes, use->node, sizeof(counts)), &counts);
	t->survival = ash_survival_min(t->survival, survival_of(use));
	t->exposure.unavailable |= counts.unavailable > counts.lost;
	for (unsigned i = 0; i < use->n_by_margin && i < t->exposure.margin; i++)
		if (use->by_margin[i])
			t->exposure.margin = i;
}

/* A device that has handed over all its PGs has nothing to say any more. Return: its uses. */
static size_t add_report(struct mdm_service *svc, const Pb__Device *dev, const Pb__SealReport *r)
{
	struct svc_seal *seal = seal_of(svc);
	bool leads = false;

	for (size_t i = 0; i < r->n_uses; i++) {
		struct seal_table *t = ash_htab_get(&seal->tables, r->uses[i]->table);

		if (!t || !r->uses[i]->node || !ash_htab_get(&t->leaders, dev->id))
			continue;
		leads = true;
		add_use(seal, t, r->uses[i]);
		t->exposure.per_server = MAX(t->exposure.per_server, r->most_per_server);
		t->exposure.per_unit = MAX(t->exposure.per_unit, r->most_per_unit);
		t->memory_limited |= r->memory_limited;
	}
	for (size_t i = 0; leads && i < r->n_named; i++) {
		const Pb__ShardsOn *on = r->named[i];
		uintptr_t before = (uintptr_t)ash_htab_get(&seal->named, on->number);

		if (on->number && on->shards)
			put(&seal->named, on->number,
			    (void *)(before + MIN(on->shards, UINT32_MAX)));
		if (on->number && on->of_lost)
			put(&seal->of_lost, on->number, seal);
	}
	return r->n_uses;
}

static void find_coverage(struct mdm_service *svc, struct seal_table *t)
{
	uint64_t device;
	void *since;

	t->as_of = t->rechecked = svc->st->version;
	for (size_t at = 0; (since = ash_htab_next(&t->leaders, &at, &device));) {
		const Pb__Device *dev = mdm_device(svc->st, device);
		const Pb__SealReport *r = dev ? seal_report(svc, dev) : NULL;
		bool covers = r && (r->as_of >= (uintptr_t)since || !ASH_RULE(SHARDS_COVERAGE));

		t->as_of = covers ? MIN(t->as_of, r->as_of) : 0;
		t->rechecked = covers ? MIN(t->rechecked, r->rechecked) : 0;
	}
}

/* An assessment stays valid through handovers, but later reports can only make it worse. */
static void reset_sums(struct mdm_service *svc, struct seal_table *t)
{
	find_coverage(svc, t);
	t->sum = (struct seal_counts){0};
	t->survival = ASH_SURVIVES_ALL;
	t->memory_limited = false;
	if (seal_is_current(t))
		t->assessed = t->since;
	if (seal_is_current(t) || t->assessed != t->since)
		t->exposure = (struct seal_exposure){.margin = UINT_MAX};
}

static void tally(struct mdm_service *svc)
{
	struct svc_seal *seal = seal_of(svc);
	struct seal_table *t;
	size_t uses = 0;

	free_all(&seal->nodes, free);
	ash_htab_done(&seal->named);
	ash_htab_done(&seal->of_lost);
	for (size_t at = 0; (t = ash_htab_next(&seal->tables, &at, NULL));)
		reset_sums(svc, t);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (seal_report(svc, dev))
			uses += add_report(svc, dev, seal_report(svc, dev));
	seal->changed = false;
	seal->tally_ns = svc_now(svc) + uses * TALLY_NS_PER_USE;
}

static bool is_in_use(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (mdm_sealing_in_use(pool))
			return true;
	return false;
}

struct svc_seal *seal_refresh(struct mdm_service *svc)
{
	struct svc_seal *seal = seal_of(svc);

	if (!seal->active && !is_in_use(svc->st))
		return NULL;
	seal->active = true;
	if (seal->version != svc->st->version) {
		follow_map(svc);
		seal->changed = true;
	}
	if (seal->changed && svc_now(svc) >= seal->tally_ns)
		tally(svc);
	return seal;
}

struct seal_table *seal_table(struct mdm_service *svc, uint64_t id)
{
	return seal_refresh(svc) ? ash_htab_get(&seal_of(svc)->tables, id) : NULL;
}

uint64_t seal_named(struct mdm_service *svc, const Pb__Device *dev)
{
	return dev->number ? (uintptr_t)ash_htab_get(&seal_of(svc)->named, dev->number) : 0;
}

bool seal_holds_lost(struct mdm_service *svc, const Pb__Device *dev)
{
	return dev->number && ash_htab_get(&seal_of(svc)->of_lost, dev->number);
}

void seal_counts_add_node(struct mdm_service *svc, struct seal_counts *to, uint64_t node)
{
	const struct seal_counts *counts = ash_htab_get(&seal_of(svc)->nodes, node);

	if (counts)
		seal_counts_add(to, counts);
}

void seal_counts_add_vtree(struct mdm_service *svc, struct seal_counts sums[2], uint64_t vtree)
{
	const Pb__Volume *vol = seal_refresh(svc) ? mdm_vtree_volume(svc->st, vtree) : NULL;

	if (!vol)
		return;
	if (!vol->layer)
		seal_counts_add_node(svc, &sums[!!vol->no_seal], vol->node);
	MDM_EACH_BY(svc->st, MDM_LAYERS_BY_VTREE, vtree, Pb__Layer, layer)
		seal_counts_add_node(svc, &sums[!!layer->no_seal], layer->id);
}

struct seal_counts seal_counts_of(struct mdm_service *svc, const Pb__Volume *vol)
{
	struct seal_counts sum = {0};

	if (!vol->layer)
		seal_counts_add_node(svc, &sum, vol->node);
	for (const Pb__Layer *l = mdm_layer(svc->st, vol->layer); l;
	     l = mdm_layer(svc->st, l->parent))
		seal_counts_add_node(svc, &sum, l->id);
	return sum;
}
