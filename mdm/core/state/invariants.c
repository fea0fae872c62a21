// SPDX-License-Identifier: MIT
#include "mdm/core/state/invariants.h"

#include "common/base/check.h"
#include "common/map/agents/operation.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/returned.h"
#include "mdm/core/state/row_sound.h"
#include "mdm/core/state/snapshots/vtree.h"

#define SCAN_MAX                                                                                   \
	2048U /* rows, and objects at OBJECT_COST; tests of scale would take far too long */
#define OBJECT_COST 4U

struct scan {
	const struct mdm_state *st;
	bool asserts;
	const char *broken;
};

/* Later conditions may rely on earlier ones: none is evaluated after the first has failed. */
#define INVARIANT(s, condition)                                                                    \
	do {                                                                                       \
		if ((s)->asserts)                                                                  \
			assert(condition);                                                         \
		else if (!(s)->broken && !(condition))                                             \
			(s)->broken = #condition;                                                  \
		if ((s)->broken)                                                                   \
			return;                                                                    \
	} while (0)

/* ---------------------------------------------------------------- versions and IDs */

/* A delta finds its objects by their versions, and a new ID must name nothing else. */
static void check_stamps(struct scan *s, int kind, void *obj)
{
	INVARIANT(s, *mdm_obj_version(kind, obj) <= s->st->version);
	INVARIANT(s, kind == PB__KIND__KIND_MDM || mdm_obj_id(obj) < s->st->next_id);
}

static void check_history(struct scan *s)
{
	const struct mdm_state *st = s->st;

	INVARIANT(s, st->removed_floor <= st->version);
	INVARIANT(s,
		  !st->removed_count || st->removed[st->removed_count - 1]->version <= st->version);
}

/* ---------------------------------------------------------------- topology */

static void check_sds(struct scan *s, const Pb__Sds *sds)
{
	INVARIANT(s,
		  !sds->fault_set || mdm_fault_set(s->st, sds->fault_set)->domain == sds->domain);
	INVARIANT(s, !sds->uuid.len || mdm_find_sds_uuid(s->st, &sds->uuid) == sds);
}

static bool has_own_number(const struct mdm_state *st, const Pb__Device *dev)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, other)
		if (other != dev && other->number == dev->number)
			return false;
	return true;
}

static void check_device(struct scan *s, const Pb__Device *dev)
{
	const Pb__Pool *pool = mdm_pool(s->st, dev->pool);

	INVARIANT(s, !pool->table && pool->domain == mdm_sds(s->st, dev->sds)->domain);
	INVARIANT(s, !dev->uuid.len || mdm_find_device_uuid(s->st, &dev->uuid) == dev);
	INVARIANT(s, !dev->number || has_own_number(s->st, dev));
	INVARIANT(s, dev->cold_incarnation <= dev->incarnation);
	INVARIANT(s, dev->power_cut_incarnation <= dev->crash_incarnation);
	INVARIANT(s, dev->state != PB__DEVICE_STATE__DEVICE_UP || mdm_sds(s->st, dev->sds)->up);
}

/* ---------------------------------------------------------------- rows */

static void check_replica(struct scan *s, const Pb__Pool *pool, const struct mdm_row *row,
			  const struct mdm_replica *r)
{
	const Pb__Device *dev = mdm_device(s->st, r->device);

	INVARIANT(s, dev && mdm_table_spans(pool, dev->pool));
	/* A resync compares what has changed since left_gen. */
	INVARIANT(s, r->left_gen <= row->gen && r->current_until <= row->gen);
	INVARIANT(s, r->state != ASH_REPLICA_IN_SYNC || !r->left_gen);
	INVARIANT(s, mdm_return_is_valid(row, r));
	if (r->state == ASH_REPLICA_ABSENT)
		return;
	INVARIANT(s, r->incarnation == dev->incarnation);
	INVARIANT(s, mdm_device_usable(s->st, dev));
}

static void check_row(struct scan *s, const Pb__Pool *pool, const struct mdm_row *row)
{
	INVARIANT(s, mdm_row_is_sound(row));
	INVARIANT(s, row->gen <= s->st->version);
	INVARIANT(s, row->shrunk_at <= row->gen && row->cold_at <= row->gen);
	INVARIANT(s, !row->primary || !row->last_count);
	for (unsigned i = 0; i < row->last_count; i++)
		INVARIANT(s, mdm_row_find(row, row->last[i]) >= 0);
	for (unsigned i = 0; i < row->replicas; i++)
		check_replica(s, pool, row, &row->replica[i]);
}

/* A delta walks the chain until the first row that its receiver has. */
static void check_chain(struct scan *s, const struct mdm_rows *rows)
{
	uint32_t unchained = 0;
	uint64_t gen = UINT64_MAX;

	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		unchained += rows->row[pg].gen != 0;
	for (uint32_t pg = rows->newest; pg != MDM_NO_ROW; pg = rows->row[pg].older, unchained--) {
		INVARIANT(s, unchained && rows->row[pg].gen <= gen);
		gen = rows->row[pg].gen;
	}
	INVARIANT(s, !unchained);
}

static void check_migration(struct scan *s, const Pb__Pool *source, const Pb__Migration *m)
{
	const Pb__Pool *target = mdm_pool(s->st, m->target), *table = mdm_pool(s->st, m->table);

	INVARIANT(s, mdm_migration(source, m->vtree) == m);
	INVARIANT(s, target && target != source && target->domain == source->domain);
	/* A queued migration has nothing to move back. */
	INVARIANT(s, table || !m->cancelled);
	INVARIANT(s, m->cancel_waits ? table && m->paused && !m->cancelled : !m->cancel_paused);
	/* A fold merges PGs, into either pool. */
	INVARIANT(s, !table || (table->pg_count >= source->pg_count &&
				table->pg_count >= target->pg_count));
}

static void check_pool(struct scan *s, const Pb__Pool *pool)
{
	const struct mdm_rows *rows = mdm_rows(s->st, pool->id);

	INVARIANT(s, rows && rows->pg_count == pool->pg_count && rows->layout == pool->layout);
	check_chain(s, rows);
	for (size_t i = 0; i < pool->n_migrations; i++)
		check_migration(s, pool, pool->migrations[i]);
	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		/* Equal generations imply equal layouts. */
		INVARIANT(s, !rows->row[pg].gen || rows->row[pg].gen >= pool->layout_version);
		check_row(s, pool, &rows->row[pg]);
	}
}

/* ---------------------------------------------------------------- volumes and layers */

static bool has_child(const struct mdm_state *st, uint64_t layer, uint64_t except)
{
	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, child)
		if (child->parent == layer && child->id != except)
			return true;
	return false;
}

static unsigned count_volumes_on(const struct mdm_state *st, int kind, uint64_t layer)
{
	unsigned count = 0;

	MDM_EACH(st, kind, Pb__Volume, vol)
		count += vol->layer == layer || vol->next_layer == layer;
	return count;
}

static bool is_in_a_cut(const struct mdm_state *st, uint64_t layer)
{
	MDM_EACH(st, PB__KIND__KIND_CUT, Pb__Cut, cut)
		for (size_t i = 0; i < cut->n_members; i++)
			if (cut->members[i]->layer == layer)
				return true;
	return false;
}

static bool descends_from(const struct mdm_state *st, const Pb__Layer *layer, uint64_t ancestor)
{
	while (layer && layer->parent != ancestor)
		layer = mdm_layer(st, layer->parent);
	return layer;
}

static void check_layer(struct scan *s, const Pb__Layer *layer)
{
	const struct mdm_state *st = s->st;
	const Pb__Layer *parent = mdm_layer(st, layer->parent);
	unsigned volumes = count_volumes_on(st, PB__KIND__KIND_VOLUME, layer->id) +
			   count_volumes_on(st, PB__KIND__KIND_DELETED_VOLUME, layer->id);
	bool referenced = volumes || is_in_a_cut(st, layer->id);

	/* The SDSs would free its data, or would never free it. */
	INVARIANT(s, !mdm_tombstone(st, layer->id));
	INVARIANT(s, referenced || has_child(st, layer->id, 0));
	/* A read finds all layers of a chunk in one PG. */
	INVARIANT(s, !parent || (MDM_PLACED_BY(parent) == MDM_PLACED_BY(layer) &&
				 parent->first_pg == layer->first_pg));
	INVARIANT(s, volumes < 2 || layer->frozen);
	INVARIANT(s, !layer->fork || !referenced);
	if (!layer->merge_into)
		return;
	/* A merge changes what is seen through the parent. */
	INVARIANT(s, parent && descends_from(st, layer, layer->merge_into));
	INVARIANT(s, !parent->frozen && !has_child(st, parent->id, layer->id));
	INVARIANT(s, !count_volumes_on(st, PB__KIND__KIND_VOLUME, parent->id) &&
			     !count_volumes_on(st, PB__KIND__KIND_DELETED_VOLUME, parent->id));
}

static void check_volume(struct scan *s, const Pb__Volume *vol)
{
	const struct mdm_state *st = s->st;
	const Pb__Layer *head = mdm_layer(st, vol->layer), *next = mdm_layer(st, vol->next_layer);
	const Pb__Migration *m = mdm_migration(mdm_pool(st, vol->pool), vol->vtree);

	INVARIANT(s, mdm_find_name(st, PB__KIND__KIND_VOLUME, vol->name, 0, NULL) == vol);
	/* Otherwise its devices and rows could go without a thought for the data. */
	INVARIANT(s, mdm_pool(st, vol->pool)->had_volume);
	/* A vtree migrates as a whole. */
	INVARIANT(s, MDM_PLACED_BY(vol) == (m && m->table ? m->table : vol->pool));
	INVARIANT(s, !vol->unaware_sdc || mdm_find_mapping(st, vol->id, vol->unaware_sdc));
	INVARIANT(s, mdm_class_is_folded(st, vol));
	if (!head) {
		INVARIANT(s, !mdm_tombstone(st, vol->node));
		return;
	}
	INVARIANT(s, MDM_PLACED_BY(head) == MDM_PLACED_BY(vol) && head->first_pg == vol->first_pg);
	INVARIANT(s, head->size >= vol->size);
	INVARIANT(s, !next || next->parent == head->id);
	/* No other layer sees the volume's writes. */
	INVARIANT(s, head->frozen || !has_child(st, head->id, vol->next_layer));
}

static void check_cut(struct scan *s, const Pb__Cut *cut)
{
	for (size_t i = 0; i < cut->n_members; i++) {
		const Pb__Volume *vol = mdm_volume(s->st, cut->members[i]->volume);
		const Pb__Layer *layer = mdm_layer(s->st, cut->members[i]->layer);

		INVARIANT(s, mdm_cut_of(s->st, vol->id) == cut);
		INVARIANT(s, layer->frozen || mdm_cut_has_pool(cut, MDM_PLACED_BY(vol)));
		INVARIANT(s, layer->frozen || cut->phase == PB__CUT_PHASE__CUT_PREPARE ||
				     vol->layer != layer->id);
		INVARIANT(s, !cut->members[i]->idle || !mdm_volume_mapping(s->st, vol->id, true));
	}
}

/* ---------------------------------------------------------------- mappings and pending work */

static void check_mapping(struct scan *s, const Pb__Mapping *m)
{
	const Pb__Volume *vol = mdm_volume(s->st, m->volume);
	const Pb__Mapping *first = mdm_volume_mapping(s->st, m->volume, false);

	INVARIANT(s, m->node == vol->node);
	INVARIANT(s, mdm_find_mapping(s->st, m->volume, m->sdc) == m);
	/* A client with an exclusive mapping flushes only its own writes. */
	INVARIANT(s, m == first || (m->shared && first->shared));
	INVARIANT(s, m->created <= m->epoch && m->epoch <= m->version);
	INVARIANT(s, m->read_only || !mdm_volume_frozen(s->st, vol));
	INVARIANT(s, m->read_only || !vol->secure_until_unix_s);
}

/* Both end with the last confirmation, which a removed SDS or device would never send. */
static void check_fence(struct scan *s, const Pb__Fence *fence)
{
	INVARIANT(s, fence->n_pending_sds);
	for (size_t i = 0; i < fence->n_pending_sds; i++)
		INVARIANT(s, mdm_sds(s->st, fence->pending_sds[i]));
}

static void check_tombstone(struct scan *s, const Pb__Tombstone *stone)
{
	for (size_t i = 0; i < stone->n_pending_devices; i++) {
		INVARIANT(s, mdm_device(s->st, stone->pending_devices[i]));
		INVARIANT(s, !i || stone->pending_devices[i - 1] < stone->pending_devices[i]);
	}
}

/* ---------------------------------------------------------------- servers and operations */

static void check_servers(struct scan *s)
{
	const Pb__ServerRecords *all = mdm_server_records(s->st);

	/* A binary search finds them. */
	for (size_t i = 0; i < all->n_daemons; i++) {
		const Pb__Daemon *d = all->daemons[i];

		INVARIANT(s, mdm_daemon_record(s->st, d->kind, d->id) == d);
	}
	/* A release would leave the second one. */
	for (size_t i = 0; i < all->n_holds; i++)
		INVARIANT(s, mdm_hold(s->st, all->holds[i]->server) == all->holds[i]);
}

static void check_operation(struct scan *s, const Pb__Operation *op)
{
	const struct mdm_state *st = s->st;

	INVARIANT(s, op->id <= mdm_operations(st)->last_id && mdm_operation(st, op->id) == op);
	if (ash_operation_has_ended(op))
		return;
	/* Two would stop two servers at once. */
	INVARIANT(s, !ash_operation_is_rolling(op) || mdm_operation_rolling(st) == op);
	for (size_t i = 0; i < op->n_claims; i++)
		INVARIANT(s, mdm_operation_claiming(st, op->claims[i]) == op);
}

/* The weights decide which receipts are dropped, and the index finds the others. */
static void check_receipts(struct scan *s)
{
	size_t count = 0;

	for (size_t i = 0; i < s->st->secrets->n_receipts; i++) {
		const Pb__ReceiptBook *book = s->st->secrets->receipts[i];

		INVARIANT(s, book->n_receipts && book->weight >= book->n_receipts);
		count += book->n_receipts;
	}
	INVARIANT(s, count == s->st->receipts.count);
}

/* ---------------------------------------------------------------- the whole state */

static void check_object(struct scan *s, int kind, void *obj)
{
	check_stamps(s, kind, obj);
	if (kind == PB__KIND__KIND_SDS)
		check_sds(s, obj);
	else if (kind == PB__KIND__KIND_DEVICE)
		check_device(s, obj);
	else if (kind == PB__KIND__KIND_POOL)
		check_pool(s, obj);
	else if (kind == PB__KIND__KIND_VOLUME)
		check_volume(s, obj);
	else if (kind == PB__KIND__KIND_LAYER)
		check_layer(s, obj);
	else if (kind == PB__KIND__KIND_CUT)
		check_cut(s, obj);
	else if (kind == PB__KIND__KIND_MAPPING)
		check_mapping(s, obj);
	else if (kind == PB__KIND__KIND_FENCE)
		check_fence(s, obj);
	else if (kind == PB__KIND__KIND_TOMBSTONE)
		check_tombstone(s, obj);
}

static void check_state(struct scan *s)
{
	const struct mdm_state *st = s->st;

	/* No MDM could start from a snapshot of this state. */
	INVARIANT(s, !mdm_links_verify(st));
	INVARIANT(s, st->rows_count == st->table[PB__KIND__KIND_POOL].count);
	check_history(s);
	check_receipts(s);
	check_servers(s);
	for (size_t i = 0; i < mdm_operations(st)->n_operations; i++)
		check_operation(s, mdm_operations(st)->operations[i]);
	for (int kind = 1; kind < MDM_KINDS; kind++)
		for (size_t i = 0; i < st->table[kind].count && !s->broken; i++)
			check_object(s, kind, st->table[kind].obj[i]);
	INVARIANT(s, mdm_index_is_exact(st));
}

const char *mdm_broken_invariant(const struct mdm_state *st)
{
	struct scan s = {.st = st};

	check_state(&s);
	return s.broken;
}

static size_t size_of(const struct mdm_state *st)
{
	size_t size = 0;

	for (int kind = 1; kind < MDM_KINDS; kind++)
		size += OBJECT_COST * st->table[kind].count;
	for (size_t i = 0; i < st->rows_count; i++)
		size += st->rows[i]->pg_count;
	return size;
}

bool mdm_invariants_apply(const struct mdm_state *st)
{
	return ash_slow_asserts && (!ash_rule_any_left_out() || ash_guards_kept) &&
	       size_of(st) <= SCAN_MAX && !mdm_broken_invariant(st);
}

void mdm_assert_invariants(const struct mdm_state *st)
{
	check_state(&(struct scan){.st = st, .asserts = true});
}
