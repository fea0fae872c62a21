// SPDX-License-Identifier: MIT
/* Space by layer, from the SDSs' reports: admission of snapshots, and exclusive and shared use. */
#include "common/base/clean.h"
#include "common/base/size.h"
#include "mdm/core/control/snapshots.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/replication.h"

#define NEARLY_FULL_PCT 90
#define RECEIVING_PCT 95 /* the rest is for the other volumes of a replication target */
#define SKEW_PCT 25	 /* of the smallest device, taken by one chunk of all layers of a vtree */

static uint64_t smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* ---------------------------------------------------------------- admission */

static uint64_t head_bytes(struct mdm_service *svc, const Pb__Volume *vol)
{
	struct ash_htab by_layer = {0};
	uint64_t bytes = 0;

	if (mdm_volume_frozen(svc->st, vol))
		return 0;
	if (ash_htab_put(&by_layer, mdm_volume_layer(vol), &bytes))
		abort();
	room_allocated(svc, vol->pool, &by_layer);
	ash_htab_done(&by_layer);
	return smaller(bytes, vol->size);
}

static struct ash_error check_reservation(struct mdm_service *svc, const Pb__Volume *vol,
					  uint64_t more)
{
	const Pb__Pool *pool = mdm_pool(svc->st, vol->pool);
	char needed[24], available[24];
	struct mdm_capacity cap;
	uint64_t taken, free_bytes;
	bool known;

	if (svc->taking_room || !room_known(svc))
		return ash_error_make(
			ASH_E_STATE,
			"the free space of storage pool \"%s\" is not known yet; try again",
			pool->name);
	groups_capacity(svc, pool, pool->spare_pct, PB__KIND__KIND_NONE, 0, &cap);
	taken = room_taken(svc, pool, &known);
	/* Also without @more: use by layer lags, and a new leader has none. The sum is right. */
	if (taken + more <= cap.writable)
		return ash_error_ok();
	free_bytes = cap.writable - smaller(taken, cap.writable);
	more += taken - smaller(taken, cap.writable);
	return ash_error_make(ASH_E_CAPACITY,
			      "thick volume \"%s\" must reserve its full size again: %s more are "
			      "needed, but storage pool \"%s\" has %s free; %s",
			      vol->name, ash_size_format(more, needed, sizeof(needed)), pool->name,
			      ash_size_format(free_bytes, available, sizeof(available)),
			      room_advice(svc->st, pool->id));
}

static bool is_over(struct mdm_service *svc, const Pb__Pool *pool, unsigned pct, uint64_t freed)
{
	struct mdm_capacity cap;
	bool known;

	groups_capacity(svc, pool, pool->spare_pct, PB__KIND__KIND_NONE, 0, &cap);
	/* With one fault unit left nothing counts as writable, however empty the pool is. */
	return cap.writable &&
	       ctl_pool_used(svc, pool->id, &known) >= cap.writable / 100 * pct + freed;
}

/* A recovery point replaces the last one, whose overwritten data nothing else can free. */
static uint64_t freed_by_next_point(struct mdm_service *svc, const Pb__CmdSnapshot *c,
				    uint64_t pool)
{
	const Pb__ReplicationGroup *g =
		c->replication ? mdm_group(svc->st, c->replication->group) : NULL;
	struct ash_htab by_layer = {0};
	uint64_t heads = 0, older = 0;

	for (size_t i = 0; g && g->common && i < c->n_defs; i++) {
		const Pb__Volume *vol = mdm_volume(svc->st, c->defs[i]->volume);

		for (const Pb__Layer *l = mdm_layer(svc->st, vol->layer); l;
		     l = mdm_layer(svc->st, l->parent))
			if (ash_htab_put(&by_layer, l->id, l->id == vol->layer ? &heads : &older))
				abort();
	}
	if (by_layer.count)
		room_allocated(svc, pool, &by_layer);
	ash_htab_done(&by_layer);
	return smaller(heads, older);
}

static struct ash_error check_not_full(struct mdm_service *svc, const Pb__CmdSnapshot *c,
				       const Pb__Pool *pool)
{
	if (!groups_told(svc, pool))
		return ash_error_make(ASH_E_STATE,
				      "not all SDSs have reported their usage yet; try again");
	if (!is_over(svc, pool, NEARLY_FULL_PCT, 0) ||
	    !is_over(svc, pool, NEARLY_FULL_PCT, freed_by_next_point(svc, c, pool->id)))
		return ash_error_ok();
	return ash_error_make(ASH_E_CAPACITY,
			      "storage pool \"%s\" is over %d %% full, and every overwrite after a "
			      "snapshot needs new space; %s",
			      pool->name, NEARLY_FULL_PCT, room_advice(svc->st, pool->id));
}

/* What the thick members of @c will reserve in @pool once their heads are switched. */
static uint64_t group_reservation(struct mdm_service *svc, const Pb__CmdSnapshot *c, uint64_t pool,
				  const Pb__Volume **ret_thick)
{
	struct ash_htab by_layer = {0};
	uint64_t more = 0;

	for (size_t i = 0; i < c->n_defs; i++) {
		const Pb__Volume *vol = mdm_volume(svc->st, c->defs[i]->volume);

		if (!vol || vol->thin || vol->pool != pool || mdm_volume_frozen(svc->st, vol))
			continue;
		if (ash_htab_put(&by_layer, mdm_volume_layer(vol), &more))
			abort();
		*ret_thick = vol;
	}
	if (by_layer.count)
		room_allocated(svc, pool, &by_layer);
	ash_htab_done(&by_layer);
	return more;
}

/* The last step of a full import. Refusing it would discard a restore that has already fitted. */
static bool ends_import(const struct mdm_state *st, const Pb__CmdSnapshot *c)
{
	return c->n_defs == 1 && *c->defs[0]->origin &&
	       !mdm_volume_mapping(st, c->defs[0]->volume, true);
}

/* A replication cut after which the volumes take no writes, and so need no new space. */
static bool ends_writes(const struct mdm_state *st, const Pb__CmdSnapshot *c)
{
	const Pb__ReplicationGroup *g =
		c->replication ? mdm_group(st, c->replication->group) : NULL;

	return g && (g->failover || !ash_group_is_source(g));
}

static struct ash_error check_group(struct mdm_service *svc, const Pb__CmdSnapshot *c,
				    const Pb__Pool *pool)
{
	const Pb__Volume *thick = NULL;
	uint64_t more = group_reservation(svc, c, pool->id, &thick);
	struct ash_error err = ends_import(svc->st, c) || ends_writes(svc->st, c)
				       ? ash_error_ok()
				       : check_not_full(svc, c, pool);

	return ash_failed(&err) || !thick ? err : check_reservation(svc, thick, more);
}

static struct ash_error check_snapshot(struct mdm_service *svc, const Pb__CmdSnapshot *c)
{
	struct ash_error err = ash_error_ok();

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		for (size_t i = 0; i < c->n_defs && !ash_failed(&err); i++) {
			const Pb__Volume *vol = mdm_volume(svc->st, c->defs[i]->volume);

			if (vol->pool != pool->id || mdm_volume_frozen(svc->st, vol))
				continue;
			err = check_group(svc, c, pool);
			break;
		}
	return err;
}

/* The same for a revert. *@ret_thick is set only if it can need space. */
static uint64_t revert_reservation(struct mdm_service *svc, const Pb__CmdRevert *c,
				   const Pb__Volume **ret_thick)
{
	const Pb__Volume *vol = mdm_volume(svc->st, c->volume);
	const Pb__Volume *source = mdm_volume(svc->st, c->source);
	uint64_t growth;
	bool retains;

	if (!vol || !source)
		return 0;
	if (!source->thin && !mdm_volume_frozen(svc->st, source)) {
		*ret_thick = source;
		return head_bytes(svc, source);
	}
	growth = source->size - smaller(vol->size, source->size);
	retains = mdm_pool(svc->st, vol->pool)->undelete_s && !mdm_volume_frozen(svc->st, vol);
	if (vol->thin || (!growth && !retains))
		return 0;
	*ret_thick = vol;
	return growth + (retains ? head_bytes(svc, vol) : 0);
}

static struct ash_error check_revert(struct mdm_service *svc, const Pb__CmdRevert *c)
{
	const Pb__Volume *thick = NULL;
	uint64_t more = revert_reservation(svc, c, &thick);

	return thick ? check_reservation(svc, thick, more) : ash_error_ok();
}

uint64_t layer_use_promised(struct mdm_service *svc, uint64_t pool)
{
	uint64_t sum = 0;

	ash_list_each(it, &snapshots_of(svc)->jobs) {
		const struct cut_job *job = ash_container_of(it, struct cut_job, node);
		const Pb__Volume *thick = NULL;
		uint64_t more;

		if (!job->in_flight && !mdm_cut(svc->st, job->cut))
			continue;
		more = job->cmd->c_case == PB__COMMAND__C_SNAPSHOT
			       ? group_reservation(svc, job->cmd->snapshot, pool, &thick)
			       : revert_reservation(svc, job->cmd->revert, &thick);
		sum += thick && thick->pool == pool ? more : 0;
	}
	return sum;
}

struct ash_error layer_use_check(struct mdm_service *svc, const Pb__Command *cmd)
{
	const Pb__Volume *vol;
	uint64_t more;

	if (cmd->c_case == PB__COMMAND__C_SNAPSHOT)
		return check_snapshot(svc, cmd->snapshot);
	if (cmd->c_case == PB__COMMAND__C_REVERT)
		return check_revert(svc, cmd->revert);
	if (cmd->c_case != PB__COMMAND__C_UNDELETE || cmd->undelete->purge)
		return ash_error_ok();
	vol = mdm_deleted_volume(svc->st, cmd->undelete->volume);
	more = vol->thin ? 0 : vol->size - head_bytes(svc, vol);
	return more ? check_reservation(svc, vol, more) : ash_error_ok();
}

static bool receives_into(const struct mdm_state *st, const Pb__ReplicationGroup *g, uint64_t pool)
{
	for (size_t i = 0; g->transfer && i < g->transfer->n_volumes; i++) {
		const Pb__TransferVolume *v = g->transfer->volumes[i];
		const Pb__Volume *vol = mdm_volume(st, v->volume);

		if (vol && vol->pool == pool && v->done_bytes < v->size)
			return true;
	}
	for (size_t i = 0; !g->transfer && i < g->n_members; i++) {
		const Pb__Volume *vol = mdm_volume(st, g->members[i]->volume);

		if (vol && vol->pool == pool)
			return true;
	}
	return false;
}

struct ash_error layer_use_check_receiving(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!ash_group_is_source(g) && receives_into(svc->st, g, pool->id) &&
		    is_over(svc, pool, RECEIVING_PCT, 0))
			return ash_error_make(ASH_E_CAPACITY, ASH_TARGET_FULL_TEXT);
	return ash_error_ok();
}

uint64_t layer_use_staged(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	struct ash_htab by_layer = {0};
	uint64_t bytes = 0;

	if (ash_group_is_source(g) || (!g->transfer && !g->n_seeds))
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->owner == g->id && ash_htab_put(&by_layer, mdm_volume_layer(vol), &bytes))
			abort();
	room_allocated(svc, 0, &by_layer);
	ash_htab_done(&by_layer);
	return bytes;
}

/* ---------------------------------------------------------------- status */

struct use {
	uint64_t bytes; /* first, for room_allocated() */
	const Pb__Layer *layer;
	struct use *parent, *child;   /* @child: any one */
	const Pb__Volume *volume;     /* the oldest that reads it */
	uint32_t references, readers; /* volumes: directly, and including descendants */
	uint32_t children, descendants;
	uint64_t exclusive, shared; /* of the chain from the root to here */
	uint64_t merge_left;	    /* of its run up to here */
	uint32_t merge_layers;
};

struct tally {
	struct mdm_service *svc;
	Pb__QueryReply *q;
	struct use *use; /* as the table of layers */
	size_t count;
	struct ash_htab by_layer;
};

static Pb__CapacityUse *pool_capacity(const struct tally *t, uint64_t pool)
{
	size_t i = 0;

	while (t->q->pools[i]->pool != pool)
		i++;
	return t->q->pools[i]->capacity;
}

static void add_reader(struct use *u, const Pb__Volume *vol, uint32_t count)
{
	u->readers += count;
	if (vol && (!u->volume || vol->id < u->volume->id))
		u->volume = vol;
}

static void collect(struct tally *t)
{
	const struct mdm_state *st = t->svc->st;

	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer) {
		struct use *u = &t->use[t->count++];

		u->layer = layer;
		u->parent = ash_htab_get(&t->by_layer, layer->parent);
		if (ash_htab_put(&t->by_layer, layer->id, u))
			abort();
	}
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		struct use *u = ash_htab_get(&t->by_layer, vol->layer);

		if (!u || vol->owner)
			continue;
		u->references++;
		add_reader(u, vol, 1);
	}
	for (size_t i = t->count; i-- > 0;) {
		struct use *u = &t->use[i];

		if (!u->parent)
			continue;
		add_reader(u->parent, u->volume, u->readers);
		u->parent->children++;
		u->parent->child = u;
		u->parent->descendants += u->descendants + 1;
	}
	if (t->count)
		room_allocated(t->svc, 0, &t->by_layer);
}

/* How far the layers of a run overlap is unknown: all but the largest count as reclaimable. */
static void count_layer(struct tally *t, struct use *u)
{
	Pb__CapacityUse *cap = pool_capacity(t, u->layer->pool);
	uint64_t kept = u->bytes;

	if (u->parent) {
		u->exclusive = u->parent->exclusive;
		u->shared = u->parent->shared;
	}
	if (u->parent && u->layer->merge_into) {
		u->merge_left = u->parent->merge_left + u->bytes;
		u->merge_layers = u->parent->merge_layers + 1;
		kept -= smaller(u->bytes, u->parent->bytes);
		cap->reclaimable += u->bytes - kept;
		u->bytes = u->parent->bytes + kept;
	}
	if (u->readers > 1) {
		u->shared += kept;
		cap->shared += kept;
	} else if (u->readers) {
		u->exclusive += kept;
	} else {
		cap->reclaimable += kept;
	}
}

static void report_volume(const struct tally *t, Pb__VolumeUse *v)
{
	const struct use *u = ash_htab_get(&t->by_layer, mdm_volume(t->svc->st, v->volume)->layer);

	v->exclusive = v->reclaimable = u ? u->exclusive : v->allocated;
	if (!u)
		return;
	v->shared = u->shared;
	v->allocated = u->exclusive + u->shared;
	if (u->readers > 1 && u->references == 1 && u->children == 1)
		v->reclaimable = smaller(u->bytes, u->child->bytes);
}

static void report_merges(const struct tally *t)
{
	struct ash_htab *totals = &snapshots_of(t->svc)->merge_bytes, before = *totals;
	uint64_t *total;

	*totals = (struct ash_htab){0};
	for (const struct use *u = t->use; u < t->use + t->count; u++) {
		Pb__MergeStatus m = PB__MERGE_STATUS__INIT;

		if (!u->layer->merge_since)
			continue;
		total = ash_htab_remove(&before, u->layer->id);
		if (!total)
			total = ash_xcalloc(1, sizeof(*total));
		if (*total < u->merge_left)
			*total = u->merge_left;
		if (ash_htab_put(totals, u->layer->id, total))
			abort();
		m.pool = u->layer->pool;
		m.vtree = u->layer->vtree;
		m.volume = u->volume ? u->volume->name : (char *)"(deleted)";
		m.layers = u->merge_layers;
		m.bytes_left = u->merge_left;
		m.bytes_total = *total;
		m.waiting = !m.bytes_left && mdm_run_waits(t->svc->st, u->layer);
		t->q->merges = mdm_list_grow(t->q->merges, t->q->n_merges);
		t->q->merges[t->q->n_merges++] = ash_pb_clone(&m);
	}
	for (size_t at = 0; (total = ash_htab_next(&before, &at, NULL));)
		free(total);
	ash_htab_done(&before);
}

static void warn_skew(const struct tally *t, const struct use *root)
{
	uint64_t bytes = (root->descendants + 1ull) * ASH_CHUNK_BYTES;

	if (!root->volume || bytes < MDM_DEVICE_MIN / 100 * SKEW_PCT)
		return;
	MDM_EACH(t->svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->pool != root->layer->pool || !dev->capacity ||
		    bytes < dev->capacity / 100 * SKEW_PCT)
			continue;
		mdm_reason_add(
			t->q, MDM_WARNING, "VTREE_SKEW", "volume", root->volume->name,
			"the %u layers of volume \"%s\" and its clones share their placement "
			"and can fill devices unevenly; use `ashlar volume copy`",
			root->descendants + 1, root->volume->name);
		return;
	}
}

static void warn_policy(struct mdm_service *svc, Pb__QueryReply *q,
			const Pb__SnapshotPolicy *policy)
{
	if (policy->slot_unix_s > svc_unix_ms(svc) / 1000 + policy->interval_s)
		mdm_reason_add(q, MDM_WARNING, "SNAPSHOT_POLICY_FAILING", "snapshot-policy",
			       policy->name,
			       "snapshot policy \"%s\" last ran at a future time; check the MDMs' "
			       "clocks, then run `ashlar snapshot-policy set %s --paused off`",
			       policy->name, policy->name);
	else if (*policy->error)
		mdm_reason_add(q, MDM_WARNING, "SNAPSHOT_POLICY_FAILING", "snapshot-policy",
			       policy->name, "snapshot policy \"%s\" missed its last snapshot: %s",
			       policy->name, policy->error);
}

void layer_use_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	struct tally t = {.svc = svc, .q = q};

	t.use = ash_xcalloc(svc->st->table[PB__KIND__KIND_LAYER].count + 1, sizeof(*t.use));
	collect(&t);
	for (size_t i = 0; i < t.count; i++) {
		count_layer(&t, &t.use[i]);
		if (!t.use[i].parent)
			warn_skew(&t, &t.use[i]);
	}
	for (size_t i = 0; i < q->n_volumes; i++)
		report_volume(&t, q->volumes[i]);
	report_merges(&t);
	/* Use by layer is reported less often than the total. */
	for (size_t i = 0; i < q->n_pools; i++) {
		Pb__CapacityUse *cap = q->pools[i]->capacity;

		cap->shared = smaller(cap->shared, cap->used);
		cap->reclaimable = smaller(cap->reclaimable, cap->used - cap->shared);
		cap->exclusive = cap->used - cap->shared - cap->reclaimable;
		q->capacity->exclusive += cap->exclusive;
		q->capacity->shared += cap->shared;
		q->capacity->reclaimable += cap->reclaimable;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_SNAPSHOT_POLICY, Pb__SnapshotPolicy, policy)
		if (!policy->paused)
			warn_policy(svc, q, policy);
	ash_htab_done(&t.by_layer);
	free(t.use);
}
