// SPDX-License-Identifier: MIT
/* Starts equalizers: for the operations that wait, and for late replicas that must catch up. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/op/chunk_layers.h"
#include "sds/core/repair/equalize.h"

#define SKIPS_MAX 256U /* owed ranges that need no job, at a time */

/* The kinds share nothing, so none waits for another. */
static const struct {
	unsigned each, total; /* see has_room() */
} slots[] = {
	[EQUALIZE_FOREGROUND] = {16, EQUALIZERS_MAX / 2},
	[EQUALIZE_URGENT] = {4, EQUALIZERS_MAX / 4},
	[EQUALIZE_PACED] = {4, EQUALIZERS_MAX / 4},
};

static const struct sds_chunk_use no_chunk;

static struct sds_equalizers *all_of(const struct sds *s)
{
	return &s->repair->equalizers;
}

/* Jobs for one chunk and target run in turn, because each relies on its own order of transfers. */
static struct sds_equalizer *find_job(const struct sds_pg *pg, const struct sds_returned *r,
				      enum equalize_task task, const struct sds_chunk_use *use)
{
	const struct sds_equalizers *all = all_of(pg->s);

	for (unsigned i = 0; i < all->running; i++) {
		struct sds_equalizer *job = all->job[i];

		if (job->sync.pg == pg && job->sync.device == r->device && job->task == task &&
		    job->use.vtree == use->vtree && job->use.chunk == use->chunk)
			return job;
	}
	return NULL;
}

/*
 * An operation waits for all replicas, and a policy limits the primary's device, so those slots are
 * counted for each such device, whatever the @target. But any one replica ends a PG's urgency, so
 * urgent slots are counted for each pair of devices. A slow device is in many pairs, at either end,
 * and therefore gets a slot only while it has fewer than are free.
 */
static bool has_room(const struct sds_pg *pg, uint64_t target, enum equalize_slot slot)
{
	const struct sds_equalizers *all = all_of(pg->s);
	unsigned left = slots[slot].total, of_source = 0, of_target = 0, of_pair = 0;

	for (unsigned i = 0; i < all->running; i++) {
		const struct sds_sync *y = &all->job[i]->sync;

		if (all->job[i]->slot != slot)
			continue;
		left--;
		of_source += y->dev == pg->dev;
		of_target += y->device == target;
		of_pair += y->dev == pg->dev && y->device == target;
	}
	if (slot != EQUALIZE_URGENT)
		return left && of_source < slots[slot].each;
	return of_pair < slots[slot].each && of_source < left && of_target < left;
}

static enum equalize_slot background_slot(const struct sds_pg *pg)
{
	return pg_is_urgent(pg) ? EQUALIZE_URGENT : EQUALIZE_PACED;
}

static struct sds_equalizer *start_job(struct sds_pg *pg, const struct sds_returned *r,
				       enum equalize_task task, const struct sds_chunk_use *use,
				       bool background)
{
	const struct ash_replica *replica = returned_in_row(pg, r);
	struct sds_equalizers *all = all_of(pg->s);
	enum equalize_slot slot = background ? background_slot(pg) : EQUALIZE_FOREGROUND;
	struct sds_equalizer *job;

	if (!has_room(pg, r->device, slot) || !pg_may(pg, PG_TO_BUILD) || !pg_knows_copies(pg) ||
	    !peer_of_replica(pg->s, replica))
		return NULL;
	if (!all->job[all->running]) {
		all->job[all->running] = ash_xcalloc(1, sizeof(*job));
		equalizer_init(all->job[all->running], pg->s);
	}
	job = all->job[all->running];
	if (!lane_start(&job->sync.lane[0]))
		return NULL;
	all->running++;
	sync_reset(&job->sync, pg, replica);
	job->sync.stage = SYNC_CHUNKS;
	job->sync.pass = SYNC_PASS_RANGE;
	job->sync.awaited = !background;
	job->sync.kick = true;
	job->task = task;
	job->stage = EQUALIZE_STARTING;
	job->slot = slot;
	job->ordered = job->use = *use;
	if (task == EQUALIZE_RANGE) {
		job->use.regions = returned_unequal(pg, r, use);
		chunk_use_resolve(pg->s, &job->use);
	}
	return job;
}

/* ------------------------------------------------------------ on demand */

/* @background: only a resync waits, so the policy applies. Its lane asks again by itself. */
static bool admit_on(struct sds_pg *pg, struct sds_returned *r, const struct sds_chunk_use *use,
		     bool background)
{
	enum equalize_task task = redo_is_due(pg, r) ? EQUALIZE_REDO : EQUALIZE_RANGE;
	struct sds_equalizer *job;

	if (task == EQUALIZE_REDO)
		use = &no_chunk;
	else if (!returned_unequal(pg, r, use) || !ASH_RULE(RETURN_EQUALIZE))
		return true;
	job = find_job(pg, r, task, use) ?: start_job(pg, r, task, use, background);
	if (background)
		return false;
	if (job && !job->sync.awaited)
		job->sync.awaited = job->sync.kick = true;
	else if (!job && ash_list_empty(&pg->returns.waiting))
		ash_list_push_back(&all_of(pg->s)->waiting, &pg->returns.waiting);
	return false;
}

bool equalize_admit(struct sds_pg *pg, const struct sds_chunk_use *use)
{
	struct sds_returned *all = pg->returns.replica;
	bool equal = true;

	for (struct sds_returned *r = all; r < all + RETURNED_MAX; r++)
		equal &= !r->device || admit_on(pg, r, use, false);
	if (equal && pg->returns.active && !pg->returns.overflowed)
		returned_note_used(pg, use);
	return equal;
}

bool equalize_admit_lane(const struct sds_lane *l)
{
	struct sds_returned *r = returned_find(l->y->pg, l->y->device);
	struct sds_chunk_use use;

	if (!r)
		return true;
	use = chunk_use_whole(l->y->s, l->node, l->chunk);
	return admit_on(l->y->pg, r, &use, true);
}

/* Wakes up to @count PGs, the longest waiting first. */
static void wake_waiting(struct sds *s, unsigned count)
{
	ash_list_each_safe(l, &all_of(s)->waiting) {
		struct sds_pg *pg = ash_container_of(l, struct sds_pg, returns.waiting);

		if (!has_room(pg, 0, EQUALIZE_FOREGROUND))
			continue;
		ash_list_remove(l);
		pg_touch(pg);
		if (--count == 0)
			return;
	}
}

/* ------------------------------------------------------------ catching up */

static bool needs_job(struct sds_pg *pg, const struct sds_returned *r, struct sds_chunk_use use)
{
	return returned_unequal(pg, r, &use) && chunk_use_resolve(pg->s, &use) &&
	       pg_of(pg->s, use.node, use.chunk) == pg && ASH_RULE(RETURN_CATCH_UP);
}

static void send_owed(struct sds_pg *pg, struct sds_returned *r)
{
	struct sds_chunk_use use;

	for (unsigned i = 0;
	     i < SKIPS_MAX && r->owed && has_room(pg, r->device, background_slot(pg)) &&
	     returned_next_owed(pg, r, &use);
	     i++)
		if (!needs_job(pg, r, use))
			returned_note_equal(pg, r, &use);
		else if (find_job(pg, r, EQUALIZE_RANGE, &use) ||
			 !start_job(pg, r, EQUALIZE_RANGE, &use, true))
			return;
}

static void start_once(struct sds_pg *pg, const struct sds_returned *r, enum equalize_task task)
{
	if (!find_job(pg, r, task, &no_chunk))
		start_job(pg, r, task, &no_chunk, true);
}

static void catch_up_replica(struct sds_pg *pg, struct sds_returned *r)
{
	bool late = returned_in_row(pg, r)->returned == ASH_RETURN_CATCHING_UP;

	if (pg->returns.overflowed) {
		if (late)
			mdm_want(pg, PB__PG_ACTION__PG_DROP, r->device, r->incarnation,
				 "it returned too late to catch up, and needs a resync");
		return;
	}
	if (redo_is_due(pg, r)) {
		start_once(pg, r, EQUALIZE_REDO);
		return;
	}
	send_owed(pg, r);
	if (pg->returns.listed && !r->surveyed)
		start_once(pg, r, EQUALIZE_SURVEY);
	else if (late && !r->flushed && flush_is_volatile(pg->s, r->device, r->incarnation))
		start_once(pg, r, EQUALIZE_FLUSH);
	else if (late && !r->owed && !pg->want.action)
		mdm_want(pg, PB__PG_ACTION__PG_CAUGHT_UP, r->device, r->incarnation,
			 "the replica has all ranges in use");
}

static void catch_up(struct sds_pg *pg)
{
	struct sds_returned *all = pg->returns.replica;

	for (struct sds_returned *r = all; r < all + RETURNED_MAX; r++)
		if (r->device && pg_has_its_map(pg))
			catch_up_replica(pg, r);
}

/* ------------------------------------------------------------ life */

/* A failed job keeps its place for a moment, or its waiters would restart it in a tight loop. */
static bool release(struct sds_equalizer *job)
{
	struct sds_sync *y = &job->sync;

	if (y->failed && equalizer_target(job) && y->s->port->turn_ns <= y->retry_ns)
		return false;
	return lane_release(&y->lane[0]) && !preq_out(&y->preq);
}

static void end_job(struct sds *s, unsigned at)
{
	struct sds_equalizers *all = all_of(s);
	struct sds_equalizer *job = all->job[at];
	struct sds_pg *pg = job->sync.pg;

	all->job[at] = all->job[--all->running];
	all->job[all->running] = job;
	job->sync.pg = NULL;
	s->repair->step_ended = true; /* for a session's lane that waits */
	wake_waiting(s, 1);
	if (job->sync.awaited)
		pg_touch(pg);
	catch_up(pg);
}

static bool is_obsolete(const struct sds_equalizer *job)
{
	const struct sds_returned *r = equalizer_target(job);
	const struct sds_sync *y = &job->sync;

	return !r || y->pg->dev != y->dev || !peer_holds(y->peer, returned_in_row(y->pg, r));
}

/*
 * Another replica has caught up first, so the job would keep its slot at the policy's pace. It ends
 * between two steps, when no transfer is in flight, and the catch-up starts a paced one.
 */
static bool is_overtaken(const struct sds_equalizer *job)
{
	const struct sds_sync *y = &job->sync;

	return job->slot == EQUALIZE_URGENT && !y->awaited && y->lane[0].sub == LANE_READY &&
	       !pg_is_urgent(y->pg);
}

bool equalize_turn(struct sds *s)
{
	struct sds_equalizers *all = all_of(s);
	bool more = false;

	for (unsigned i = all->running; i-- > 0;) {
		struct sds_equalizer *job = all->job[i];
		struct sds_sync *y = &job->sync;

		if (is_obsolete(job))
			sync_fail(y, "the PG map entry changed", 0);
		else if (is_overtaken(job))
			sync_fail(y, "the PG has got a second replica", 0);
		if (!y->failed && (y->kick || s->repair->step_ended)) {
			y->kick = false;
			equalizer_advance(job);
			more |= y->kick;
		}
		if ((y->failed || job->stage == EQUALIZE_DONE) && release(job)) {
			end_job(s, i);
			more = true;
		}
	}
	return more;
}

void equalize_tick(struct sds *s, uint64_t now)
{
	struct sds_equalizers *all = all_of(s);

	for (unsigned i = 0; i < all->running; i++) {
		struct sds_equalizer *job = all->job[i];

		job->sync.kick = true;
		if (is_obsolete(job) || !equalizer_is_overdue(job, now))
			continue;
		pg_note_overdue(job->sync.pg);
		pg_accuse(s, job->sync.peer->sds, job->sync.device, "no reply after a restart");
	}
	wake_waiting(s, EQUALIZERS_MAX);
	ash_list_each(l, &s->restless)
		catch_up(ash_container_of(l, struct sds_pg, unrest));
}

void equalize_free_all(struct sds *s)
{
	for (unsigned i = 0; i < EQUALIZERS_MAX && all_of(s)->job[i]; i++) {
		struct sds_equalizer *job = all_of(s)->job[i];

		ash_timer_cancel(s->port->timers, &job->layers.timer);
		redo_free(job);
		sync_free(&job->sync);
		free(job);
	}
	chunk_layers_forget(s);
}
