// SPDX-License-Identifier: MIT
/*
 * Each device scans its extent table for chunks of merging layers that it is primary for, and
 * merges one at a time under the pool's rebalance policy: sealed sources by a fold, which is a seal
 * job, and others by the steps of merge_step.c. The extents and stubs are the only record of
 * progress.
 */
#include "sds/core/repair/merge.h"

#include <errno.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/repair/repair.h"
#include "sds/core/store/retain.h"

#define SCAN_ENTRIES 16384U /* per device and turn */
#define PASS_PAUSE_MS 500U
#define FAILURE_PAUSE_MS 100U
#define NO_ROOM_PAUSE_MS 3000U /* longer than a holder is avoided after a refusal */

void merge_layers_changed(struct sds *s)
{
	struct sds_merges *m = &s->repair->merges;
	const struct ash_map_layer *layer = NULL;

	m->runs = 0;
	m->since = 0;
	m->on_purge = false;
	m->step_ended = true;
	prune_layers_changed(s);
	while ((layer = ash_map_next_layer(s->map, layer ? layer->id : 0))) {
		m->on_purge |= layer->merges_on_purge;
		if (!layer->merge_since)
			continue;
		m->run = ash_xrealloc(m->run, (m->runs + 1) * sizeof(*m->run));
		m->run[m->runs++] = layer->id;
		if (layer->merge_since > m->since)
			m->since = layer->merge_since;
	}
	if (!m->runs)
		merge_errors_forget(s);
}

static bool has_chunks(const struct sds_dev *dev, uint64_t layer)
{
	return sds_store_chunks_of(dev->store, layer) ||
	       (sds_store_chunks_of(dev->store, sds_twin(layer)) && ASH_RULE(STUB_DRAINED));
}

static bool has_extents(const struct sds_dev *dev, const struct ash_map_layer *newest)
{
	for (const struct ash_map_layer *l = newest; l && l->merge_into; l = l->parent)
		if (has_chunks(dev, l->id))
			return true;
	return false;
}

bool merge_is_done(const struct sds *s, const struct ash_htab *busy,
		   const struct ash_map_layer *newest)
{
	uint64_t pool = newest->pool, since = newest->merge_since;

	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN && ash_map_spans(s->map, pool, dev->label.pool) &&
		    (has_extents(dev, newest) || !chain_may_merge(dev, since) ||
		     !sds_store_emptied_for_good(dev->store)))
			return false;
	}
	for (const struct ash_map_layer *l = newest; l && l->merge_into; l = l->parent)
		if (ash_htab_get(busy, l->id))
			return false;
	return true;
}

bool merge_layer_is_empty(const struct sds *s, const struct ash_htab *busy,
			  const struct ash_map_layer *layer)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN &&
		    (has_chunks(dev, layer->id) || !sds_store_emptied_for_good(dev->store)))
			return false;
	}
	return !ash_htab_get(busy, layer->id);
}

static bool has_work(const struct sds_dev *dev)
{
	const struct sds_merges *m = &dev->s->repair->merges;

	for (size_t i = 0; dev->leads && i < m->runs; i++)
		if (has_extents(dev, ash_map_layer(dev->s->map, m->run[i])))
			return true;
	return false;
}

uint64_t merge_newest(const struct sds *s, const struct ash_map_layer *layer)
{
	const struct sds_merges *m = &s->repair->merges;

	for (size_t i = 0; i < m->runs; i++) {
		const struct ash_map_layer *newest = ash_map_layer(s->map, m->run[i]);

		if (newest && newest->merge_into == layer->merge_into && newest->id >= layer->id)
			return newest->id;
	}
	return layer->id;
}

const struct sds_pg *merge_led_pg(const struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	const struct sds_pg *pg = pg_of(dev->s, layer, chunk);

	if (!pg || pg->row.primary == ASH_NO_PRIMARY)
		return NULL;
	return pg->row.replica[pg->row.primary].device == dev->id ? pg : NULL;
}

/* The leader lets writes wait for a merge until every device reports an idle pass. */
static void note_work(struct sds_merge_state *m)
{
	m->pass_version = m->idle_version = 0;
}

/* Unlike the wait for a maintenance, this ends by itself. */
static bool is_paused(const struct sds_pg *pg)
{
	return pg_defers_stamps(pg) || (witness_is_returning(pg) && !pg->peer_lacks_room);
}

static const struct ash_map_layer *mergeable(struct sds_dev *dev, const struct sds_chunk_info *info)
{
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, sds_twin_layer(info->node));
	const struct sds_pg *pg;

	if (!layer || !layer->merge_into)
		return NULL;
	pg = op_background_pg(dev, layer->id, info->chunk);
	if (pg ? is_paused(pg) : merge_led_pg(dev, layer->id, info->chunk) != NULL)
		note_work(&dev->merge);
	if (!pg || merge_error_is_recent(dev->s, layer->id, info->chunk))
		return NULL;
	/* Writes may be waiting, and each attempt on such a chunk would cost a pause. */
	if (dev->space.claim && info->bytes && !pg_may_copy_old_data(pg))
		return NULL;
	if (dev->s->port->turn_ns < dev->merge.fold_ns && merge_needs_fold(dev, layer, info->chunk))
		return NULL;
	if (dev->s->port->turn_ns < dev->merge.grow_ns &&
	    merge_takes_space(dev, layer, info->chunk))
		return NULL;
	return layer;
}

/* Stays with a chunk until it is merged, so that a device borrows at most one extent. */
static const struct ash_map_layer *find_chunk(struct sds_dev *dev, uint64_t now)
{
	struct sds_merge_state *m = &dev->merge;
	const struct ash_map_layer *layer = NULL;
	unsigned budget = SCAN_ENTRIES;
	struct sds_chunk_info info;

	if (m->layer && (sds_store_lookup(dev->store, m->layer, m->chunk, &info) ||
			 sds_store_lookup(dev->store, sds_twin(m->layer), m->chunk, &info)))
		layer = mergeable(dev, &info);
	if (m->cursor || has_work(dev))
		while (!layer && sds_store_next(dev->store, &m->cursor, &budget, &info))
			layer = mergeable(dev, &info);
	m->layer = layer ? layer->id : 0;
	if (layer) {
		m->chunk = info.chunk;
	} else if (!m->cursor) {
		m->next_ns = now + PASS_PAUSE_MS * MS;
		m->idle_version = m->pass_version;
		m->pass_version = ash_map_version(dev->s->map);
	}
	return layer;
}

void merge_attempt_ended(struct sds_dev *dev)
{
	if (!dev->merge.advanced) { /* the next pass tries again */
		dev->merge.layer = 0;
		dev->merge.next_ns = sds_now(dev->s) + FAILURE_PAUSE_MS * MS;
	} else {
		note_work(&dev->merge);
	}
	dev->merge.busy = false;
	dev->s->repair->merges.step_ended = dev->s->repair->step_ended = true;
}

void merge_growth_refused(struct sds_dev *dev)
{
	dev->s->seal_events->merge_waits(dev, dev->merge.layer, MERGE_LACKS_ROOM);
	dev->merge.grow_ns = sds_now(dev->s) + NO_ROOM_PAUSE_MS * MS;
}

/* Copies would take an extent for a sealed chunk, which a pool under pressure cannot afford. */
static void fold_unreadable(struct sds_dev *dev)
{
	const struct sds_merge_state *m = &dev->merge;
	const struct sds_pg *pg = pg_of(dev->s, m->layer, m->chunk);

	if (!pg || pg->dev != dev || dev->s->seal_events->under_pressure(pg))
		merge_error_postpone(dev->s, m->layer, m->chunk);
	else if (merge_error_persists(dev->s, m->layer, m->chunk, true))
		merge_error_allow_copy(dev->s, m->layer, m->chunk);
}

void merge_fold_ended(struct sds_dev *dev, int status)
{
	struct sds_merge_state *m = &dev->merge;
	struct sds *s = dev->s;

	if (!status) {
		s->seal_events->merge_waits(dev, m->layer, MERGE_GOES_ON);
	} else if (status == -ENOLINK || status == -ENOSPC) {
		s->seal_events->merge_waits(dev, m->layer, MERGE_LACKS_ROOM);
		m->fold_ns = sds_now(s) + NO_ROOM_PAUSE_MS * MS;
	} else if (status == -EHOSTDOWN || status == -EREMOTEIO || status == -ENOTRECOVERABLE) {
		s->seal_events->merge_waits(dev, m->layer, MERGE_LACKS_SHARDS);
	}
	if (status == -EREMOTEIO)
		merge_error_postpone(s, m->layer, m->chunk);
	else if (status == -ENOTRECOVERABLE)
		fold_unreadable(dev);
	else if (status == -EBADMSG) /* of an overlay, whose extent pays for the copies */
		merge_error_allow_copy(s, m->layer, m->chunk);
	m->advanced = !status;
	merge_attempt_ended(dev);
}

static void try_fold(struct sds_dev *dev, const struct ash_map_layer *layer)
{
	int err = dev->s->seal_events->fold(dev, layer->merge_into, merge_newest(dev->s, layer),
					    dev->merge.chunk);

	if (!err)
		dev->merge.busy = true;
	else if (err != -EAGAIN)
		merge_fold_ended(dev, err);
}

static void try_step(struct sds *s, struct sds_dev *dev, uint64_t now)
{
	const struct ash_policy *policy = sync_policy(s, dev->label.pool, SDS_PACE_REBALANCE);
	const struct ash_map_layer *layer = policy ? find_chunk(dev, now) : NULL;

	if (layer && merge_needs_fold(dev, layer, dev->merge.chunk)) {
		try_fold(dev, layer);
	} else if (layer) {
		dev->merge.busy = true;
		if (merge_step_start(dev, layer, policy))
			dev->merge.busy = false;
	}
}

void merge_turn(struct sds *s)
{
	struct sds_merges *m = &s->repair->merges;

	if ((!m->step_ended && !s->ticked) || s->stopping)
		return;
	m->step_ended = false;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		prune_turn(dev);
		if (s->ticked && (m->on_purge || dev->overlap.version))
			overlap_tick(dev);
		if (!m->runs)
			dev->merge.cursor = 0;
		else if (dev->state == DEV_OPEN && !dev->merge.busy && dev_answers(dev) &&
			 s->port->turn_ns >= dev->merge.next_ns && chain_may_merge(dev, m->since))
			try_step(s, dev, sds_now(s));
	}
}

void merge_free_all(struct sds *s)
{
	merge_errors_forget(s);
	free(s->repair->merges.run);
	free(s->repair->merges.branch);
}
