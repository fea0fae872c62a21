// SPDX-License-Identifier: MIT
/*
 * Retires merged runs, and shortens those that cannot be retired as a whole, because they keep
 * growing or a stale replica needs their older layers.
 */
#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/switches.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"

#define RETIRES_MAX 32 /* in flight */
#define SPLICE_MAX 256 /* layers in one command */

static void append(struct merge_ids *ids, uint64_t id)
{
	if (ids->count == ids->room) {
		ids->room = 2 * ids->room + 8;
		ids->id = ash_xrealloc(ids->id, ids->room * sizeof(*ids->id));
	}
	ids->id[ids->count++] = id;
}

/* ---------------------------------------------------------------- following the map */

void merges_forget(struct svc_merges *m)
{
	struct merge_table *t;

	for (size_t at = 0; (t = ash_htab_next(&m->tables, &at, NULL));) {
		free(t->sdss.id);
		free(t->inner.id);
		free(t);
	}
	ash_htab_done(&m->tables);
	free(m->layers.id);
	free(m->ready.id);
	free(m->laggard);
	*m = (struct svc_merges){.steps = m->steps};
}

static struct merge_table *table_of(const struct mdm_state *st, struct svc_merges *m, uint64_t id)
{
	struct merge_table *t = ash_htab_get(&m->tables, id);

	if (t)
		return t;
	t = ash_xcalloc(1, sizeof(*t));
	t->facts = mdm_pool_facts(st, id);
	m->steps += mdm_rows(st, id)->pg_count;
	if (ash_htab_put(&m->tables, id, t))
		abort();
	return t;
}

static const struct merge_ids *sdss_of(const struct mdm_state *st, struct svc_merges *m,
				       uint64_t table)
{
	struct merge_table *t = table_of(st, m, table);
	struct ash_htab seen = {0};

	if (t->sdss_known)
		return &t->sdss;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_table_spans(mdm_pool(st, table), dev->pool) && mdm_sds(st, dev->sds)->up &&
		    mdm_count(&seen, dev->sds) == 1)
			append(&t->sdss, dev->sds);
	ash_htab_done(&seen);
	t->sdss_known = true;
	return &t->sdss;
}

static void classify(const struct mdm_state *st, struct svc_merges *m, const Pb__Layer *layer)
{
	struct merge_table *t = table_of(st, m, MDM_PLACED_BY(layer));

	append(&m->layers, layer->id);
	if (mdm_layer_is_inner(layer)) {
		if (t->facts.available && !mdm_layer_pinned(layer, t->facts.stale_since))
			append(&t->inner, layer->id);
	} else if (mdm_run_waits_in(st, &t->facts, layer)) {
		m->waiting++;
	} else {
		append(&m->ready, layer->id);
	}
}

/* The layers that may be merging: those that were, and those that have changed since. */
static struct mdm_objects find_candidates(const struct mdm_state *st, const struct svc_merges *m)
{
	struct mdm_objects layers = {0};

	if (!m->version || m->version > st->version) {
		MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
			mdm_objects_add(&layers, layer);
		return layers;
	}
	layers = mdm_changed_since(st, PB__KIND__KIND_LAYER, m->version);
	for (size_t i = 0; i < m->layers.count; i++)
		if (mdm_layer(st, m->layers.id[i]))
			mdm_objects_add(&layers, mdm_layer(st, m->layers.id[i]));
	mdm_objects_sort(&layers);
	return layers;
}

static bool knows_all_merging(const struct mdm_state *st, const struct svc_merges *m)
{
	size_t count = 0;

	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		count += layer->merge_into != 0;
	return count == m->layers.count;
}

static void follow_map(const struct mdm_state *st, struct svc_merges *m)
{
	struct mdm_objects layers;

	if (m->version == st->version)
		return;
	layers = find_candidates(st, m);
	merges_forget(m);
	m->version = st->version;
	for (size_t i = 0; i < layers.count; i++)
		if (((const Pb__Layer *)layers.obj[i])->merge_into)
			classify(st, m, layers.obj[i]);
	m->steps += layers.count;
	m->laggard = ash_xcalloc(m->ready.count + 1, sizeof(*m->laggard));
	free((void *)layers.obj);
	ASH_ASSERT_SLOW(knows_all_merging(st, m));
}

/* ---------------------------------------------------------------- heartbeats */

static int by_layer(const void *a, const void *b)
{
	const struct merge_done *x = a, *y = b;

	return (x->layer > y->layer) - (x->layer < y->layer);
}

struct merge_done *merges_of_heartbeat(const Pb__Heartbeat *hb)
{
	struct merge_done *list = ash_xcalloc(hb->n_merges + 1, sizeof(*list));
	bool sorted = true;

	for (size_t i = 0; i < hb->n_merges; i++) {
		list[i] = (struct merge_done){hb->merges[i]->layer, hb->merges[i]->done_as_of};
		sorted &= !i || list[i - 1].layer < list[i].layer;
	}
	if (!sorted)
		qsort(list, hb->n_merges, sizeof(*list), by_layer);
	return list;
}

/* Every reply repeats the list, so a lost or outdated one delays a run by one heartbeat. */
void merges_tell_sds(struct mdm_service *svc, Pb__HeartbeatReply *reply)
{
	const struct svc_merges *m = &snapshots_of(svc)->merges;

	if (!m->waiting)
		return;
	reply->merges_wait = true;
	reply->merges_wanted = m->ready.id;
	reply->n_merges_wanted = m->ready.count;
}

/* ---------------------------------------------------------------- retiring */

static const struct merge_done *find_report(struct mdm_service *svc, uint64_t sds, uint64_t layer)
{
	const struct snapshot_report *report = snapshots_report(svc, sds);

	if (!report->merge_count)
		return NULL;
	return bsearch(&(struct merge_done){.layer = layer}, report->merges, report->merge_count,
		       sizeof(*report->merges), by_layer);
}

/* The oldest map version as of which an SDS has finished the run; 0 if one has not. */
static uint64_t merged_as_of(struct mdm_service *svc, struct svc_merges *m, size_t run)
{
	const Pb__Layer *newest = mdm_layer(svc->st, m->ready.id[run]);
	const struct merge_ids *sdss = sdss_of(svc->st, m, MDM_PLACED_BY(newest));
	uint64_t as_of = svc->st->version;

	/* The last laggard comes first, so an unfinished run mostly costs one look-up. */
	for (size_t i = 0; i < sdss->count; i++) {
		size_t at = (m->laggard[run] + i) % sdss->count;
		const struct merge_done *report = find_report(svc, sdss->id[at], newest->id);

		m->steps++;
		if (report && report->as_of < as_of && ASH_RULE(RETIRE_DRAINED))
			as_of = report->as_of;
		if (!report || !as_of) {
			m->laggard[run] = at;
			return 0;
		}
	}
	return as_of;
}

static void retire_merged(struct mdm_service *svc, struct svc_merges *m)
{
	for (size_t run = 0;
	     run < m->ready.count && proposer_in_flight(svc, PROPOSER_SNAPSHOTS) < RETIRES_MAX;
	     run++) {
		Pb__CmdLayerRetire c = PB__CMD_LAYER_RETIRE__INIT;

		c.layer = m->ready.id[run];
		c.as_of = merged_as_of(svc, m, run);
		if (!c.as_of)
			continue;
		snapshots_propose(svc, PB__COMMAND__C_LAYER_RETIRE, &c);
	}
}

/* ---------------------------------------------------------------- splicing */

/* Return: the oldest map version of the table's reports; 0 if one is missing. */
static uint64_t collect_drains(struct mdm_service *svc, struct svc_merges *m, uint64_t table,
			       struct ash_htab *occupied)
{
	const struct merge_ids *sdss = sdss_of(svc->st, m, table);
	uint64_t as_of = svc->st->version;

	for (size_t at = 0; at < sdss->count; at++) {
		const Pb__DrainReport *report =
			ash_htab_get(&snapshots_report(svc, sdss->id[at])->drains, table);

		m->steps++;
		if (!report)
			return 0;
		if (report->as_of < as_of)
			as_of = report->as_of;
		for (size_t i = 0; i < report->n_occupied && ASH_RULE(SPLICE_EMPTY); i++)
			mdm_count(occupied, report->occupied[i]);
	}
	return as_of;
}

static void splice_table(struct mdm_service *svc, struct svc_merges *m, uint64_t table)
{
	const struct merge_table *t = ash_htab_get(&m->tables, table);
	Pb__CmdLayerSplice c = PB__CMD_LAYER_SPLICE__INIT;
	struct ash_htab occupied = {0};
	uint64_t layers[SPLICE_MAX];

	if (!t || !t->inner.count)
		return;
	c.pool = table;
	c.layers = layers;
	c.as_of = collect_drains(svc, m, table, &occupied);
	for (size_t i = 0; c.as_of && i < t->inner.count && c.n_layers < SPLICE_MAX; i++) {
		uint64_t id = t->inner.id[i];

		m->steps++;
		if (!ash_htab_get(&occupied, id) && mdm_layer(svc->st, id)->version <= c.as_of)
			layers[c.n_layers++] = id;
	}
	if (c.n_layers)
		snapshots_propose(svc, PB__COMMAND__C_LAYER_SPLICE, &c);
	ash_htab_done(&occupied);
}

void merges_tick(struct mdm_service *svc)
{
	struct svc_merges *m = &snapshots_of(svc)->merges;

	follow_map(svc->st, m);
	retire_merged(svc, m);
	if (!m->tables.count || !mdm_gate_enabled(svc->st, ASH_GATE_LAYER_RECLAIM))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		splice_table(svc, m, pool->id);
}
