// SPDX-License-Identifier: MIT
#include "sds/core/pg/witness.h"

#include <sys/param.h>

#include "common/base/gate.h"
#include "common/base/hash.h"
#include "sds/core/pg/pg.h"
#include "sds/core/store/evidence.h"

#define BITMAPS_MAX (1U << 20) /* per reactor; they take 32 MiB */
#define OUTAGE_MAX_MS 60000U

void witness_forget(struct sds_pg *pg)
{
	pg->s->witness_bitmaps -= pg->witnesses.blocks.count;
	ash_htab_done(&pg->witnesses.blocks);
	pg->witnesses = (struct sds_witnesses){0};
}

static bool left_at_outage(const struct ash_row *row, unsigned i)
{
	return row->replica[i].state != ASH_REPLICA_IN_SYNC && row->shrunk_at &&
	       row->replica[i].left_gen == row->shrunk_at;
}

static uint64_t last_left_gen(const struct ash_row *row)
{
	unsigned together = 0;
	uint64_t gen = 0;

	for (unsigned i = 0; i < row->replicas; i++)
		if (left_at_outage(row, i))
			together++;
		else
			gen = MAX(gen, row->replica[i].left_gen);
	return together == 1 ? gen : 0;
}

static bool left_last(const struct sds_pg *pg, unsigned i)
{
	return pg->witnesses.last_left_gen &&
	       pg->row.replica[i].left_gen == pg->witnesses.last_left_gen;
}

static bool was_promoted(const struct sds_pg *pg, const struct ash_row *old)
{
	for (unsigned i = 0; pg->role == ROLE_PRIMARY && i < old->replicas; i++)
		if (old->replica[i].device == pg->dev->id)
			return old->replica[i].returned && ASH_RULE(WITNESS);
	return false;
}

/* A promoted replica has not been compared yet, so it needs witnesses like an activated one. */
static void follow_promotion(struct sds_pg *pg, const struct ash_row *old)
{
	witness_forget(pg);
	pg->witnesses.outage_gen = pg->row.shrunk_at;
	pg->witnesses.used_by_clients = true;
	for (unsigned i = 0; i < old->replicas; i++)
		pg->witnesses.of[i] =
			(struct sds_witness){.device = old->replica[i].device,
					     .incarnation = old->replica[i].incarnation};
}

/* Only a row without a primary shows the incarnations in which the replicas were in sync. */
void witness_follow_row(struct sds_pg *pg, const struct ash_row *old)
{
	const struct ash_row *row = &pg->row;

	if (was_promoted(pg, old))
		follow_promotion(pg, old);
	if (row->primary != ASH_NO_PRIMARY) {
		if (pg->role != ROLE_PRIMARY || !pg_is_last_replica(row) ||
		    row->shrunk_at != pg->witnesses.outage_gen)
			witness_forget(pg);
		else if (!pg->witnesses.restarted_ns)
			pg->witnesses.restarted_ns = sds_now(pg->s);
		return;
	}
	witness_forget(pg);
	pg->witnesses.outage_gen = ASH_RULE(WITNESS) ? row->shrunk_at : 0;
	pg->witnesses.last_left_gen = last_left_gen(row);
	for (unsigned i = 0; i < row->replicas; i++)
		if (left_at_outage(row, i) || left_last(pg, i))
			pg->witnesses.of[i] = (struct sds_witness){
				.device = row->replica[i].device,
				.incarnation = row->replica[i].incarnation,
				.rebuilding = row->replica[i].state == ASH_REPLICA_BUILDING};
}

/*
 * The MDM may begin to rebuild a stale replica before it knows that the primary is down too. The
 * row then has the incarnation of the rebuild, whose open may have lost the cache.
 */
static uint64_t in_sync_incarnation(const struct sds_witness *w)
{
	return w->incarnation - w->rebuilding;
}

/*
 * A salvage leaves older blocks that match their own checksums. The device itself knows of it only
 * until its next restart.
 */
static bool was_salvaged(const struct sds_pg *pg, uint64_t device)
{
	const struct ash_map_device *d = ash_map_device(pg->s->map, device);
	const struct sds_witness *all = pg->witnesses.of;

	for (const struct sds_witness *w = all; d && w < all + ASH_ROW_REPLICAS_MAX; w++)
		if (w->device == device)
			return d->cache.abandon && d->cache.abandon >= in_sync_incarnation(w);
	return false;
}

struct sds_witness *witness_at(struct sds_pg *pg, unsigned replica)
{
	if (!pg_has_witnesses(pg) || !left_at_outage(&pg->row, replica) ||
	    was_salvaged(pg, pg->row.replica[replica].device))
		return NULL;
	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		if (pg->witnesses.of[i].device == pg->row.replica[replica].device)
			return &pg->witnesses.of[i];
	return NULL;
}

struct sds_witness *witness_to_ask(struct sds_pg *pg, unsigned replica)
{
	struct sds_witness *w = witness_at(pg, replica);
	const struct ash_map_device *d = w ? ash_map_device(pg->s->map, w->device) : NULL;

	if (!d || d->state != PB__DEVICE_STATE__DEVICE_UP)
		return NULL;
	if (w->silent_ns >= DEV_GIVE_UP * dev_deadline_ns(pg->s))
		return NULL;
	return w;
}

uint64_t witness_outage_ns(const struct sds_pg *pg)
{
	const struct ash_map_pool *pool = ash_map_pool(pg->s->map, pg->pool->id);

	return pool ? MIN(pool->rebuild_grace_ms, OUTAGE_MAX_MS) * MS : 0;
}

static bool may_be_starting(const struct sds_pg *pg, unsigned replica)
{
	const struct ash_map_device *d =
		ash_map_device(pg->s->map, pg->row.replica[replica].device);

	return d && d->state == PB__DEVICE_STATE__DEVICE_DOWN &&
	       sds_now(pg->s) - pg->witnesses.restarted_ns < witness_outage_ns(pg) &&
	       ASH_RULE(WITNESS_AWAITED);
}

/* For a primary that has lost its cache, the MDM has already waited. */
bool witness_is_awaited(struct sds_pg *pg)
{
	if (!pg_has_witnesses(pg) || pg->row.cold_at >= pg->witnesses.outage_gen)
		return false;
	for (unsigned i = 0; i < pg->row.replicas; i++)
		if (witness_at(pg, i) && may_be_starting(pg, i))
			return true;
	return false;
}

bool witness_is_returning(const struct sds_pg *pg)
{
	if (!pg->witnesses.outage_gen || !pg->witnesses.restarted_ns)
		return false;
	for (unsigned i = 0; i < pg->row.replicas; i++) {
		bool is_witness = left_at_outage(&pg->row, i);

		if (is_witness && pg->row.replica[i].state == ASH_REPLICA_BUILDING)
			return true;
		if ((is_witness || left_last(pg, i)) &&
		    sds_now(pg->s) - pg->witnesses.restarted_ns < witness_outage_ns(pg))
			return true;
	}
	return false;
}

bool witness_stale_is_awaited(const struct sds_pg *pg, unsigned replica)
{
	return left_last(pg, replica) && may_be_starting(pg, replica);
}

/* Otherwise the store's last crash is older than the record of changed and served blocks. */
static bool reopened_since_outage(const struct sds_pg *pg)
{
	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		if (pg->witnesses.of[i].device == pg->dev->id)
			return pg->witnesses.of[i].incarnation < pg->dev->label.incarnation;
	return false;
}

bool witness_restarted_once(const struct sds_pg *pg, uint64_t device, uint64_t incarnation)
{
	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		if (pg->witnesses.of[i].device == device)
			return pg->witnesses.of[i].incarnation + 1 == incarnation;
	return false;
}

bool witness_was_in_sync_in(const struct sds_pg *pg, uint64_t device, uint64_t incarnation)
{
	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		if (pg->witnesses.of[i].device == device)
			return in_sync_incarnation(&pg->witnesses.of[i]) == incarnation;
	return false;
}

/* Releases before 0.4.0 cannot be asked about stubs, and that feature rules them out. */
bool witness_may_know_better(const struct sds_pg *pg)
{
	return pg_has_witnesses(pg) && !pg->witnesses.used_by_clients &&
	       pg->dev->state == DEV_OPEN && sds_store_was_audited(pg->dev->store) &&
	       sds_store_was_clean(pg->dev->store) &&
	       witness_restarted_once(pg, pg->dev->id, pg->dev->label.incarnation) &&
	       (ash_map_features(pg->s->map) & ASH_GATE_SEALING);
}

bool witness_stale_may_replace(const struct sds_pg *pg, unsigned replica,
			       struct sds_block_run block)
{
	return pg_has_witnesses(pg) && left_last(pg, replica) && pg->dev->state == DEV_OPEN &&
	       !was_salvaged(pg, pg->row.replica[replica].device) &&
	       !witness_noted(pg, WITNESS_BLOCK_CHANGED, block) &&
	       !witness_noted(pg, WITNESS_BLOCK_SERVED, block);
}

/* An unflushed write that the stale replica has lost would look like damage without its checksum.
 */
static bool could_revert_write(const struct sds_pg *pg, unsigned replica)
{
	return witness_may_lack_writes(pg, pg->row.replica[replica].device) &&
	       pg->dev->label.checksummed_at_open < pg->witnesses.last_left_gen;
}

uint32_t witness_checksum_for_stale(const struct sds_pg *pg, unsigned replica,
				    struct sds_block_run block)
{
	if (!witness_stale_may_replace(pg, replica, block) || !reopened_since_outage(pg) ||
	    could_revert_write(pg, replica))
		return 0;
	return sds_store_checksum_before_crash(pg->dev->store, block.node, block.chunk, block.first,
					       pg->witnesses.last_left_gen);
}

static bool has_left(const struct ash_row *row, unsigned i)
{
	return row->replica[i].state != ASH_REPLICA_IN_SYNC && row->replica[i].left_gen;
}

bool witness_is_stale_source(const struct sds_pg *pg, unsigned replica)
{
	const struct ash_map_device *d =
		ash_map_device(pg->s->map, pg->row.replica[replica].device);

	return has_left(&pg->row, replica) && d && d->state == PB__DEVICE_STATE__DEVICE_UP &&
	       d->sds != pg->row.replica[pg->me].sds && ASH_RULE(STALE_SOURCE);
}

bool witness_is_promotable(const struct sds_pg *pg, uint64_t device)
{
	for (unsigned i = 0; i < pg->row.replicas; i++)
		if (pg->row.replica[i].device == device)
			return pg->row.replica[i].returned == ASH_RETURN_PROMOTABLE &&
			       witness_is_stale_source(pg, i);
	return false;
}

/* Clients are told of lost unflushed writes only if the primary has lost its cache too. */
bool witness_may_lack_writes(const struct sds_pg *pg, uint64_t device)
{
	const struct ash_map_device *d = ash_map_device(pg->s->map, device);
	const struct sds_witness *all = pg->witnesses.of;

	for (const struct sds_witness *w = all; d && w < all + ASH_ROW_REPLICAS_MAX; w++)
		if (w->device == device)
			return d->cold_incarnation > in_sync_incarnation(w) &&
			       pg->row.cold_at < pg->witnesses.outage_gen && ASH_RULE(WITNESS_WARM);
	return true;
}

void witness_note_silence(struct sds_pg *pg, uint64_t device, uint64_t asked_ns)
{
	struct sds_witness *all = pg->witnesses.of;
	uint64_t now = sds_now(pg->s);

	for (struct sds_witness *w = all; w < all + ASH_ROW_REPLICAS_MAX; w++) {
		if (w->device != device)
			continue;
		w->silent_ns += now - MAX(asked_ns, w->counted_ns);
		w->counted_ns = now;
	}
}

void witness_note_answer(struct sds_pg *pg, uint64_t device)
{
	struct sds_witness *all = pg->witnesses.of;

	for (struct sds_witness *w = all; w < all + ASH_ROW_REPLICAS_MAX; w++)
		if (w->device == device)
			w->silent_ns = 0;
}

struct sds_dev *witness_device(const struct sds_pg *pg, uint64_t incarnation)
{
	struct sds_dev *found = NULL;
	uint64_t left_gen = 0;

	for (unsigned i = 0; i < pg->row.replicas; i++) {
		struct sds_dev *dev = dev_by_id(pg->s, pg->row.replica[i].device);

		if (dev && has_left(&pg->row, i) && dev->label.incarnation == incarnation &&
		    pg->row.replica[i].left_gen > left_gen) {
			found = dev;
			left_gen = pg->row.replica[i].left_gen;
		}
	}
	return found;
}

/* ------------------------------------------------------------ the history of blocks */

/* Keys that collide only make a block look changed or served. */
static uint64_t key_of(enum sds_block_history what, const struct sds_block_run *run, unsigned word)
{
	const uint64_t key[] = {run->node, run->chunk, word, what};

	return ash_hash64(key, sizeof(key));
}

static uint64_t bits_of(const struct sds_block_run *run, unsigned word)
{
	unsigned first = MAX(run->first, word * 64),
		 end = MIN(run->first + run->count, word * 64 + 64);

	return UINT64_MAX >> (64 - (end - first)) << first % 64;
}

static void add_bits(struct sds_pg *pg, uint64_t key, uint64_t more)
{
	struct ash_htab *blocks = &pg->witnesses.blocks;
	uint64_t bits = (uintptr_t)ash_htab_get(blocks, key);

	if (pg->s->witness_bitmaps >= BITMAPS_MAX ||
	    ash_htab_put(blocks, key, (void *)(bits | more))) {
		sds_trace(pg->s, ASH_LOG_NOTICE, "event=witnesses_expired pool=%llu pg=%u",
			  (unsigned long long)pg->pool->id, pg->pg);
		witness_forget(pg);
		return;
	}
	pg->s->witness_bitmaps += !bits;
}

void witness_note(struct sds_pg *pg, enum sds_block_history what, struct sds_block_run run)
{
	for (unsigned word = run.first / 64;
	     pg->witnesses.outage_gen && run.count && word * 64 < run.first + run.count; word++)
		add_bits(pg, key_of(what, &run, word), bits_of(&run, word));
}

void witness_note_read(struct sds_pg *pg, enum sds_block_history what, struct sds_block_run run)
{
	if (pg->s->witness_bitmaps < BITMAPS_MAX / (what == WITNESS_BLOCK_SERVED ? 2 : 4))
		witness_note(pg, what, run);
	else
		pg->witnesses.overflowed |= (uint8_t)(1U << what);
}

static void add_history(struct sds_pg *to, const struct sds_pg *from)
{
	const void *bits;
	uint64_t key;

	for (size_t at = 0; to->witnesses.outage_gen &&
			    (bits = ash_htab_next(&from->witnesses.blocks, &at, &key));)
		add_bits(to, key, (uintptr_t)bits);
}

void witness_copy(struct sds_pg *to, const struct sds_pg *from)
{
	to->witnesses = from->witnesses;
	to->witnesses.blocks = (struct ash_htab){0};
	add_history(to, from);
}

static bool has_witness(const struct sds_witnesses *all, const struct sds_witness *wanted)
{
	for (const struct sds_witness *w = all->of; w < all->of + ASH_ROW_REPLICAS_MAX; w++)
		if (w->device == wanted->device && w->incarnation == wanted->incarnation)
			return true;
	return false;
}

void witness_merge(struct sds_pg *to, const struct sds_pg *from)
{
	const struct sds_witnesses *ours = &to->witnesses, *theirs = &from->witnesses;
	bool same = ours->outage_gen == theirs->outage_gen &&
		    ours->last_left_gen == theirs->last_left_gen && to->dev == from->dev &&
		    to->role == from->role;

	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		same &= !ours->of[i].device || has_witness(theirs, &ours->of[i]);
	to->witnesses.used_by_clients |= theirs->used_by_clients;
	to->witnesses.overflowed |= theirs->overflowed;
	if (same)
		add_history(to, from);
	else
		witness_forget(to);
}

bool witness_noted(const struct sds_pg *pg, enum sds_block_history what, struct sds_block_run run)
{
	for (unsigned word = run.first / 64; word * 64 < run.first + run.count; word++)
		if ((uintptr_t)ash_htab_get(&pg->witnesses.blocks, key_of(what, &run, word)) &
		    bits_of(&run, word))
			return true;
	return false;
}
