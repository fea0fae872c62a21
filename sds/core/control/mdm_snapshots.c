// SPDX-License-Identifier: MIT
/* Passes the map's layers and cuts to the lower layers, and their progress to the heartbeat. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "sds/core/base/layer_owner.h"
#include "sds/core/control/control.h"
#include "sds/core/op/chunk_layers.h"

/* A recovered MDM that lacks the change would look for chunks in the wrong PGs. */
static void label_layout(struct sds *s)
{
	s->layout_changed = false;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN)
			sds_store_note_map(dev->store, ash_map_version(s->map),
					   ash_map_mark(s->map), 0, true);
	}
}

void snapshots_map_changed(struct sds *s)
{
	if (s->layout_changed)
		label_layout(s);
	cut_map_changed(s);
	if (!s->layers_changed)
		return;
	s->layers_changed = false;
	s->control->layers_version = ash_map_version(s->map);
	chunk_layers_forget(s);
	layer_owners_forget(s);
	merge_layers_changed(s);
	snapshots_label(s);
}

/* The label bars releases that would write into frozen layers, and MDMs that lack some layer. */
void snapshots_label(struct sds *s)
{
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state != DEV_OPEN || dev->layers_version == s->control->layers_version)
			continue;
		dev->layers_version = s->control->layers_version;
		sds_store_note_incompat(dev->store, SDS_INCOMPAT_LAYERS);
		sds_store_note_map(dev->store, ash_map_version(s->map), ash_map_mark(s->map), 0,
				   true);
	}
}

static void report_cuts(const struct sds *s, Pb__Heartbeat *hb)
{
	for (const struct sds_cut *cut = s->cuts; cut; cut = cut->next) {
		Pb__CutReport *r = ash_xcalloc(1, sizeof(*r));

		pb__cut_report__init(r);
		r->cut = cut->id;
		r->phase = cut->done;
		r->failed = cut->failed;
		hb->cuts = ash_xrealloc(hb->cuts, (hb->n_cuts + 1) * sizeof(Pb__CutReport *));
		hb->cuts[hb->n_cuts++] = r;
	}
}

/* Every reply replaces the list, so a run that may proceed is reported one heartbeat later. */
void snapshots_heartbeat_reply(struct sds *s, const Pb__HeartbeatReply *reply)
{
	struct sds_control *c = s->control;

	ash_htab_done(&c->merges_wanted);
	c->merges_wait = reply->merges_wait;
	for (size_t i = 0; i < reply->n_merges_wanted; i++)
		if (ash_htab_put(&c->merges_wanted, reply->merges_wanted[i], c))
			c->merges_wait = false;
}

void snapshots_destroy(struct sds *s)
{
	ash_htab_done(&s->control->merges_wanted);
	ash_htab_done(&s->control->listed_empty);
}

/*
 * The map version, or 0 if a device has just failed: it says nothing about its extents. That takes
 * a pass over the pool's PGs, so @known keeps the answer for the other runs.
 */
static uint64_t pool_as_of(const struct sds *s, struct ash_htab *known, uint64_t pool)
{
	uintptr_t answer = (uintptr_t)ash_htab_get(known, pool); /* plus one */

	if (!answer) {
		answer = 1 + pg_serves_assigned(s, pool);
		if (ash_htab_put(known, pool, (void *)answer))
			abort();
	}
	return answer > 1 ? ash_map_version(s->map) : 0;
}

/*
 * The MDM drops an empty layer from the map, and with it whatever its lists of nodes still count
 * there. So a layer is reported as empty only once a list has shown where its data has gone.
 */
static bool is_listed_empty(struct sds *s, bool lists, const struct ash_map_layer *empty)
{
	struct ash_htab *listed = &s->control->listed_empty;

	if (lists && ash_htab_put(listed, empty->id, s))
		abort();
	if (ash_htab_get(listed, empty->id))
		return true;
	s->barrier_due = true;
	return false;
}

static void report_merges(struct sds *s, const struct ash_htab *busy, bool lists, Pb__Heartbeat *hb)
{
	const struct sds_merges *m = &s->repair->merges;
	struct ash_htab pools = {0};

	if (m->runs)
		hb->merges = ash_xcalloc(m->runs, sizeof(Pb__MergeReport *));
	for (size_t i = 0; i < m->runs; i++) {
		const struct ash_map_layer *newest;
		Pb__MergeReport *r;

		if (s->control->merges_wait && !ash_htab_get(&s->control->merges_wanted, m->run[i]))
			continue;
		newest = ash_map_layer(s->map, m->run[i]);
		r = ash_xcalloc(1, sizeof(*r));
		pb__merge_report__init(r);
		r->layer = m->run[i];
		if (newest && merge_is_done(s, busy, newest) && is_listed_empty(s, lists, newest))
			r->done_as_of = pool_as_of(s, &pools, newest->pool);
		hb->merges[hb->n_merges++] = r;
	}
	ash_htab_done(&pools);
}

static Pb__DrainReport *drain_report(const struct sds *s, Pb__Heartbeat *hb, uint64_t pool)
{
	Pb__DrainReport *r;

	for (size_t i = 0; i < hb->n_drains; i++)
		if (hb->drains[i]->pool == pool)
			return hb->drains[i];
	r = ash_xcalloc(1, sizeof(*r));
	pb__drain_report__init(r);
	r->pool = pool;
	/* A device that has just failed says nothing about its extents. */
	r->as_of = pg_serves_assigned(s, pool) ? ash_map_version(s->map) : 0;
	hb->drains = ash_xrealloc(hb->drains, (hb->n_drains + 1) * sizeof(Pb__DrainReport *));
	hb->drains[hb->n_drains++] = r;
	return r;
}

static void report_drain(struct sds *s, const struct ash_htab *busy, bool lists, Pb__Heartbeat *hb,
			 const struct ash_map_layer *newest)
{
	Pb__DrainReport *r = NULL;

	for (const struct ash_map_layer *l = newest->parent; l && l->merge_into; l = l->parent) {
		r = r ? r : drain_report(s, hb, newest->pool);
		if (merge_layer_is_empty(s, busy, l) && is_listed_empty(s, lists, l))
			continue;
		r->occupied = ash_xrealloc(r->occupied, (r->n_occupied + 1) * sizeof(uint64_t));
		r->occupied[r->n_occupied++] = l->id;
	}
}

static void report_drains(struct sds *s, const struct ash_htab *busy, bool lists, Pb__Heartbeat *hb)
{
	const struct sds_merges *m = &s->repair->merges;

	/* A layer that is left out counts as empty, so the runs must be those of this map. */
	if (!(ash_map_features(s->map) & ASH_GATE_LAYER_RECLAIM) || s->layers_changed)
		return;
	for (size_t i = 0; i < m->runs; i++)
		report_drain(s, busy, lists, hb, ash_map_layer(s->map, m->run[i]));
}

void snapshots_report_begin(struct sds *s, Pb__Heartbeat *hb, bool lists)
{
	struct ash_htab busy = s->repair->merges.runs ? op_busy_nodes(s) : (struct ash_htab){0};

	s->report_due = false;
	if (lists)
		ash_htab_done(&s->control->listed_empty);
	report_cuts(s, hb);
	report_merges(s, &busy, lists, hb);
	report_drains(s, &busy, lists, hb);
	ash_htab_done(&busy);
}

void snapshots_report_end(Pb__Heartbeat *hb)
{
	for (size_t i = 0; i < hb->n_cuts; i++)
		free(hb->cuts[i]);
	for (size_t i = 0; i < hb->n_merges; i++)
		free(hb->merges[i]);
	for (size_t i = 0; i < hb->n_drains; i++) {
		free(hb->drains[i]->occupied);
		free(hb->drains[i]);
	}
	free(hb->drains);
	free(hb->cuts);
	free(hb->merges);
}
